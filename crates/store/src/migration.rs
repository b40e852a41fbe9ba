//! Replaces a store by one of another kind, in one step.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use crate::changes::Changes;
use crate::error::StoreError;
use crate::opening::sync_directory;
use crate::store::Store;

/// Writes `content` into a new file, and renames that over `old` once it is durable. Until then the old file is
/// locked and unchanged, so a crash leaves one of the two, whole.
pub(crate) fn replace(old: &Store, kind: &str, content: &Changes) -> Result<Store, StoreError> {
    let io = |source| StoreError::io(old.path(), source);
    // Where the path is a link, the file has to be replaced.
    let path = fs::canonicalize(old.path()).map_err(io)?;
    let new = path.with_added_extension("migrating");
    let renamed = write(&new, kind, content).and_then(|()| {
        fs::set_permissions(&new, fs::metadata(&path).map_err(io)?.permissions()).map_err(io)?;
        fs::rename(&new, &path).map_err(io)
    });
    if renamed.is_err() {
        // It takes room that the next attempt needs.
        let _ = fs::remove_file(&new);
    }
    renamed?;
    sync_directory(&path).map_err(io)?;
    Store::open(old.path(), kind)
}

fn write(path: &Path, kind: &str, content: &Changes) -> Result<(), StoreError> {
    // An interrupted migration can have left it.
    match fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(StoreError::io(path, error)),
        _ => Store::open(path, kind)?.write(content),
    }
}
