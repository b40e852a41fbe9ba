//! Standard output of commands that run no node. Output that is lost is a failure.

use std::io::{self, Write as _};

use crate::model::error::{Error, ErrorKind};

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
    out.write_all(data).and_then(|()| out.flush())
}

/// The failure after a write to standard output has failed.
pub(crate) fn lost(error: &io::Error) -> Error {
    let text = match error.kind() {
        io::ErrorKind::BrokenPipe => "nobody reads standard output any more".to_owned(),
        _ => format!("cannot write to standard output: {error}"),
    };
    Error::new(ErrorKind::Output, text)
}
