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

#[cfg(feature = "follow")]
pub(crate) mod raw;

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Mutex, PoisonError};

use redb::{Builder, CompactionMode, ReadableDatabase as _, StorageBackend as _};

use crate::body::{Body, DATABASE_HEADER, PAGE};
use crate::changes::Changes;
use crate::compaction::Usage;
use crate::current::{Current, DamagedValue, LOG_BYTES};
use crate::file::StoreFile;
use crate::header::HEADER_BYTES;
use crate::layout::{Layout, Snapshot};

/// An open database that has been checked.
#[derive(Debug)]
pub(crate) struct Database {
    /// `None` only while it is closed.
    open: Option<(Content, redb::Database)>,
    file: StoreFile,
    region: u64,
}

#[derive(Debug)]
enum Content {
    Current(Box<Current>),
    /// With the database's header after the last write.
    Earlier(Layout, Box<Mutex<[u8; DATABASE_HEADER]>>),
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
        builder(file).create_with_backend(body(file, None).without_syncs())?.close()?;
        body(file, None).write(REGION_PAGES as u64, &pages.to_le_bytes())?;

        let inner = builder(file).create_with_backend(body(file, None))?;
        let current = match original {
            Some(original) => original.read(|it| Current::create(file, &inner, Some(it)))?,
            None => Current::create(file, &inner, None)?,
        };
        Ok(Self {
            open: Some((Content::Current(current.into()), inner)),
            file: file.clone(),
            region,
        })
    }

    /// Opens the database in a file, which can have an `earlier` format, and checks every byte that counts.
    ///
    /// [`redb::Error::UpgradeRequired`] means that it has another format than [`FORMAT`]. Nothing has
    /// been written then.
    pub(crate) fn open(file: &StoreFile, earlier: Option<Layout>) -> Result<Self, redb::Error> {
        let body = || body(file, earlier);
        let header = body().header()?;
        // redb reports a newer format as damage. It stores the number twice: damage changes one.
        let [format, again] = FORMATS.map(|at| header[at]);
        if format != again || format == 0 || body().len()? == 0 {
            return Err(redb::Error::Corrupted("the header of its database has changed".into()));
        }
        if format != FORMAT && header.starts_with(b"redb") {
            return Err(redb::Error::UpgradeRequired(format));
        }
        let pages = u32::from_le_bytes(std::array::from_fn(|at| header[REGION_PAGES + at]));
        let inner = builder(file).create_with_backend(body())?;
        let content = match earlier {
            Some(layout) => {
                layout.read(&inner.begin_read()?)?;
                Content::Earlier(layout, Mutex::new(body().header()?).into())
            }
            None => {
                let current = Current::open(file, &inner)?;
                current.verify()?;
                Content::Current(current.into())
            }
        };
        Ok(Self {
            open: Some((content, inner)),
            file: file.clone(),
            region: u64::from(pages) * PAGE,
        })
    }

    /// `None` if it has the current format.
    pub(crate) fn earlier(&self) -> Option<Layout> {
        if let Some((Content::Earlier(layout, _), _)) = self.open { Some(layout) } else { None }
    }

    /// `None` if it has an earlier format, which gets no upkeep.
    pub(crate) fn current(&self) -> Option<(&Current, &redb::Database)> {
        if let Some((Content::Current(it), inner)) = &self.open { Some((it, inner)) } else { None }
    }

    pub(crate) fn usage(&self) -> Result<Usage, redb::Error> {
        let length = self.file.len()?.saturating_sub(LOG_BYTES as u64);
        Ok(Usage { length, occupied: self.occupied()?.unwrap_or(0), region: self.region })
    }

    /// Whether a copy would be better: it has the current format, and regions that suit the data.
    pub(crate) fn is_outdated(&self) -> Result<bool, redb::Error> {
        let suitable = region_for(self.usage()?.occupied);
        Ok(self.earlier().is_some() || suitable.max(self.region) >= 16 * suitable.min(self.region))
    }

    /// Whether nobody else has written into the file since the last write.
    pub(crate) fn is_ours(&self) -> io::Result<bool> {
        match &self.open {
            Some((Content::Current(current), _)) => current.is_ours(),
            Some((Content::Earlier(_, header), _)) => {
                let header = header.lock().unwrap_or_else(PoisonError::into_inner);
                self.file.has(HEADER_BYTES as u64, &*header)
            }
            None => Ok(true),
        }
    }

    pub(crate) fn read<T>(
        &self,
        read: impl FnOnce(&dyn Snapshot) -> Result<T, redb::Error>,
    ) -> Result<T, redb::Error> {
        match self.parts()? {
            (Content::Current(current), _) => read(&current.snapshot()),
            (Content::Earlier(layout, _), inner) => read(&*layout.read(&inner.begin_read()?)?),
        }
    }

    pub(crate) fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, redb::Error> {
        self.current().map_or_else(|| self.read(|it| it.get(key)), |(current, _)| current.get(key))
    }

    pub(crate) fn write(&self, changes: &Changes) -> Result<(), redb::Error> {
        match self.parts()? {
            _ if changes.is_empty() => Ok(()),
            (Content::Current(current), inner) => current.write(inner, changes),
            (Content::Earlier(layout, header), inner) => {
                let mut transaction = inner.begin_write()?;
                // Otherwise a damaged commit looks like one that never ended.
                transaction.set_two_phase_commit(true);
                layout.write(&transaction, changes)?;
                transaction.commit()?;
                *header.lock().unwrap_or_else(PoisonError::into_inner) =
                    body(&self.file, Some(*layout)).header()?;
                Ok(())
            }
        }
    }

    /// Moves pages to the front of the file, in transactions, and cuts off its end.
    pub(crate) fn compact(&mut self) -> Result<(), redb::Error> {
        let (content, mut inner) = self.open.take().ok_or(redb::Error::DatabaseClosed)?;
        // It has tables open.
        drop(content);
        inner.compact(CompactionMode::Balanced)?;
        self.open = Some((Content::Current(Current::reopen(&self.file, &inner)?.into()), inner));
        Ok(())
    }

    /// The regular end. Unlike dropping it, it empties the log and reports errors.
    pub(crate) fn close(mut self) -> Result<(), redb::Error> {
        self.current().map_or(Ok(()), |(current, inner)| current.close(inner))?;
        let Some((content, inner)) = self.open.take() else { return Ok(()) };
        drop(content);
        Ok(inner.close()?)
    }

    fn occupied(&self) -> Result<Option<u64>, redb::Error> {
        self.read(|snapshot| snapshot.occupied())
    }

    fn parts(&self) -> Result<&(Content, redb::Database), redb::Error> {
        self.open.as_ref().ok_or(redb::Error::DatabaseClosed)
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

fn body(file: &StoreFile, earlier: Option<Layout>) -> Body {
    Body::new(file, (HEADER_BYTES + if earlier.is_some() { 0 } else { LOG_BYTES }) as u64)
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
