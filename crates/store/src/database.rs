//! The database in a store's file: creation, checks, transactions and compaction.
//!
//! The engine is redb. The log-structured fjall takes more memory, and its database is a folder
//! that background threads keep changing. A node's store is one file that users copy and restore,
//! and that protocols change in one transaction.
//!
//! redb doubles a file up to the size of a *region*, and then adds one region at a time. The store
//! sets that size to 1 MiB in the header of the empty database, since redb has no option for it.
//! Each region costs memory and a file has at most 2^20, so opening rewrites a file that has
//! reached 8 GiB with regions of about a thousandth of its size. Compaction moves pages to the
//! front in ordinary transactions, so it needs no room for a second copy, and a crash during it
//! loses nothing. Above 24 MiB, it writes the database anew in steps of 2 MiB, and other writes go
//! on in between.

pub(crate) mod raw;

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};

use redb::{Builder, CompactionMode, StorageBackend as _};

use crate::body::{Body, PAGE};
use crate::changes::Changes;
use crate::compaction::Usage;
use crate::current::{Current, DamagedValue, LOG_BYTES};
use crate::file::StoreFile;
use crate::header::HEADER_BYTES;
use crate::layout::Snapshot;

/// An open database that has been checked.
#[derive(Debug)]
pub(crate) struct Database {
    /// `None` only while it is closed.
    open: Option<(Current, redb::Database)>,
    file: StoreFile,
    region: u64,
}

impl Database {
    /// Creates a database in a file that has none, with the entries of `original`.
    ///
    /// redb doubles a file until it has the size of a *region*, 4 GiB by default. From then on it
    /// adds one region at a time, and fills the lowest first. With small regions, the length of the
    /// file follows the data. Their size is a field of redb's documented file format for which there
    /// is no setter, so it is changed in the empty database. Since each opening checks the file, redb
    /// never uses the allocator state that it has saved for the former size.
    pub(crate) fn create(
        file: &StoreFile,
        original: Option<&dyn Snapshot>,
    ) -> Result<Self, redb::Error> {
        let region = region_for(original.map_or(Ok(None), Snapshot::occupied)?.unwrap_or(0));
        let pages = u32::try_from(region / PAGE).unwrap_or(u32::MAX);
        builder(file).create_with_backend(body(file).without_syncs())?.close()?;
        body(file).write(REGION_PAGES as u64, &pages.to_le_bytes())?;

        let inner = builder(file).create_with_backend(body(file))?;
        let current = Current::create(file, &inner, original)?;
        Ok(Self { open: Some((current, inner)), file: file.clone(), region })
    }

    /// Opens the database in a file, and checks every byte that counts. It fails as [`open_checked`] does.
    pub(crate) fn open(file: &StoreFile) -> Result<Self, redb::Error> {
        let header = body(file).header()?;
        let pages = u32::from_le_bytes(std::array::from_fn(|at| header[REGION_PAGES + at]));
        let inner = open_checked(file, body(file))?;
        let current = Current::open(file, &inner)?;
        current.verify()?;
        let region = u64::from(pages) * PAGE;
        Ok(Self { open: Some((current, inner)), file: file.clone(), region })
    }

    pub(crate) fn parts(&self) -> Result<&(Current, redb::Database), redb::Error> {
        self.open.as_ref().ok_or(redb::Error::DatabaseClosed)
    }

    pub(crate) fn usage(&self) -> Result<Usage, redb::Error> {
        let length = self.file.len()?.saturating_sub(LOG_BYTES as u64);
        let occupied = self.read(|snapshot| snapshot.occupied())?.unwrap_or(0);
        Ok(Usage { length, occupied, region: self.region })
    }

    /// Whether the size of its regions suits the data. A copy would get one that does.
    pub(crate) fn has_suitable_regions(&self) -> Result<bool, redb::Error> {
        let suitable = region_for(self.usage()?.occupied);
        Ok(suitable.max(self.region) < 16 * suitable.min(self.region))
    }

    /// Whether nobody else has written into the file since the last write.
    pub(crate) fn is_ours(&self) -> io::Result<bool> {
        self.open.as_ref().map_or(Ok(true), |(current, _)| current.is_ours())
    }

    pub(crate) fn snapshot(&self) -> Result<impl Snapshot + use<>, redb::Error> {
        Ok(self.parts()?.0.snapshot())
    }

