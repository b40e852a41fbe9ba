//! Standard output of commands that run no node. Output that is lost is a failure.

use std::borrow::Cow;
use std::io::{self, IsTerminal as _, Write as _};
use std::sync::LazyLock;

use rs2p_control::error::{Error, ErrorKind};
use rs2p_control::output::{printable, printable_json};

/// Writes and flushes.
pub(crate) fn write(data: impl AsRef<[u8]>) -> Result<(), Error> {
    flushed(data.as_ref()).map_err(|error| lost(&error))
}

/// As [`write()`], for output without an end, which its reader ends by closing it. Returns whether it is still read.
pub(crate) fn stream(data: impl AsRef<[u8]>) -> Result<bool, Error> {
    match flushed(data.as_ref()) {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(false),
        written => written.map(|()| true).map_err(|error| lost(&error)),
    }
}

fn flushed(data: &[u8]) -> io::Result<()> {
    let mut out = io::stdout().lock();
    out.write_all(&shown(data)).and_then(|()| out.flush())
}

/// At a terminal, escapes the characters that JSON leaves as they are. Text for people has none of them.
pub(super) fn shown(data: &[u8]) -> Cow<'_, [u8]> {
    static IS_TERMINAL: LazyLock<bool> = LazyLock::new(|| io::stdout().is_terminal());
    match *IS_TERMINAL {
        true => printable_json(&String::from_utf8_lossy(data)).into_bytes().into(),
        false => data.into(),
    }
}

/// Prints a warning on standard error, which nobody may read.
pub(crate) fn warn(text: &str) {
    let _ = writeln!(io::stderr(), "warning: {}", printable(text));
}

/// The failure after a write to standard output has failed.
pub(crate) fn lost(error: &io::Error) -> Error {
    let text = match error.kind() {
        io::ErrorKind::BrokenPipe => "nobody reads standard output any more".to_owned(),
        _ => format!("cannot write to standard output: {error}"),
    };
    Error::new(ErrorKind::Output, text)
}

/// Whether colours are wanted there (<https://no-color.org>).
pub(crate) fn shows_colours(stream: &impl io::IsTerminal) -> bool {
    let says_no = |name: &str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    let is_dumb = std::env::var_os("TERM").is_none_or(|term| term == "dumb");
    stream.is_terminal() && !says_no("NO_COLOR") && !is_dumb
}
