//! Moves a verified copy into an earlier one, file by file.

use std::fs;
use std::io;
use std::path::Path;

use super::staging::cannot_write;
use crate::error::FetchError;
use crate::fs::Dir;
use crate::paths::Paths;

/// Replaces what has the same name, and follows no link. `extra` gets what only `old` has, which stays.
pub(super) fn merge(
    new: &Path,
    old: &Path,
    below: &Path,
    extra: &mut Paths,
) -> Result<(), FetchError> {
    let failed = |error| cannot_write(old, error);
    let wanted = new.symlink_metadata().map_err(failed)?;
    let found = old.symlink_metadata().ok();
    if found.as_ref().is_some_and(|it| it.is_dir() != wanted.is_dir()) {
        return Err(FetchError::Occupied { path: old.to_owned() });
    }
    if !wanted.is_dir() {
        return fs::rename(new, old).map_err(failed);
    }
    if found.is_none() {
        fs::create_dir(old).map_err(failed)?;
    }
    let [new_names, old_names] = [new, old].map(|directory| {
        make_writable(directory)?;
        fs::read_dir(directory)?.map(|it| Ok(it?.file_name())).collect::<io::Result<Vec<_>>>()
    });
    for name in old_names.map_err(failed)? {
        if new.join(&name).symlink_metadata().is_err() {
            extra.add(below.join(name).as_os_str().as_encoded_bytes());
        }
    }
    for name in new_names.map_err(failed)? {
        merge(&new.join(&name), &old.join(&name), &below.join(&name), extra)?;
    }
    // Not every file system has modes.
    let _ = fs::set_permissions(old, found.unwrap_or(wanted).permissions());
    Ok(())
}

fn make_writable(directory: &Path) -> io::Result<()> {
    match (directory.parent(), directory.file_name()) {
        (Some(parent), Some(name)) if directory.metadata()?.permissions().readonly() => {
            Dir::open(parent)?.set_writable(name, true)
        }
        _ => Ok(()),
    }
}