    pub(crate) fn read<T>(
        &self,
        read: impl FnOnce(&dyn Snapshot) -> Result<T, redb::Error>,
    ) -> Result<T, redb::Error> {
        read(&self.snapshot()?)
    }

    pub(crate) fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, redb::Error> {
        self.parts()?.0.get(key)
    }

    pub(crate) fn write(&self, changes: &Changes) -> Result<(), redb::Error> {
        let (current, inner) = self.parts()?;
        if changes.is_empty() { Ok(()) } else { current.write(inner, changes) }
    }

    /// Moves pages to the front of the file, in transactions, and cuts off its end.
    pub(crate) fn compact(&mut self) -> Result<(), redb::Error> {
        let (current, mut inner) = self.open.take().ok_or(redb::Error::DatabaseClosed)?;
        // It has tables open.
        drop(current);
        inner.compact(CompactionMode::Balanced)?;
        self.open = Some((Current::reopen(&self.file, &inner)?, inner));
        Ok(())
    }

    /// The regular end. Unlike dropping it, it empties the log and reports errors.
    pub(crate) fn close(mut self) -> Result<(), redb::Error> {
        if let Some((current, inner)) = &self.open {
            current.close(inner)?;
        }
        let Some((current, inner)) = self.open.take() else { return Ok(()) };
        drop(current);
        Ok(inner.close()?)
    }
}

/// After a panic in one of its calls the database panics again when it is dropped, on its poisoned
/// locks. What was reported as durable is, and the file is closed either way.
impl Drop for Database {
    fn drop(&mut self) {
        let inner = self.open.take();
        if catch_unwind(AssertUnwindSafe(|| drop(inner))).is_err() {
            tracing::error!("the database of a store panicked while it was closed");
        }
    }
}

/// Opens the database of redb in a part of a file, and verifies its pages.
///
/// [`redb::Error::UpgradeRequired`] means that it has another format than [`FORMAT`]. Nothing has
/// been written then.
pub(crate) fn open_checked(file: &StoreFile, body: Body) -> Result<redb::Database, redb::Error> {
    let header = body.header()?;
    // redb reports a newer format as damage. It stores the number twice: damage changes one.
    let [format, again] = FORMATS.map(|at| header[at]);
    if format != again || format == 0 || body.len()? == 0 {
        return Err(redb::Error::Corrupted("the header of its database has changed".into()));
    }
    if format != FORMAT && header.starts_with(b"redb") {
        return Err(redb::Error::UpgradeRequired(format));
    }
    Ok(builder(file).create_with_backend(body)?)
}

/// Whether bytes are missing or wrong, and not only out of reach or of another format.
pub(crate) fn is_damage(error: &redb::Error) -> bool {
    use io::ErrorKind::{InvalidData, UnexpectedEof};
    match error {
        redb::Error::Io(error) => matches!(error.kind(), InvalidData | UnexpectedEof),
        // The first page of the file states which tables there are.
        redb::Error::Corrupted(_) | redb::Error::TableDoesNotExist(_) => true,
        _ => false,
    }
}

/// Whether only one value is damaged.
pub(crate) fn is_of_value(error: &redb::Error) -> bool {
    matches!(error, redb::Error::Io(error) if error.get_ref().is_some_and(|it| it.is::<DamagedValue>()))
}

fn body(file: &StoreFile) -> Body {
    Body::new(file, (HEADER_BYTES + LOG_BYTES) as u64)
}

/// The size of regions for so many bytes of data. Each region costs memory.
fn region_for(bytes: u64) -> u64 {
    (bytes / 1024).next_power_of_two().clamp(1 << 20, 1 << 32)
}

#[cfg_attr(not(test), expect(unused_variables, reason = "tests give it a faulty disk"))]
fn builder(file: &StoreFile) -> Builder {
    let mut builder = Builder::new();
    builder.set_cache_size(CACHE_BYTES).set_check_integrity_on_open(true);
    #[cfg(test)]
    builder.set_cache_size(if file.disk.is_cached() { CACHE_BYTES } else { 0 });
    builder
}

/// The file format of redb.
pub(crate) const FORMAT: u8 = 3;
/// Where redb's header has its format and the number of pages in a region.
pub(crate) const FORMATS: [usize; 2] = [64, 192];
pub(crate) const REGION_PAGES: usize = 20;
/// What the database may keep in memory. Users keep what they need themselves.
const CACHE_BYTES: usize = 8 << 20;
