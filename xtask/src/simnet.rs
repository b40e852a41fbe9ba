//! `cargo xtask simnet`: scenarios in the simulator.

use std::error::Error;
use std::ffi::OsString;
use std::process::{Command, ExitCode};

use crate::workspace::Workspace;

/// Run scenarios in the simulator: without arguments, a showcase of every protocol.
///
/// `cargo xtask simnet --help` shows all options.
#[derive(clap::Args)]
#[command(
    disable_help_flag = true,
    after_help = "Examples:\n  \
        cargo xtask simnet\n  \
        cargo xtask simnet --full                 # all scenarios\n  \
        cargo xtask simnet --help                 # everything it can do\n  \
        cargo xtask simnet mesh/churn --runs 100"
)]
pub(crate) struct Args {
    /// Arguments of the program `simnet`.
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "ARGUMENTS")]
    arguments: Vec<OsString>,
}

/// The program's exit status is this one's.
pub(crate) fn run(args: &Args, workspace: &Workspace) -> Result<ExitCode, Box<dyn Error>> {
    // Where the caller is, so that paths mean what they say, and without the lines around a step:
    // with --json, standard output is for outcomes only. Cargo shows its progress on standard error.
    let status = Command::new("cargo")
        .args(["run", "--release", "-p", "rs2p-scenarios", "--bin", "simnet"])
        // The ring asserts its local invariants.
        .args(["--config", "profile.release.package.rs2p-chord.debug-assertions=true"])
        .arg("--manifest-path")
        .arg(workspace.root.join("Cargo.toml"))
        .arg("--")
        .args(&args.arguments)
        .env("SIMNET_COMMAND", "cargo xtask simnet")
        .status()?;
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    // Without a status of its own it was ended by a signal.
    Ok(code.map_or(ExitCode::FAILURE, ExitCode::from))
}
