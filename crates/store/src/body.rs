//! The database's part of the file: everything after the first page and the log.

use std::io;
use std::ops::Bound;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use redb::{BackendError, StorageBackend};

use crate::file::StoreFile;

/// The database's view of a file that is locked already.
#[derive(Debug)]
pub(crate) struct Body {
    file: StoreFile,
    start: u64,
    skips_syncs: bool,
    /// The last operation has extended the file.
    has_grown: AtomicBool,
    /// The length of the file is not on the disk yet.
    owes_sync: AtomicBool,
    /// The database's header as of the last sync, if it has been written since.
    synced_header: Mutex<Option<[u8; DATABASE_HEADER]>>,
}

impl Body {
    pub(crate) fn new(file: &StoreFile, start: u64) -> Self {
        Self {
            file: file.clone(),
            start,
            skips_syncs: false,
            has_grown: AtomicBool::new(false),
            owes_sync: AtomicBool::new(false),
            synced_header: Mutex::default(),
        }
    }

    /// For a file that counts as empty until a later step has synced it.
    pub(crate) const fn without_syncs(mut self) -> Self {
        self.skips_syncs = true;
        self
    }

    pub(crate) fn header(&self) -> Result<[u8; DATABASE_HEADER], BackendError> {
        let mut header = [0; DATABASE_HEADER];
        self.read(0, &mut header)?;
        Ok(header)
    }

    /// After a failed sync, the system can show pages that it will never write. The commit would pass
    /// the checks of the next opening, and later ones would build on it. So it is taken back.
    fn sync(&self) -> Result<(), BackendError> {
        let synced_header = self.synced_header().take();
        let synced = if self.skips_syncs { Ok(()) } else { self.file.sync() };
        if synced.is_ok() {
            self.owes_sync.store(false, Ordering::Release);
        } else if let Some(header) = synced_header
            && let Err(error) = self.file.write(self.start, &header)
        {
            tracing::error!(%error, "a failed write to the store cannot be taken back");
        }
        Ok(synced?)
    }

    fn before_header(&self) -> Result<(), BackendError> {
        if self.owes_sync.load(Ordering::Acquire) {
            self.sync()?;
        }
        let mut synced_header = self.synced_header();
        if synced_header.is_none() && !self.skips_syncs {
            *synced_header = Some(self.header()?);
        }
        Ok(())
    }

    fn synced_header(&self) -> MutexGuard<'_, Option<[u8; DATABASE_HEADER]>> {
        self.synced_header.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn in_file(&self, offset: u64) -> io::Result<u64> {
        offset.checked_add(self.start).ok_or_else(|| io::ErrorKind::InvalidInput.into())
    }
}

impl StorageBackend for Body {
    /// Whole pages only. The database rejects any other length, which a program of format 1 leaves
    /// if it is killed while it tests the disk for room.
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.file.len()?.saturating_sub(self.start) / PAGE * PAGE)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        Ok(self.file.read(self.in_file(offset)?, out)?)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        let grows = len > self.len()?;
        self.file.set_len(self.in_file(len)?)?;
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
        Ok(self.file.write(self.in_file(offset)?, data)?)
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

/// The size of the database's header, which names the latest commit.
pub(crate) const DATABASE_HEADER: usize = 320;
/// The size of a page of the database.
pub(crate) const PAGE: u64 = 4096;

#[cfg(test)]
pub(crate) mod faulty;
