//! The errors of a store, and their remedies.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use thiserror::Error;

use crate::changes::TooLarge;

/// Why a store could not be opened, read or written. A failed write is never applied in part.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum StoreError {
    /// Another process, or another handle in this one, has the file open. Nothing was changed.
    #[error("{} is in use by another process or handle: end that, or choose another file", path.display())]
    InUse {
        /// The path of the file.
        path: PathBuf,
    },
    /// The file is not a store. Nothing was changed.
    #[error("{} is not an rs2p store, and is unchanged: check the path", path.display())]
    NotAStore {
        /// The path of the file.
        path: PathBuf,
    },
    /// The file is a store of another kind. Nothing was changed.
    #[error("{} holds \"{found}\", not \"{expected}\": {}", path.display(), remedy(found, expected))]
    OtherKind {
        /// The path of the file.
        path: PathBuf,
        /// The kind that the file records.
        found: String,
        /// The requested kind.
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
        /// The path of the file.
        path: PathBuf,
        /// Whether it was opened with a key.
        has_key: bool,
    },
    /// The file has data from a run without a key, and was opened with one. Nothing was changed.
    #[error(
        "{} has data from a run without a key, which would reach the network of this key: choose another file, or adopt the store",
        path.display()
    )]
    FirstKey {
        /// The path of the file.
        path: PathBuf,
    },
    /// The file was written by a later version of this crate. Nothing was changed.
    #[error("{} has format {found}, this program knows {known}: use a newer one, or choose another file", path.display())]
    NewerFormat {
        /// The path of the file.
        path: PathBuf,
        /// The format of the file.
        found: u8,
        /// The format that this version writes.
        known: u8,
    },
    /// The database in the file has a format that this version cannot read. Nothing was changed.
    #[error("the database in {} has format {found}, this program knows {known}: use the version that wrote it, or a newer one", path.display())]
    OtherDatabase {
        /// The path of the file.
        path: PathBuf,
        /// The format of the database.
        found: u8,
        /// The format that this version reads.
        known: u8,
    },
    /// The file has an earlier format, and its conversion has failed. It still has all its data.
    #[error(
        "{} cannot be converted to the current format, and keeps all its data ({cause}). The conversion replaces it \
         by a copy, which needs {} MiB of free space, and the right to create and rename files in its directory",
        path.display(),
        needed.div_ceil(1 << 20)
    )]
    Migration {
        /// The path of the file.
        path: PathBuf,
        /// The free space that the conversion needs, in bytes.
        needed: u64,
        /// Why it has failed.
        cause: Box<Self>,
    },
    /// The store is damaged, and was renamed. Opening the path again creates a new store.
    #[error("{} is damaged ({why}); it was kept as {}, and opening again begins a new one", path.display(), set_aside.display())]
    Damaged {
        /// The path of the file.
        path: PathBuf,
        /// Its new path.
        set_aside: PathBuf,
        /// What is wrong with it.
        why: String,
    },
    /// The store is damaged, and could not be renamed. Nothing was changed.
    #[error("{} is damaged ({why}), and cannot be renamed ({source}): move it away", path.display())]
    DamagedInPlace {
        /// The path of the file.
        path: PathBuf,
        /// What is wrong with it.
        why: String,
        /// Why it could not be renamed.
        source: io::Error,
    },
    /// The file was intact when it was opened, but has become unreadable.
    #[error("{} went bad while it was open ({why}): open it again, which checks it", path.display())]
    WentBad {
        /// The path of the file.
        path: PathBuf,
        /// What is wrong with it.
        why: String,
    },
    /// The file was deleted while it was open, and another one has its name. Nothing was changed.
    #[error("another file has been put in the place of {}: move it away", path.display())]
    Replaced {
        /// The path of the file.
        path: PathBuf,
    },
    /// A backup never replaces a file. Nothing was changed.
    #[error("{} exists already: choose another name", path.display())]
    AlreadyExists {
        /// The path of the file.
        path: PathBuf,
    },
    /// Another program has written into the file while it was open. Nothing was changed.
    #[error("another program has written into {}", path.display())]
    Overwritten {
        /// The path of the file.
        path: PathBuf,
    },
    /// The file of a node was overwritten or damaged while it was open, and the node's memory lacks some of its
    /// entries. Nothing is read or written any more.
    #[error("{} was overwritten or damaged while this node used it: restart the node", path.display())]
    Lost {
        /// The path of the file.
        path: PathBuf,
    },
    /// The disk is full, or the user's quota is exhausted.
    #[error("the disk or quota of {} is full: make room", path.display())]
    DiskFull {
        /// The path of the file.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The user lacks permission for the file or its directory, or the file system is read-only.
    #[error("{} may not be read and written ({source}): give this user both rights to it and its directory", path.display())]
    NotAllowed {
        /// The path of the file.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The parent directory does not exist.
    #[error("there is no directory for {}: make it first", path.display())]
    NoDirectory {
        /// The path of the file.
        path: PathBuf,
    },
    /// The path leads to a directory, a device or the like.
    #[error("{} is not a file: choose another path", path.display())]
    NotAFile {
        /// The path of the file.
        path: PathBuf,
    },
    /// Any other I/O error.
    #[error("{}: {source}", path.display())]
    Io {
        /// The path of the file.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The database failed during a call. The next call reopens it.
    #[error("the database in {} stopped working", path.display())]
    Stopped {
        /// The path of the file.
        path: PathBuf,
    },
    /// A [`Writer`](crate::Writer) was closed before all changes were on the disk.
    #[error("{changes} changes are not in {}: {why}", path.display())]
    Unsaved {
        /// The path of the file.
        path: PathBuf,
        /// How many keys and values they change.
        changes: usize,
        /// Why they could not be written.
        why: Arc<Self>,
    },
    /// A key or a value exceeds its size limit. Nothing was changed.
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
            redb::Error::Io(source) if source.kind() == io::ErrorKind::InvalidData => {
                Self::WentBad { path: path.to_owned(), why: source.to_string() }
            }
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

impl rs2p_base::Retryable for StoreError {
    fn retry(&self) -> rs2p_base::Retry {
        match self {
            Self::InUse { .. } | Self::DiskFull { .. } | Self::Io { .. } | Self::Stopped { .. } => {
                rs2p_base::Retry::Safe
            }
            Self::Migration { cause, .. } => cause.retry(),
            _ => rs2p_base::Retry::Never,
        }
    }
}

/// How to open a file of another kind. That of a node has the form `NAME FORMAT: NETWORK`, and the network of a
/// dictionary ends with its `leasing`.
fn remedy(found: &str, expected: &str) -> &'static str {
    fn parts(kind: &str) -> Option<(&str, &str)> {
        Some((kind.split([' ', ':']).next()?, kind.split_once(": ")?.1))
    }
    match parts(found).zip(parts(expected)) {
        Some((found, expected)) if found.0 == expected.0 && found.1 != expected.1 => {
            let differs_in = |was: char, is: char| {
                found.0 == "rs2p-sync"
                    && found
                        .1
                        .strip_suffix(was)
                        .is_some_and(|it| Some(it) == expected.1.strip_suffix(is))
            };
            if differs_in('1', '0') {
                "it belongs to a dictionary with leases, so start the node with `leasing(true)`"
            } else if differs_in('0', '1') {
                "it belongs to a dictionary without leases, so start the node with `leasing(false)`"
            } else {
                "start the node with the `subnet` of that network, or choose another file"
            }
        }
        _ => "choose another file",
    }
}

/// Why a [`Writer`](crate::Writer) rejected changes.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum Refused {
    /// A key or a value exceeds its size limit.
    #[error(transparent)]
    TooLarge(#[from] TooLarge),
    /// The write queue is full.
    #[error("{waiting} bytes of changes wait for the disk, of {limit} allowed: wait for some")]
    QueueFull {
        /// Bytes in the queue.
        waiting: usize,
        /// The limit, in bytes.
        limit: usize,
    },
    /// The writer was closed.
    #[error("{} has been closed", path.display())]
    Closed {
        /// The path of the file.
        path: PathBuf,
    },
}
