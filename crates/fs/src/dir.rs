//! An open directory, whose entries are used without following links.
//!
//! On Unix it is a descriptor, so no path is resolved twice, and nobody can put a link into one
//! between a check and a use. Elsewhere it is a path.

#[cfg(not(unix))]
mod portable;
#[cfg(unix)]
mod unix;

use std::ffi::OsStr;
use std::io;

#[cfg(not(unix))]
pub use portable::Dir;
#[cfg(unix)]
pub use unix::Dir;

/// What a file is opened for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Reading.
    Read,
    /// Reading and writing.
    Write,
}

impl Dir {
    /// Opens a directory below this one, by the names that lead to it. None may be a link.
    pub fn descend(&self, names: impl IntoIterator<Item: AsRef<OsStr>>) -> io::Result<Self> {
        let mut reached = None;
        for name in names {
            reached = Some(reached.as_ref().unwrap_or(self).dir(name.as_ref())?);
        }
        reached.map_or_else(|| self.try_clone(), Ok)
    }
}
