//! A copy of a store, which gets its name only when it is complete.
//!
//! A backup is written as `NAME.partial` from one snapshot, and renamed when it is on the disk.
//!
//! A backup also gets a random number. A Chord member saves the number of its file among its
//! entries, and so notices that it has been restored.

use std::fs::{self, OpenOptions};
use std::io;
use std::path::Path;

use crate::changes::Changes;
use crate::error::StoreError;
use crate::layout::Snapshot;
use crate::opening;

/// Copies `original` to a new file at `path`, and returns its size.
pub(crate) fn write(path: &Path, kind: &str, original: &dyn Snapshot) -> Result<u64, StoreError> {
    if fs::symlink_metadata(path).is_ok() {
        return Err(StoreError::AlreadyExists { path: path.to_owned() });
    }
    let partial = opening::free_partial_name(path)?;
    // The file stays locked until it has its name.
    let (_file, database) = opening::create_copy(&partial, kind, original)?;
    let mut mark = Changes::new();
    mark.set_meta(BACKUP, crate::system::random().max(1).to_be_bytes());
    let closed = database.write(&mark).and_then(|()| database.close());
    let closed = closed.map_err(|error| StoreError::database(path, error));
    let named = closed.and_then(|()| {
        rename_without_replacing(&partial, path).map_err(|error| match error.kind() {
            io::ErrorKind::AlreadyExists => StoreError::AlreadyExists { path: path.to_owned() },
            _ => StoreError::io(path, error),
        })
    });
    if let Err(error) = named {
        let _ = fs::remove_file(&partial);
        return Err(error);
    }
    let size = opening::sync_directory(path).and_then(|()| Ok(fs::metadata(path)?.len()));
    size.map_err(|error| {
        let _ = fs::remove_file(path);
        StoreError::io(path, error)
    })
}

fn rename_without_replacing(from: &Path, to: &Path) -> io::Result<()> {
    if fs::hard_link(from, to).is_ok() {
        let _ = fs::remove_file(from);
        return Ok(());
    }
    // Some file systems have no links. Renaming replaces, so an empty file takes the name first.
    OpenOptions::new().write(true).create_new(true).open(to)?;
    fs::rename(from, to).inspect_err(|_| drop(fs::remove_file(to)))
}

/// The name beside the entries of a random number, by which a backup differs from its original.
pub(crate) const BACKUP: &str = "backup";

#[cfg(test)]
mod tests;
