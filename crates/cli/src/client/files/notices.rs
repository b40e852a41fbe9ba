//! What a sharer must know before it passes a link on.

use std::fs::File;
use std::io::{self, BufRead as _, IsTerminal as _, Write as _};
use std::path::Path;

use rs2p_control::error::Error;
use rs2p_control::output::{Output, printable};
use rs2p_control::replies::files::Mistakes;
use rs2p_host::config::secret::Secret;

use crate::client::target::Target;
use crate::client::temporary::remark;

pub(super) fn is_attended() -> bool {
    io::stdin().is_terminal() || io::stdout().is_terminal() || io::stderr().is_terminal()
}

/// Also with --quiet, because no exit status shows it.
pub(super) fn warn(text: &str) {
    // Nobody may read remarks.
    let _ = writeln!(io::stderr(), "warning: {}", printable(text));
}

pub(super) fn warnings_of(reply: &Output) {
    let Mistakes { warnings } = reply.read().unwrap_or_default();
    warnings.iter().for_each(|warning| warn(warning));
}

/// Names the secrets that a `kad` node would publish. A warning of its scan would come too late.
pub(super) fn secrets_in(root: &Path, with_hidden: bool) {
    let mut waiting = vec![root.to_owned()];
    while let Some(path) = waiting.pop() {
        if let Some(warning) = Secret::at(&path).and_then(|it| it.when_shared(&path)) {
            warn(&warning);
        }
        for entry in path.read_dir().into_iter().flatten().map_while(Result::ok) {
            let is_hidden = entry.file_name().as_encoded_bytes().starts_with(b".");
            if (with_hidden || !is_hidden) && entry.file_type().is_ok_and(|it| !it.is_symlink()) {
                waiting.push(entry.path());
            }
        }
    }
}

/// An explicit --node counts as confirmation.
pub(super) fn before_publishing(target: &Target, node: &str) -> Result<(), Error> {
    let warning = format!(
        "the node `{node}` is in the public network, where everybody can read this; --temporary shares privately"
    );
    match target.node {
        Some(_) => remark(target, &Output::note(&warning)),
        None if is_attended() => confirm(&warning)?,
        None => warn(&warning),
    }
    Ok(())
}

/// Asks at the terminal itself, because any of the three streams can be redirected.
fn confirm(warning: &str) -> Result<(), Error> {
    let [input, output] = if cfg!(windows) { ["CONIN$", "CONOUT$"] } else { ["/dev/tty"; 2] };
    let mut output: Box<dyn io::Write> = match File::options().write(true).open(output) {
        Ok(file) => Box::new(file),
        Err(_) => Box::new(io::stderr()),
    };
    write!(output, "{warning}\nPublish it? This cannot be undone. [y/N] ")?;
    let mut answer = String::new();
    match File::open(input) {
        Ok(file) => io::BufReader::new(file).read_line(&mut answer)?,
        Err(_) => io::stdin().read_line(&mut answer)?,
    };
    let is_yes = ["y", "yes"].contains(&&*answer.trim().to_lowercase());
    if is_yes {
        Ok(())
    } else {
        Err(Error::failed("nothing was published; with --node NAME, `share` does not ask"))
    }
}
