//! Opens a store: classifies, creates, verifies, migrates or sets aside its file.

use std::fs::{self, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};

use crate::database::{Database, is_damage};
use crate::error::StoreError;
use crate::file::{self, StoreFile};
use crate::header::{self, FORMAT, HEADER_BYTES, Judgement, MAX_KIND_BYTES, READY, STATE_OFFSET};
use crate::layout::Snapshot;
use crate::migration::Earlier;

/// Opens the file, or creates it, and checks every byte that counts. Only a file that begins like a
/// store, or is empty, is ever changed.
pub(crate) fn open(path: &Path, kind: &str) -> Result<(StoreFile, Database), StoreError> {
    if kind.is_empty() || kind.len() > MAX_KIND_BYTES {
        return Err(StoreError::BadKind { size: kind.len(), limit: MAX_KIND_BYTES });
    }
    let file = StoreFile::open(path)?;
    let database = match judge(&file).map_err(|source| StoreError::io(path, source))? {
        Judgement::Empty => create(path, &file, kind, None)?,
        Judgement::Ready { kind: found, format: FORMAT } if found == kind => {
            let database = Database::open(&file).map_err(|error| unopened(path, error))?;
            // A file that the store has rewritten would pass for the original.
            if crate::origin::is_copy(&file, &database).map_err(|error| unopened(path, error))? {
                return Ok((file, database));
            }
            return fit_regions(path, kind, (file, database));
        }
        Judgement::Ready { kind: found, format } if found == kind => {
            return migrate(path, kind, &file, format);
        }
        Judgement::Ready { kind: found, .. } => {
            let expected = kind.to_owned();
            return Err(StoreError::OtherKind { path: path.to_owned(), found, expected });
        }
        Judgement::Newer { format } => {
            let path = path.to_owned();
            return Err(StoreError::NewerFormat { path, found: format, known: FORMAT });
        }
        Judgement::Foreign => return Err(StoreError::NotAStore { path: path.to_owned() }),
        Judgement::Damaged { why } => return Err(set_aside(path, why.to_owned())),
    };
    Ok((file, database))
}

/// One zeroed byte makes a whole store look like a creation that never ended. A creation commits all of
/// its data at once, so a file that has any is marked as complete.
fn judge(file: &StoreFile) -> io::Result<Judgement> {
    let (length, mut first) = file.beginning(HEADER_BYTES)?;
    if header::judge(&first, length) == Judgement::Empty
        && length > HEADER_BYTES as u64
        && has_data(file, &first)
    {
        file.write(STATE_OFFSET, &[READY])?;
        file.sync()?;
        first[STATE_OFFSET as usize] = READY;
    }
    Ok(header::judge(&first, length))
}

fn has_data(file: &StoreFile, first_page: &[u8]) -> bool {
    let is_used = |snapshot: &dyn Snapshot| -> Result<bool, redb::Error> {
        Ok(snapshot.len()? > 0 || !snapshot.meta_names()?.is_empty())
    };
    let opened = match header::format(first_page) {
        format @ 1..FORMAT => Earlier::open(file, format).map(|old| is_used(old.snapshot())),
        _ => Database::open(file).map(|database| database.read(is_used)),
    };
    opened.is_ok_and(|is_used| is_used.unwrap_or(true))
}

/// Replaces a file of an earlier format by a copy in the current one.
fn migrate(
    path: &Path,
    kind: &str,
    file: &StoreFile,
    format: u8,
) -> Result<(StoreFile, Database), StoreError> {
    let old = Earlier::open(file, format).map_err(|error| unopened(path, error))?;
    let room = old.room().map_err(|error| StoreError::database(path, error))?;
    let new =
        replace(path, kind, file, old.snapshot()).map_err(|cause| room.failure(path, cause))?;
    // Until the new name is durable, a crash can bring the old file back.
    sync_directory(path).map_err(|source| StoreError::io(path, source))?;
    tracing::info!(path = %path.display(), from = format, to = FORMAT, "converted the store");
    Ok(new)
}

