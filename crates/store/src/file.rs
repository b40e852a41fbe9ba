//! The file of a store: locking, detection of a replaced path, and probing for free space.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

#[cfg(test)]
use crate::body::faulty::Disk;
use crate::body::{Body, DATABASE_HEADER, Lock};
use crate::error::StoreError;
use crate::header::HEADER_BYTES;

/// An open file that no other handle has. The lock ends with the last clone of the handle, not with
/// the database: a file that turns out to be damaged stays locked until it has been renamed.
#[derive(Debug)]
pub(crate) struct StoreFile {
    file: File,
    lock: Arc<Lock>,
    /// Whether the database may not write any more.
    is_cut_off: Arc<AtomicBool>,
    #[cfg(test)]
    disk: Arc<Disk>,
}

impl StoreFile {
    /// The file that the path leads to, created if missing, and locked.
    pub(crate) fn open(path: &Path) -> Result<Self, StoreError> {
        let io = |source| StoreError::io(path, source);
        // Opening a device or a pipe can have effects of its own.
        if fs::metadata(path).is_ok_and(|found| !found.is_file()) {
            return Err(StoreError::NotAFile { path: path.to_owned() });
        }
        // Whoever had the lock may have renamed the file between our opening and our locking it.
        for _ in 0..LOCK_ATTEMPTS {
            let mut options = OpenOptions::new();
            let options = options.read(true).write(true).create(true).truncate(false);
            let file = Self::new(open_with(options, path)?).map_err(io)?;
            if !file.file.metadata().map_err(io)?.is_file() {
                return Err(StoreError::NotAFile { path: path.to_owned() });
            }
            if !file.lock().map_err(io)? {
                break;
            }
            if file.is_at(path).map_err(io)? == Some(true) {
                return Ok(file);
            }
        }
        Err(StoreError::InUse { path: path.to_owned() })
    }

    /// A new file, locked, where there is none yet.
    pub(crate) fn create(path: &Path) -> Result<Self, StoreError> {
        let file = open_with(OpenOptions::new().read(true).write(true).create_new(true), path)?;
        let file = Self::new(file).map_err(|source| StoreError::io(path, source))?;
        let locked = file.lock().map_err(|source| StoreError::io(path, source))?;
        if locked { Ok(file) } else { Err(StoreError::InUse { path: path.to_owned() }) }
    }

    fn new(file: File) -> io::Result<Self> {
        Ok(Self {
            lock: Arc::new(Lock::new(file.try_clone()?)),
            file,
            is_cut_off: Arc::default(),
            #[cfg(test)]
            disk: Disk::of_this_thread(),
        })
    }

    fn lock(&self) -> io::Result<bool> {
        match self.file.try_lock() {
            Ok(()) => Ok(true),
            Err(TryLockError::WouldBlock) => Ok(false),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }

    /// The part of the file that the database has.
    pub(crate) fn body(&self) -> io::Result<Body> {
        Ok(Body::new(
            self.file.try_clone()?,
            Arc::clone(&self.lock),
            Arc::clone(&self.is_cut_off),
            #[cfg(test)]
            Arc::clone(&self.disk),
        ))
    }

    /// The file has got other contents: a database that is still open must not write into them.
    pub(crate) fn cut_off(&self) {
        self.is_cut_off.store(true, Ordering::Release);
    }

    /// What changes with each write: the page that says what the file is for, and the database's header
    /// with the latest transactions. Whoever else writes into the file changes it.
    pub(crate) fn fingerprint(&self) -> io::Result<Vec<u8>> {
        self.first_bytes(HEADER_BYTES + DATABASE_HEADER)
    }

    /// Its length, and as much of its beginning as there is of `most` bytes.
    pub(crate) fn beginning(&self, most: usize) -> io::Result<(u64, Vec<u8>)> {
        let beginning = self.first_bytes(most)?;
        Ok((self.len()?, beginning))
    }

    fn first_bytes(&self, most: usize) -> io::Result<Vec<u8>> {
        let mut beginning = Vec::with_capacity(most);
        let mut file = &self.file;
        file.seek(SeekFrom::Start(0))?;
        file.take(most as u64).read_to_end(&mut beginning)?;
        Ok(beginning)
    }

    /// Removes all that is in the file.
    pub(crate) fn clear(&self) -> io::Result<()> {
        #[cfg(test)]
        self.disk.before_operation()?;
        self.file.set_len(0)
    }

    pub(crate) fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    /// Gives the file the permissions of the one that it replaces, and the owner if this user may.
    pub(crate) fn inherit(&self, from: &Self) -> io::Result<()> {
        let old = from.file.metadata()?;
        #[cfg(unix)]
        {
            use std::os::unix::fs::{MetadataExt as _, fchown};
            let _ = fchown(&self.file, Some(old.uid()), Some(old.gid()));
        }
        self.file.set_permissions(old.permissions())
    }

    /// Writes, and waits until it is on the disk.
    pub(crate) fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        #[cfg(test)]
        self.disk.before_write(offset)?;
        let mut file = &self.file;
        file.seek(SeekFrom::Start(offset))?;
        file.write_all(bytes)?;
        #[cfg(test)]
        self.disk.before_operation()?;
        file.sync_all()
    }

