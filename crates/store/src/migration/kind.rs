//! Replaces a store by one of another kind, in one step.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use super::Room;
use crate::changes::Changes;
use crate::error::StoreError;
use crate::opening::sync_directory;
use crate::store::Store;

/// Entries that are copied from the old file: the beginning of their keys there, and what replaces it.
pub(crate) type Carried = [(Vec<u8>, Vec<u8>)];

/// Writes the `carried` entries and `content` into a new file, and renames that over `old` once it is durable. Until then the old file is
/// locked and unchanged, so a crash leaves one of the two, whole.
pub(crate) fn replace(
    old: &Store,
    kind: &str,
    carried: &Carried,
    content: &Changes,
) -> Result<Store, StoreError> {
    let io = |source| StoreError::io(old.path(), source);
    // Where the path is a link, the file has to be replaced.
    let path = fs::canonicalize(old.path()).map_err(io)?;
    let new = path.with_added_extension("migrating");
    let renamed = create(&new, kind).and_then(|store| {
        carry(old, &store, carried)?;
        store.write(content)?;
        drop(store);
        fs::set_permissions(&new, fs::metadata(&path).map_err(io)?.permissions()).map_err(io)?;
        fs::rename(&new, &path).map_err(io)
    });
    if renamed.is_err() {
        // It takes room that the next attempt needs.
        let _ = fs::remove_file(&new);
    }
    if let Err(cause) = renamed {
        return Err(room(old, carried, content)?.failure(old.path(), cause));
    }
    sync_directory(&path).map_err(io)?;
    Store::open(old.path(), kind)
}

fn room(old: &Store, carried: &Carried, content: &Changes) -> Result<Room, StoreError> {
    let mut room = Room::default();
    for (from, _) in carried {
        old.entries_of(from, |key, value| room.add(key, value))?;
    }
    for (key, value) in content.entries() {
        room.add(key, value.unwrap_or_default());
    }
    for (name, value) in content.meta() {
        room.add(name.as_bytes(), value);
    }
    Ok(room)
}

fn create(path: &Path, kind: &str) -> Result<Store, StoreError> {
    // An interrupted migration can have left it.
    match fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(StoreError::io(path, error)),
        _ => Store::open(path, kind),
    }
}

/// Copies entries with bounded memory.
fn carry(old: &Store, new: &Store, carried: &Carried) -> Result<(), StoreError> {
    let (mut changes, mut written) = (Changes::new(), Ok(()));
    for (from, to) in carried {
        old.entries_of(from, |key, value| {
            if written.is_ok()
                && changes.put([to, &key[from.len()..]].concat(), value).bytes() >= CARRIED_AT_ONCE
            {
                written = new.write(&std::mem::take(&mut changes));
            }
        })?;
    }
    written.and_then(|()| new.write(&changes))
}

const CARRIED_AT_ONCE: usize = 8 << 20;
