//! Standard output of commands that run no node. Output that is lost is a failure.

use std::io::{self, Write as _};

use crate::failure::Failure;
use crate::session::ErrorKind;

/// Writes and flushes.
pub(crate) fn write(data: impl AsRef<[u8]>) -> Result<(), Failure> {
    let mut out = io::stdout().lock();
    out.write_all(data.as_ref()).and_then(|()| out.flush()).map_err(|error| lost(&error))
}

/// The failure after a write to standard output has failed.
pub(crate) fn lost(error: &io::Error) -> Failure {
    let text = match error.kind() {
        io::ErrorKind::BrokenPipe => "nobody reads standard output any more".to_owned(),
        _ => format!("cannot write to standard output: {error}"),
    };
    Failure::command(ErrorKind::Output, Some(&text))
}
