//! A file on disk while it is fetched.

use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use rs2p_fs::{open_locked, rename_new, with_suffix};
use rs2p_kad::Key;

use super::error::FetchError;
use crate::codec::info::FileInfo;
use crate::codec::value::ValueId;
use crate::files::{INCOMPLETE, PART_SIZE, PartHasher};
use crate::net::node::blocking;

/// A file that is not complete yet, under a name that shows it.
pub(super) struct Partial {
    path: PathBuf,
    incomplete: PathBuf,
    file: Arc<Mutex<File>>,
    parts: usize,
    /// Bytes of the parts found from an earlier attempt.
    pub(super) present: u64,
}

pub(super) enum Opened {
    /// The file is there already.
    Whole {
        size: u64,
    },
    Partial {
        partial: Partial,
        missing: Vec<usize>,
    },
}

impl Partial {
    /// Opens the file of an earlier attempt, and finds out which parts it lacks. The directory must
    /// exist. It blocks.
    pub(super) fn open(info: &FileInfo, path: &Path) -> Result<Opened, FetchError> {
        if let Some(opened) = existing(path, *info.hash(), info.size())? {
            return Ok(opened);
        }
        let incomplete = with_suffix(path, INCOMPLETE);
        let mut file = open_locked(&incomplete, path)?;
        let failed = |source| FetchError::Io { path: incomplete.clone(), source };
        if ValueId::plain(*info.hash()).fits(b"") {
            file.set_len(0).map_err(failed)?;
        }
        let (mut missing, mut present) = (Vec::new(), 0);
        let length = file.metadata().map_err(failed)?.len().min(offset(info.parts().len()));
        // An earlier attempt may have gone by the description of a longer file.
        file.set_len(length).map_err(failed)?;
        let mut bytes = Vec::with_capacity(PART_SIZE.get() as usize);
        for (part, key) in info.parts().iter().enumerate() {
            bytes.clear();
            if offset(part) < length {
                file.seek(SeekFrom::Start(offset(part))).map_err(failed)?;
                let mut rest = (&file).take(u64::from(PART_SIZE.get()));
                rest.read_to_end(&mut bytes).map_err(failed)?;
            } else if part > 0 {
                missing.push(part);
                continue;
            }
            if ValueId::plain(*key).fits(&bytes) {
                present += bytes.len() as u64;
            } else {
                missing.push(part);
            }
        }
        let file = Arc::new(Mutex::new(file));
        let path = path.to_owned();
        let parts = info.parts().len();
        Ok(Opened::Partial { partial: Self { path, incomplete, file, parts, present }, missing })
    }

    /// Where the file will be.
    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Writes a part to its place.
    pub(super) async fn write(&self, part: usize, bytes: Bytes) -> Result<(), FetchError> {
        let expected = PART_SIZE.get() as usize;
        let is_last = part + 1 == self.parts;
        if bytes.len() > expected || bytes.len() < expected && !is_last {
            let (path, found) = (self.path.clone(), bytes.len());
            return Err(FetchError::WrongPart { path, part, found, expected });
        }
        let (file, incomplete) = (Arc::clone(&self.file), self.incomplete.clone());
        blocking(move || {
            let mut file = file.lock().unwrap_or_else(PoisonError::into_inner);
            let mut write = || {
                file.seek(SeekFrom::Start(offset(part)))?;
                file.write_all(&bytes)?;
                // What an earlier attempt at another file left beyond the end is none of this one.
                if is_last { file.set_len(offset(part) + bytes.len() as u64) } else { Ok(()) }
            };
            write().map_err(|source| FetchError::Io { path: incomplete, source })
        })
        .await
    }

    /// Checks the whole, and gives it its name. It blocks.
    pub(super) fn finish(self, hash: &Key) -> Result<u64, FetchError> {
        let failed = |source| FetchError::Io { path: self.incomplete.clone(), source };
        let mut file = self.file.lock().unwrap_or_else(PoisonError::into_inner);
        file.rewind().map_err(failed)?;
        let (found, size) = hash_of(&*file).map_err(failed)?;
        if found != *hash {
            return Err(FetchError::WrongFile { path: self.path.clone() });
        }
        if size >= SYNCED {
            file.sync_all().map_err(failed)?;
        }
        rename_new(&self.incomplete, &self.path)?;
        Ok(size)
    }
}

/// What is at the path already: nothing, or the file. Anything else is an error.
fn existing(path: &Path, hash: Key, size: Option<u64>) -> Result<Option<Opened>, FetchError> {
    let Ok(there) = fs::symlink_metadata(path) else { return Ok(None) };
    let failed = |source| FetchError::Io { path: path.to_owned(), source };
    if there.is_file() && size.is_none_or(|size| size == there.len()) {
        let (found, size) = File::open(path).and_then(hash_of).map_err(failed)?;
        if found == hash {
            return Ok(Some(Opened::Whole { size }));
        }
    }
    Err(FetchError::Occupied { path: path.to_owned() })
}

/// Writes a file that is one value. It blocks.
pub(super) fn write_whole(path: &Path, bytes: &[u8]) -> Result<(), FetchError> {
    if existing(path, ValueId::of(bytes).key, Some(bytes.len() as u64))?.is_some() {
        return Ok(());
    }
    let incomplete = with_suffix(path, INCOMPLETE);
    let mut file = open_locked(&incomplete, path)?;
    let written = file.set_len(0).and_then(|()| file.write_all(bytes));
    written.map_err(|source| FetchError::Io { path: incomplete.clone(), source })?;
    Ok(rename_new(&incomplete, path)?)
}

fn offset(part: usize) -> u64 {
    part as u64 * u64::from(PART_SIZE.get())
}

/// The SHA-1 and the length of what is left to read.
pub(super) fn hash_of(mut file: impl io::Read) -> io::Result<(Key, u64)> {
    let mut hasher = PartHasher::new(PART_SIZE);
    let mut buffer = vec![0; 1 << 16];
    loop {
        match file.read(&mut buffer) {
            Ok(0) => break,
            Ok(read) => hasher.update(&buffer[..read]),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    let hashed = hasher.finish();
    Ok((hashed.hash, hashed.size))
}

/// Bytes from which on a file is synchronised with the disk by itself: a folder can have many small
/// ones, for each of which that takes milliseconds.
const SYNCED: u64 = 1 << 20;
