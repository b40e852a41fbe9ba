//! From a path to a database that can be trusted: judge, create, check, set aside.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};

use redb::{Builder, Database, ReadableDatabase as _, ReadableTable as _};

use crate::error::StoreError;
use crate::file::StoreFile;
use crate::header::{self, FORMAT, HEADER_BYTES, Judgement, MAX_KIND_BYTES, READY, STATE_OFFSET};
use crate::store::{ENTRIES, META};

/// Opens the file, or creates it, and checks every byte that counts. Only a file that begins like a
/// store, or is empty, is ever changed.
pub(crate) fn open(path: &Path, kind: &str) -> Result<(StoreFile, Database), StoreError> {
    if kind.is_empty() || kind.len() > MAX_KIND_BYTES {
        return Err(StoreError::BadKind { size: kind.len(), limit: MAX_KIND_BYTES });
    }
    let file = StoreFile::open(path)?;
    let (length, first) =
        file.beginning(HEADER_BYTES).map_err(|source| StoreError::io(path, source))?;
    let database = match header::judge(&first, length) {
        Judgement::Empty => create(path, &file, kind, None)?,
        Judgement::Ready { kind: found } if found == kind => check(path, &file)?,
        Judgement::Ready { kind: found } => {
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

/// A new file with the same entries, where there is none any more.
pub(crate) fn create_copy(
    path: &Path,
    kind: &str,
    original: &Database,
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
    original: Option<&Database>,
) -> Result<Database, StoreError> {
    let io = |source| StoreError::io(path, source);
    file.clear().map_err(io)?;
    file.write_at(0, &header::encode(kind)).map_err(io)?;
    let database = create_database(file, original);
    let database = database.map_err(|error| StoreError::database(path, error))?;
    file.write_at(STATE_OFFSET, &[READY]).map_err(io)?;
    sync_directory(path).map_err(io)?;
    Ok(database)
}

fn create_database(file: &StoreFile, original: Option<&Database>) -> Result<Database, redb::Error> {
    let database = builder().create_with_backend(file.body()?)?;
    let mut transaction = database.begin_write()?;
    transaction.set_two_phase_commit(true);
    {
        let mut entries = transaction.open_table(ENTRIES)?;
        let mut meta = transaction.open_table(META)?;
        if let Some(original) = original {
            let original = original.begin_read()?;
            for entry in original.open_table(ENTRIES)?.iter()? {
                let (key, value) = entry?;
                entries.insert(key.value(), value.value())?;
            }
            for named in original.open_table(META)?.iter()? {
                let (name, value) = named?;
                meta.insert(name.value(), value.value())?;
            }
        }
    }
    transaction.commit()?;
    Ok(database)
}

/// A database that is whole. One that is not is set aside.
fn check(path: &Path, file: &StoreFile) -> Result<Database, StoreError> {
    open_database(file).map_err(|error| {
        if is_damage(&error) {
            set_aside(path, error.to_string())
        } else {
            StoreError::database(path, error)
        }
    })
}

/// Whether bytes are missing or wrong, and not only out of reach.
pub(crate) fn is_damage(error: &redb::Error) -> bool {
    use io::ErrorKind::{InvalidData, UnexpectedEof};
    match error {
        redb::Error::Io(error) => matches!(error.kind(), InvalidData | UnexpectedEof),
        redb::Error::PreviousIo => false,
        _ => true,
    }
}

/// Whether the path leads to no store yet, or to one whose creation never ended.
#[cfg(feature = "follow")]
pub(crate) fn is_new(path: &Path) -> bool {
    let beginning = StoreFile::open(path).map(|file| file.beginning(HEADER_BYTES));
    match beginning {
        Ok(Ok((length, first))) => header::judge(&first, length) == Judgement::Empty,
        Ok(Err(_)) => false,
        Err(_) => !path.exists(),
    }
}

/// Opens the database in a file, and checks every byte that counts.
pub(crate) fn open_database(file: &StoreFile) -> Result<Database, redb::Error> {
    let body = file.body()?;
    let database = builder().set_check_integrity_on_open(true).create_with_backend(body)?;
    let transaction = database.begin_read()?;
    transaction.open_table(ENTRIES)?;
    transaction.open_table(META)?;
    transaction.close()?;
    Ok(database)
}

fn builder() -> Builder {
    let mut builder = Builder::new();
    builder.set_cache_size(CACHE_BYTES);
    builder
}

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
        free.push(format!(".damaged-{number}"));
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
    let path = fs::canonicalize(path)?;
    path.parent().map_or(Ok(()), |directory| File::open(directory)?.sync_all())
}

/// Makes a name in a directory durable: elsewhere the system does.
#[cfg(not(unix))]
pub(crate) fn sync_directory(_path: &Path) -> io::Result<()> {
    Ok(())
}

/// What the database may keep in memory. Users keep what they need themselves.
const CACHE_BYTES: usize = 8 * 1024 * 1024;

#[cfg(test)]
mod tests;