    /// Whether the disk of this file, which is at `path`, takes as many bytes and a little for the
    /// database. They are written to another file, which loses its name at once. If that cannot be
    /// created for another reason than room, the database has to try.
    #[cfg_attr(not(test), expect(clippy::unused_self, reason = "tests give it a faulty disk"))]
    pub(crate) fn try_room(&self, path: &Path, bytes: usize) -> io::Result<()> {
        const AROUND: usize = 64 * 1024;
        let Ok(path) = fs::canonicalize(path) else { return Ok(()) };
        let path = with_suffix(&path, ".probe");
        // A kill can leave an empty one.
        if fs::symlink_metadata(&path).is_ok_and(|found| found.is_file() && found.len() == 0) {
            let _ = fs::remove_file(&path);
        }
        let mut probe = match File::create_new(&path) {
            Ok(probe) => probe,
            Err(error) if error.kind() == io::ErrorKind::StorageFull => return Err(error),
            Err(_) => return Ok(()),
        };
        fs::remove_file(&path)?;
        #[cfg(test)]
        self.disk.before_write(u64::MAX)?;
        let zeros = vec![0; AROUND];
        (0..=bytes.div_ceil(AROUND)).try_for_each(|_| probe.write_all(&zeros))?;
        probe.sync_data()
    }

    /// Whether the path still leads to this file; `None` if it leads nowhere.
    #[cfg(unix)]
    pub(crate) fn is_at(&self, path: &Path) -> io::Result<Option<bool>> {
        use std::os::unix::fs::MetadataExt as _;

        let opened = self.file.metadata()?;
        match fs::metadata(path) {
            Ok(found) => Ok(Some((found.dev(), found.ino()) == (opened.dev(), opened.ino()))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            // A directory that this user may no longer enter says nothing about the file.
            Err(_) => Ok(Some(true)),
        }
    }

    /// Whether the path still leads to this file. Other systems have no stable way to find out.
    #[cfg(not(unix))]
    pub(crate) fn is_at(&self, _path: &Path) -> io::Result<Option<bool>> {
        Ok(Some(true))
    }
}

/// The length of the file at `path`, if there is one.
pub(crate) fn size(path: &Path) -> Option<u64> {
    fs::metadata(path).ok().map(|found| found.len())
}

/// The name of a file beside the one at `path`.
pub(crate) fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

fn open_with(options: &mut OpenOptions, path: &Path) -> Result<File, StoreError> {
    // The file of a node has its secret key.
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(options, 0o600);
    options.open(path).map_err(|source| match source.kind() {
        io::ErrorKind::NotFound | io::ErrorKind::NotADirectory => {
            StoreError::NoDirectory { path: path.to_owned() }
        }
        io::ErrorKind::AlreadyExists => StoreError::Replaced { path: path.to_owned() },
        _ => StoreError::io(path, source),
    })
}

const LOCK_ATTEMPTS: usize = 8;
