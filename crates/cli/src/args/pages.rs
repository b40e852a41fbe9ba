//! What packagers install beside the program: completion scripts and manual pages.

use std::fs;
use std::path::Path;

use clap_complete::Shell;
use rs2p_control::error::Error;

use crate::args;

/// Prints a completion script.
pub(crate) fn completions(shell: Shell) -> Result<(), Error> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut args::command(), "rs2p", &mut script);
    crate::term::stdout::write(script)
}

/// Writes a page for the program and one for each of its commands.
pub(crate) fn manual(directory: &Path) -> Result<(), Error> {
    let failed = |error| Error::failed(format!("{}: {error}", directory.display()));
    fs::create_dir_all(directory).map_err(failed)?;
    clap_mangen::generate_to(args::command(), directory).map_err(failed)
}