/// Replaces a file whose regions do not suit its data by a copy. The file keeps its name until the copy is on the
/// disk, and stays in use if that fails.
fn fit_regions(
    path: &Path,
    kind: &str,
    (file, database): (StoreFile, Database),
) -> Result<(StoreFile, Database), StoreError> {
    let unreadable = |error| StoreError::database(path, error);
    if database.has_suitable_regions().map_err(unreadable)? {
        return Ok((file, database));
    }
    let replaced = replace(path, kind, &file, &database.snapshot().map_err(unreadable)?);
    match replaced {
        Ok(new) => {
            // Until the new name is durable, a crash can bring the old file back.
            sync_directory(path).map_err(|source| StoreError::io(path, source))?;
            tracing::info!(path = %path.display(), "rewrote the store");
            Ok(new)
        }
        Err(error) => {
            tracing::warn!(%error, "the store cannot be rewritten, and is slower or larger than necessary until a restart succeeds in that");
            Ok((file, database))
        }
    }
}

/// Gives the name of a file to a copy of it. The caller has to sync the directory.
pub(crate) fn replace(
    path: &Path,
    kind: &str,
    file: &StoreFile,
    original: &dyn Snapshot,
) -> Result<(StoreFile, Database), StoreError> {
    let io = |source| StoreError::io(path, source);
    // Where the path is a link, the file is what must be replaced.
    let target = fs::canonicalize(path).map_err(io)?;
    let partial = free_partial_name(&target)?;
    let new = create_copy(&partial, kind, original)?;
    let renamed = new.0.inherit(file).and_then(|()| fs::rename(&partial, &target));
    renamed.inspect_err(|_| drop(fs::remove_file(&partial))).map_err(io)?;
    Ok(new)
}

/// The name under which a file for `path` is written. Removes what a killed process has left there.
pub(crate) fn free_partial_name(path: &Path) -> Result<PathBuf, StoreError> {
    let partial = file::with_suffix(path, ".partial");
    let Ok(found) = fs::symlink_metadata(&partial) else { return Ok(partial) };
    if found.is_file() {
        let io = |error| StoreError::io(&partial, error);
        let file = StoreFile::open(&partial)?;
        let (length, first) = file.beginning(HEADER_BYTES).map_err(io)?;
        // After a power cut, a file can have its length without its content.
        let is_blank = first.iter().all(|byte| *byte == 0);
        if is_blank
            || matches!(header::judge(&first, length), Judgement::Empty | Judgement::Ready { .. })
        {
            fs::remove_file(&partial).map_err(io)?;
            return Ok(partial);
        }
    }
    Err(StoreError::AlreadyExists { path: partial })
}

/// A new file with the same entries, where there is none.
pub(crate) fn create_copy(
    path: &Path,
    kind: &str,
    original: &dyn Snapshot,
) -> Result<(StoreFile, Database), StoreError> {
    let file = StoreFile::create(path)?;
    match create(path, &file, kind, Some(original)) {
        Ok(database) => Ok((file, database)),
        Err(error) => {
            // It is ours, and would be in the way of the next attempt.
            let _ = fs::remove_file(path);
            Err(error)
        }
    }
}

/// Writes a new store into the file. Until the last step a crash leaves one that
/// [`header::judge`] calls empty.
fn create(
    path: &Path,
    file: &StoreFile,
    kind: &str,
    original: Option<&dyn Snapshot>,
) -> Result<Database, StoreError> {
    let io = |source| StoreError::io(path, source);
    file.set_len(0).map_err(io)?;
    file.write(0, &header::encode(kind)).and_then(|()| file.sync()).map_err(io)?;
    let database = Database::create(file, original);
    let database = database.map_err(|error| StoreError::database(path, error))?;
    crate::origin::carry_over(file, &database)
        .map_err(|error| StoreError::database(path, error))?;
    file.write(STATE_OFFSET, &[READY]).and_then(|()| file.sync()).map_err(io)?;
    sync_directory(path).map_err(io)?;
    Ok(database)
}

