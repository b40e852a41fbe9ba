//! What can go wrong, and what to do about it.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use thiserror::Error;

use crate::changes::TooLarge;

/// Why a store could not be opened, read or written. No variant of a failed write leaves a part of
/// it behind.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum StoreError {
    /// Another process, or another handle in this one, has the file open. Nothing was changed.
    #[error("{} is in use by another process or handle: end that, or choose another file", path.display())]
    InUse {
        /// Which file.
        path: PathBuf,
    },
    /// The file is not a store, so it belongs to somebody else. Nothing was changed.
    #[error("{} is not an rs2p store: choose another file", path.display())]
    NotAStore {
        /// Which file.
        path: PathBuf,
    },
    /// The file is a store, but for something else. Nothing was changed.
    #[error("{} holds \"{found}\", not \"{expected}\": choose another file", path.display())]
    OtherKind {
        /// Which file.
        path: PathBuf,
        /// What it says that it is for.
        found: String,
        /// What it was opened for.
        expected: String,
    },
    /// The file was last used with another network key, whose data must not reach this network. Nothing was
    /// changed.
    #[error(
        "{} belongs to a network with {} key: use that key, choose another file, or adopt the store",
        path.display(),
        if *has_key { "another" } else { "a" }
    )]
    OtherKey {
        /// Which file.
        path: PathBuf,
        /// Whether it was opened with a key.
        has_key: bool,
    },
    /// The file was written by a later version of this crate. Nothing was changed.
    #[error("{} has format {found}, this program knows {known}: use a newer one, or choose another file", path.display())]
    NewerFormat {
        /// Which file.
        path: PathBuf,
        /// The format of the file.
        found: u8,
        /// The format that this version writes.
        known: u8,
    },
    /// The database in the file has a format that this version cannot read. Nothing was changed.
    #[error("the database in {} has format {found}, this program knows {known}: use the version that wrote it, or a newer one", path.display())]
    OtherDatabase {
        /// Which file.
        path: PathBuf,
        /// The format of the database.
        found: u8,
        /// The format that this version reads.
        known: u8,
    },
    /// The file is a store, and damaged. It was renamed; opening again begins a new one.
    #[error("{} is damaged ({why}); it was kept as {}, and opening again begins a new one", path.display(), set_aside.display())]
    Damaged {
        /// Which file.
        path: PathBuf,
        /// Where it is now.
        set_aside: PathBuf,
        /// What is wrong with it.
        why: String,
    },
    /// The file is a store, and damaged, and could not be renamed. Nothing was changed.
    #[error("{} is damaged ({why}), and cannot be renamed ({source}): move it away", path.display())]
    DamagedInPlace {
        /// Which file.
        path: PathBuf,
        /// What is wrong with it.
        why: String,
        /// Why it could not be renamed.
        source: io::Error,
    },
    /// What lies in the file cannot be read any more; it was fine when it was opened.
    #[error("{} went bad while it was open ({why}): open it again, which checks it", path.display())]
    WentBad {
        /// Which file.
        path: PathBuf,
        /// What is wrong with it.
        why: String,
    },
    /// The file was deleted while it was open, and another one has its name. Nothing was changed.
    #[error("another file has been put in the place of {}: move it away", path.display())]
    Replaced {
        /// Which file.
        path: PathBuf,
    },
    /// A backup never replaces a file. Nothing was changed.
    #[error("{} exists already: move it away, or choose another name", path.display())]
    AlreadyExists {
        /// Which file.
        path: PathBuf,
    },
    /// Another program has written into the file while it was open. Nothing was changed.
    #[error("another program has written into {}", path.display())]
    Overwritten {
        /// Which file.
        path: PathBuf,
    },
    /// There is no room on the disk, or none left for this user.
    #[error("the disk or quota of {} is full: make room", path.display())]
    DiskFull {
        /// Which file.
        path: PathBuf,
        /// What the system says.
        source: io::Error,
    },
    /// The file or its directory may not be written.
    #[error("{} may not be read and written ({source}): give this user both rights to it and its directory", path.display())]
    NotAllowed {
        /// Which file.
        path: PathBuf,
        /// What the system says.
        source: io::Error,
    },
    /// The directory that the file should be in is not there.
    #[error("there is no directory for {}: make it first", path.display())]
    NoDirectory {
        /// Which file.
        path: PathBuf,
    },
    /// The path leads to a directory, a device or the like.
    #[error("{} is not a file: choose another path", path.display())]
    NotAFile {
        /// Which path.
        path: PathBuf,
    },
    /// The system reports an error of another sort.
    #[error("{}: {source}", path.display())]
    Io {
        /// Which file.
        path: PathBuf,
        /// What the system says.
        source: io::Error,
    },
    /// The database gave up in the middle of a call. The next call opens it again.
    #[error("the database in {} stopped working", path.display())]
    Stopped {
        /// Which file.
        path: PathBuf,
    },
    /// A [`Writer`](crate::Writer) was closed before all changes were on the disk.
    #[error("{changes} changes are not in {}: {why}", path.display())]
    Unsaved {
        /// Which file.
        path: PathBuf,
        /// How many keys and values they change.
        changes: usize,
        /// Why they could not be written.
        why: Arc<Self>,
    },
    /// A key or a value is longer than can be stored. Nothing was changed.
    #[error(transparent)]
    TooLarge(#[from] TooLarge),
    /// The name for the kind of file is empty or too long. Nothing was changed.
    #[error("a kind of {size} bytes: give it a name of 1 to {limit} bytes")]
    BadKind {
        /// Its size in bytes.
        size: usize,
        /// The largest size in bytes.
        limit: usize,
    },
}

impl StoreError {
    /// An error of the system, by what a user can do about it.
    pub(crate) fn io(path: &Path, source: io::Error) -> Self {
        let path = path.to_owned();
        match source.kind() {
            io::ErrorKind::StorageFull
            | io::ErrorKind::QuotaExceeded
            | io::ErrorKind::FileTooLarge => Self::DiskFull { path, source },
            io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => {
                Self::NotAllowed { path, source }
            }
            io::ErrorKind::IsADirectory => Self::NotAFile { path },
            _ => Self::Io { path, source },
        }
    }

    /// An error of the database in a file that is open.
    pub(crate) fn database(path: &Path, error: impl Into<redb::Error>) -> Self {
        match error.into() {
            redb::Error::Io(source) => Self::io(path, source),
            redb::Error::UpgradeRequired(found) => {
                Self::OtherDatabase { path: path.to_owned(), found, known: crate::database::FORMAT }
            }
            redb::Error::PreviousIo | redb::Error::LockPoisoned(_) => {
                Self::Stopped { path: path.to_owned() }
            }
            other => Self::WentBad { path: path.to_owned(), why: other.to_string() },
        }
    }
}

/// Changes that a [`Writer`](crate::Writer) did not take, and why.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum Refused {
    /// A key or a value is longer than can be stored.
    #[error(transparent)]
    TooLarge(#[from] TooLarge),
    /// As many bytes wait for the disk as may.
    #[error("{waiting} bytes of changes wait for the disk, of {limit} allowed: wait for some")]
    QueueFull {
        /// Bytes that wait.
        waiting: usize,
        /// How many may.
        limit: usize,
    },
    /// The writer was closed.
    #[error("{} has been closed", path.display())]
    Closed {
        /// Which file.
        path: PathBuf,
    },
}
