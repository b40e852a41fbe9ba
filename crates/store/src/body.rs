//! The database's part of the file: everything after the first page.

use std::fs::File;
use std::io;
use std::ops::Bound;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use redb::backends::FileBackend;
use redb::{BackendError, StorageBackend};

use crate::header::HEADER_BYTES;

/// The database's view of a file that is locked already, by the handle that it was made from.
#[derive(Debug)]
pub(crate) struct Body {
    file: FileBackend,
    _lock: Arc<Lock>,
    is_cut_off: Arc<AtomicBool>,
    skips_syncs: bool,
    /// The last operation has extended the file.
    has_grown: AtomicBool,
    /// The length of the file is not on the disk yet.
    owes_sync: AtomicBool,
    /// The database's header as of the last sync, if it has been written since.
    synced_header: Mutex<Option<[u8; DATABASE_HEADER]>>,
    #[cfg(test)]
    disk: Arc<faulty::Disk>,
}

impl Body {
    /// Nothing is written any more once `is_cut_off` says so.
    pub(crate) fn new(
        file: File,
        lock: Arc<Lock>,
        is_cut_off: Arc<AtomicBool>,
        #[cfg(test)] disk: Arc<faulty::Disk>,
    ) -> Self {
        Self {
            file: FileBackend::new(file),
            _lock: lock,
            is_cut_off,
            skips_syncs: false,
            has_grown: AtomicBool::new(false),
            owes_sync: AtomicBool::new(false),
            synced_header: Mutex::default(),
            #[cfg(test)]
            disk,
        }
    }

    /// For a file that counts as empty until a later step has synced it.
    pub(crate) const fn without_syncs(mut self) -> Self {
        self.skips_syncs = true;
        self
    }

    fn check_access(&self) -> io::Result<()> {
        let is_cut_off = self.is_cut_off.load(Ordering::Acquire);
        if is_cut_off { Err(io::ErrorKind::PermissionDenied.into()) } else { Ok(()) }
    }

    /// After a failed sync, the system can show pages that it will never write. The commit would pass
    /// the checks of the next opening, and later ones would build on it. So it is taken back.
    fn sync(&self) -> Result<(), BackendError> {
        let synced_header = self.synced_header().take();
        let synced = self.sync_file();
        if synced.is_ok() {
            self.owes_sync.store(false, Ordering::Release);
        } else if let (Some(header), Ok(())) = (synced_header, self.check_access())
            && let Err(error) = self.file.write(START, &header)
        {
            tracing::error!(%error, "a failed write to the store cannot be taken back");
        }
        synced
    }

    fn sync_file(&self) -> Result<(), BackendError> {
        #[cfg(test)]
        self.disk.before_sync()?;
        if self.skips_syncs { Ok(()) } else { self.file.sync_data() }
    }

    fn before_header(&self) -> Result<(), BackendError> {
        if self.owes_sync.load(Ordering::Acquire) {
            self.sync()?;
        }
        let mut synced_header = self.synced_header();
        if synced_header.is_none() && !self.skips_syncs {
            let mut header = [0; DATABASE_HEADER];
            self.read(0, &mut header)?;
            *synced_header = Some(header);
        }
        Ok(())
    }

    fn synced_header(&self) -> MutexGuard<'_, Option<[u8; DATABASE_HEADER]>> {
        self.synced_header.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl StorageBackend for Body {
    /// Whole pages only. The database rejects any other length, which a program of format 1 leaves
    /// if it is killed while it tests the disk for room.
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.file.len()?.saturating_sub(START) / START * START)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.file.read(behind_the_header(offset)?, out)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        #[cfg(test)]
        self.disk.before_operation()?;
        self.check_access()?;
        let grows = len > self.len()?;
        self.file.set_len(behind_the_header(len)?)?;
        self.has_grown.store(grows, Ordering::Release);
        Ok(())
    }

    /// The database syncs after each region that it adds, so that its header never states a length
    /// that is not on the disk. One sync before the header is written does that for all regions of a
    /// transaction.
    fn sync_data(&self) -> Result<(), BackendError> {
        if self.has_grown.swap(false, Ordering::AcqRel) {
            self.owes_sync.store(true, Ordering::Release);
            return Ok(());
        }
        self.sync()
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.has_grown.store(false, Ordering::Release);
        if offset == 0 {
            self.before_header()?;
        }
        #[cfg(test)]
        self.disk.before_write(behind_the_header(offset)?)?;
        self.check_access()?;
        self.file.write(behind_the_header(offset)?, data)
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        // The database asks for parts of the file first, and for all of it when told that parts
        // cannot be had.
        match (start, end) {
            (Bound::Unbounded | Bound::Included(0), Bound::Unbounded) => Ok(true),
            _ => Err(BackendError::Unsupported),
        }
    }

    fn unlock_range(&self, _start: Bound<u64>, _end: Bound<u64>) -> Result<(), BackendError> {
        Ok(())
    }
}

/// Unlocks a file when it is dropped. Closing is not enough: a child process that another thread
/// starts at that moment shares the lock until it has loaded its program.
#[derive(Debug)]
pub(crate) struct Lock(File);

impl Lock {
    pub(crate) const fn new(file: File) -> Self {
        Self(file)
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        let _ = self.0.unlock();
    }
}

fn behind_the_header(offset: u64) -> Result<u64, io::Error> {
    offset.checked_add(START).ok_or_else(|| io::ErrorKind::InvalidInput.into())
}

/// The size of the database's header, which names the latest commit.
pub(crate) const DATABASE_HEADER: usize = 320;
const START: u64 = HEADER_BYTES as u64;

#[cfg(test)]
pub(crate) mod faulty;