/// The error for a database that does not open. A damaged one is set aside.
fn unopened(path: &Path, error: redb::Error) -> StoreError {
    if is_damage(&error) {
        set_aside(path, error.to_string())
    } else {
        StoreError::database(path, error)
    }
}

/// Whether the path leads to no store yet, or to one whose creation never ended.
pub(crate) fn is_new(path: &Path) -> bool {
    let beginning = StoreFile::open(path).map(|file| file.beginning(HEADER_BYTES));
    match beginning {
        Ok(Ok((length, first))) => header::judge(&first, length) == Judgement::Empty,
        Ok(Err(_)) => false,
        Err(_) => !path.exists(),
    }
}

/// Whether a file that was [set aside](set_aside) lies beside this one.
pub(crate) fn has_damaged_sibling(path: &Path) -> bool {
    let path = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
    let prefix = format!("{}{DAMAGED}", path.file_name().unwrap_or_default().display());
    let is_set_aside = |entry: fs::DirEntry| {
        let name = entry.file_name();
        name.to_string_lossy().strip_prefix(&prefix).is_some_and(|it| it.parse::<u32>().is_ok())
    };
    match path.parent().map(fs::read_dir) {
        Some(Ok(entries)) => entries.flatten().any(is_set_aside),
        _ => path.with_file_name(format!("{prefix}1")).exists(),
    }
}

/// Between the name of a damaged file and its number.
const DAMAGED: &str = ".damaged-";

/// Renames the file to a name that nothing has, while its lock is held, and says so.
fn set_aside(path: &Path, why: String) -> StoreError {
    match rename_to_a_free_name(path) {
        Ok(set_aside) => StoreError::Damaged { path: path.to_owned(), set_aside, why },
        Err(source) => StoreError::DamagedInPlace { path: path.to_owned(), why, source },
    }
}

fn rename_to_a_free_name(path: &Path) -> io::Result<PathBuf> {
    // Where the path is a link, the file is what must go out of the way.
    let path = fs::canonicalize(path)?;
    let name = path.file_name().unwrap_or_default();
    for number in 1..=u32::MAX {
        let mut free = name.to_owned();
        free.push(format!("{DAMAGED}{number}"));
        let free = path.with_file_name(free);
        // Renaming overwrites, so the name is taken first, by an empty file that may be.
        match OpenOptions::new().write(true).create_new(true).open(&free) {
            Ok(_) => {}
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => continue,
            Err(error) => return Err(error),
        }
        if let Err(error) = fs::rename(&path, &free) {
            fs::remove_file(&free)?;
            return Err(error);
        }
        sync_directory(&free)?;
        return Ok(free);
    }
    Err(io::ErrorKind::AlreadyExists.into())
}

/// Makes a name in a directory as durable as the file that it names.
#[cfg(unix)]
pub(crate) fn sync_directory(path: &Path) -> io::Result<()> {
    #[cfg(test)]
    crate::body::faulty::Disk::of_this_thread().before_operation()?;
    let path = fs::canonicalize(path)?;
    let Some(directory) = path.parent() else { return Ok(()) };
    // Some file systems cannot, such as the shared folders of virtual machines.
    if !crate::system::needs_sync() {
        return Ok(());
    }
    fs::File::open(directory)?.sync_all().or_else(|error| match error.kind() {
        io::ErrorKind::InvalidInput | io::ErrorKind::Unsupported => Ok(()),
        _ => Err(error),
    })
}

/// Makes a name in a directory durable: elsewhere the system does.
#[cfg(not(unix))]
pub(crate) fn sync_directory(_path: &Path) -> io::Result<()> {
    Ok(())
}

#[cfg(test)]
mod tests;
