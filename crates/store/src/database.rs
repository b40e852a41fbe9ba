//! The database in a store's file: creation, checks, transactions and compaction.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};

use redb::{Builder, CompactionMode, ReadableDatabase as _, StorageBackend as _, WriteTransaction};

use crate::body::{Body, DATABASE_HEADER};
use crate::changes::Changes;
use crate::file::StoreFile;
use crate::layout::{self, Layout, Snapshot};

/// An open database that has been checked.
#[derive(Debug)]
pub(crate) struct Database {
    /// `None` only while it is closed.
    inner: Option<redb::Database>,
    /// For [`seal`](Self::seal).
    body: Body,
    layout: Layout,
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
    pub(crate) fn create(file: &StoreFile, original: Option<&Self>) -> Result<Self, redb::Error> {
        let region = region_for(original.map_or(Ok(None), Self::occupied)?.unwrap_or(0));
        let pages = u32::try_from(region / PAGE).unwrap_or(u32::MAX);
        builder().create_with_backend(file.body()?.without_syncs())?.close()?;
        file.body()?.write(REGION_PAGES as u64, &pages.to_le_bytes())?;

        let inner = Some(builder().create_with_backend(file.body()?)?);
        let database = Self { inner, body: file.body()?, layout: Layout::Packed, region };
        database.commit(|transaction| match original {
            Some(original) => original.read(|original| layout::copy(original, transaction)),
            None => Layout::Packed.write(transaction, &Changes::new()),
        })?;
        Ok(database)
    }

    /// Opens the database in a file, and checks every byte that counts.
    ///
    /// [`redb::Error::UpgradeRequired`] means that it has another format than [`FORMAT`]. Nothing has
    /// been written then.
    pub(crate) fn open(file: &StoreFile, layout: Layout) -> Result<Self, redb::Error> {
        let body = file.body()?;
        let mut header = [0; DATABASE_HEADER];
        body.read(0, &mut header)?;
        // redb reports a newer format as damage. It stores the number twice: damage changes one.
        let [format, again] = FORMATS.map(|at| header[at]);
        if format != again || format == 0 || body.len()? == 0 {
            return Err(redb::Error::Corrupted("the header of its database has changed".into()));
        }
        if format != FORMAT && header.starts_with(b"redb") {
            return Err(redb::Error::UpgradeRequired(format));
        }
        let pages = u32::from_le_bytes(std::array::from_fn(|at| header[REGION_PAGES + at]));
        let inner = Some(builder().create_with_backend(body)?);
        let database = Self { inner, body: file.body()?, layout, region: u64::from(pages) * PAGE };
        database.read(|_| Ok(()))?;
        Ok(database)
    }

    pub(crate) const fn layout(&self) -> Layout {
        self.layout
    }

    /// The step in bytes by which the file grows.
    pub(crate) const fn region(&self) -> u64 {
        self.region
    }

    /// As [`Snapshot::occupied`].
    pub(crate) fn occupied(&self) -> Result<Option<u64>, redb::Error> {
        self.read(|snapshot| snapshot.occupied())
    }

    /// Whether a copy would be better: it has the current format, and regions that suit the data.
    pub(crate) fn is_outdated(&self) -> Result<bool, redb::Error> {
        Ok(self.occupied()?.is_none_or(|occupied| {
            let suitable = region_for(occupied);
            suitable.max(self.region) >= 16 * suitable.min(self.region)
        }))
    }

    pub(crate) fn read<T>(
        &self,
        read: impl FnOnce(&dyn Snapshot) -> Result<T, redb::Error>,
    ) -> Result<T, redb::Error> {
        let transaction = self.inner()?.begin_read()?;
        read(&*self.layout.read(&transaction)?)
    }

    pub(crate) fn write(&self, changes: &Changes) -> Result<(), redb::Error> {
        if changes.is_empty() {
            return Ok(());
        }
        self.commit(|transaction| self.layout.write(transaction, changes))
    }

    /// Moves pages to the front of the file, in transactions, and cuts off its end.
    pub(crate) fn compact(&mut self) -> Result<(), redb::Error> {
        let inner = self.inner.as_mut().ok_or(redb::Error::DatabaseClosed)?;
        inner.compact(CompactionMode::Balanced)?;
        Ok(())
    }

    /// Unlike dropping it, reports errors.
    pub(crate) fn close(mut self) -> Result<(), redb::Error> {
        Ok(self.inner.take().map_or(Ok(()), redb::Database::close)?)
    }

    fn commit(
        &self,
        write: impl FnOnce(&WriteTransaction) -> Result<(), redb::Error>,
    ) -> Result<(), redb::Error> {
        let transaction = self.inner()?.begin_write()?;
        write(&transaction)?;
        transaction.commit()?;
        // The commit is durable in any case.
        if let Err(error) = self.seal() {
            tracing::debug!(%error, "the latest commit cannot be marked as complete");
        }
        Ok(())
    }

    /// Marks the latest commit as complete, after its sync.
    ///
    /// A damaged commit looks like one that never ended, so opening would undo it silently. redb's
    /// two-phase commit prevents that with a second sync, and with a flag of its documented file
    /// format that states that the commit is on the disk. This sets the same flag without waiting:
    /// it survives a kill at once, and a power cut when the system has written it.
    fn seal(&self) -> Result<(), redb::Error> {
        let mut flags = [0];
        self.body.read(FLAGS, &mut flags)?;
        Ok(self.body.write(FLAGS, &[flags[0] | TWO_PHASE_COMMIT])?)
    }

    fn inner(&self) -> Result<&redb::Database, redb::Error> {
        self.inner.as_ref().ok_or(redb::Error::DatabaseClosed)
    }
}

/// After a panic in one of its calls the database panics again when it is dropped, on its poisoned
/// locks. What was reported as durable is, and the file is closed either way.
impl Drop for Database {
    fn drop(&mut self) {
        let inner = self.inner.take();
        if catch_unwind(AssertUnwindSafe(|| drop(inner))).is_err() {
            tracing::error!("the database of a store panicked while it was closed");
        }
    }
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

/// The size of regions for so many bytes of data. Each region costs memory.
fn region_for(bytes: u64) -> u64 {
    (bytes / 1024).next_power_of_two().clamp(1 << 20, 1 << 32)
}

fn builder() -> Builder {
    let mut builder = Builder::new();
    builder.set_cache_size(CACHE_BYTES).set_check_integrity_on_open(true);
    builder
}

/// The file format of redb.
pub(crate) const FORMAT: u8 = 3;
/// Where redb's header has its flags, its format and the number of pages in a region.
const FLAGS: u64 = 9;
const FORMATS: [usize; 2] = [64, 192];
const REGION_PAGES: usize = 20;
const TWO_PHASE_COMMIT: u8 = 4;
const PAGE: u64 = 4096;
/// What the database may keep in memory. Users keep what they need themselves.
const CACHE_BYTES: usize = 8 * 1024 * 1024;
