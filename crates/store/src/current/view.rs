//! The store at one moment: the buckets, the deferred changes over them, and those of the log over both.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Included, Unbounded};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::{fmt, io};

use redb::{ReadOnlyTable, ReadTransaction, ReadableTableMetadata as _};

use super::checkpoint::State;
use super::deferred::{self, CHUNKS, Deferred, Location};
use super::tree::{INDEX, Place};
use super::{ENTRY, NAME, checksum, tagged};
use crate::layout::bucket::{Entry, Value};
use crate::layout::pages::{self, PAGE, PAGES};
use crate::layout::{Snapshot, Visitor};

/// Keys with their tags, and values with their checksums. `None` removes a key.
pub(super) type Batch = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

#[derive(Clone)]
pub(super) struct View {
    pub(super) tables: Arc<Tables>,
    pub(super) state: State,
    pub(super) deferred: Arc<Deferred>,
    pub(super) recent: Arc<Batch>,
    /// All copies of a view share it.
    pub(super) damage: Arc<Mutex<Damage>>,
}

pub(super) struct Tables {
    pub(super) index: ReadOnlyTable<&'static [u8], u64>,
    pages: ReadOnlyTable<u64, &'static [u8]>,
    pub(super) chunks: ReadOnlyTable<u64, &'static [u8]>,
}

/// The keys whose values were found damaged, and have not been written since.
#[derive(Debug, Default)]
pub(super) struct Damage {
    pub(super) keys: BTreeSet<Vec<u8>>,
    /// Whether a key was added since the last report.
    pub(super) is_new: bool,
}

/// Only one value cannot be read. The rest of the store works.
#[derive(Debug, thiserror::Error)]
#[error("a value has changed on the disk")]
pub(crate) struct DamagedValue;

/// Where the value of a key is.
#[derive(Clone, Copy)]
enum Source<'a> {
    Bucket(Value<'a>),
    Chunk(Location),
    Log(Option<&'a [u8]>),
}

impl Tables {
    pub(super) fn new(transaction: &ReadTransaction) -> Result<Arc<Self>, redb::Error> {
        Ok(Arc::new(Self {
            index: transaction.open_table(INDEX)?,
            pages: transaction.open_table(PAGES)?,
            chunks: transaction.open_table(CHUNKS)?,
        }))
    }

    /// The bytes of the file that the buckets and their values take.
    pub(super) fn size(&self) -> Result<u64, redb::Error> {
        Ok(self.pages.len()? * PAGE as u64)
    }
}

impl View {
    pub(super) fn damage(&self) -> MutexGuard<'_, Damage> {
        self.damage.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Visits the keys with a prefix in order, and their values as they are stored.
    pub(super) fn scan(&self, prefix: &[u8], visit: &mut Visitor<'_>) -> Result<(), redb::Error> {
        let mut next = Some(prefix.to_vec());
        while let Some(from) = next.filter(|from| from.starts_with(prefix)) {
            let place = Place::of(&self.tables.index, &from)?;
            let bytes = place.read(&self.tables.pages)?;
            for (key, source) in self.merge(&place, &place.decode(&bytes)?) {
                if key.starts_with(prefix)
                    && let Some(stored) = self.load(source)?
                {
                    visit(key, &stored)?;
                }
            }
            next = place.end;
        }
        Ok(())
    }

    /// As [`scan`](Self::scan), with verified values. It finds all damaged ones before it fails.
    pub(super) fn visit_tagged(
        &self,
        prefix: &[u8],
        visit: &mut Visitor<'_>,
    ) -> Result<(), redb::Error> {
        let mut failure = None;
        self.scan(prefix, &mut |key, stored| {
            match self.verify(key, stored) {
                Ok(value) if failure.is_none() => visit(&key[1..], value)?,
                Ok(_) => {}
                Err(error) => failure = Some(error),
            }
            Ok(())
        })?;
        failure.map_or(Ok(()), Err)
    }

    fn get_tagged(&self, key: &[u8]) -> Result<Option<Vec<u8>>, redb::Error> {
        let recent = self.recent.get(key).map(|value| Source::Log(value.as_deref()));
        let bytes;
        let source = match recent.or_else(|| self.deferred.get(key).map(Source::Chunk)) {
            Some(source) => source,
            None => {
                let place = Place::of(&self.tables.index, key)?;
                bytes = place.read(&self.tables.pages)?;
                let entry = place.decode(&bytes)?.into_iter().find(|entry| entry.key == key);
                let Some(entry) = entry else { return Ok(None) };
                Source::Bucket(entry.value)
            }
        };
        let Some(mut stored) = self.load(source)?.map(Cow::into_owned) else { return Ok(None) };
        stored.truncate(self.verify(key, &stored)?.len());
        Ok(Some(stored))
    }

    /// The keys of a bucket's range that have a value.
    fn merge<'a>(&'a self, place: &Place, entries: &[Entry<'a>]) -> BTreeMap<&'a [u8], Source<'a>> {
        let mut all: BTreeMap<_, _> =
            entries.iter().map(|entry| (entry.key, Source::Bucket(entry.value))).collect();
        all.extend(self.deferred.range(place.from(&[])).map(|(key, it)| (key, Source::Chunk(it))));
        let recent = self.recent.range::<[u8], _>(place.from(&[]));
        all.extend(recent.map(|(key, value)| (&key[..], Source::Log(value.as_deref()))));
        all.retain(|_, source| !matches!(source, Source::Chunk(None) | Source::Log(None)));
        all
    }

    fn load<'a>(&self, source: Source<'a>) -> Result<Option<Cow<'a, [u8]>>, redb::Error> {
        Ok(match source {
            Source::Bucket(Value { run: None, tail, .. }) => Some(tail.into()),
            Source::Bucket(value) => Some(pages::load(&self.tables.pages, value)?.into()),
            Source::Chunk(location) => {
                deferred::load(&self.tables.chunks, location)?.map(Cow::from)
            }
            Source::Log(value) => value.map(Cow::from),
        })
    }

    fn verify<'a>(&self, key: &[u8], stored: &'a [u8]) -> Result<&'a [u8], redb::Error> {
        match stored.split_last_chunk() {
            Some((value, sum)) if u32::from_le_bytes(*sum) == checksum(&[key, value]) => Ok(value),
            _ => {
                let mut damage = self.damage();
                if damage.keys.len() < MAX_DAMAGED && damage.keys.insert(key.to_vec()) {
                    damage.is_new = true;
                }
                Err(io::Error::new(io::ErrorKind::InvalidData, DamagedValue).into())
            }
        }
    }
}

impl Snapshot for View {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, redb::Error> {
        self.get_tagged(&tagged(ENTRY, key))
    }

    fn meta(&self, name: &str) -> Result<Option<Vec<u8>>, redb::Error> {
        self.get_tagged(&tagged(NAME, name.as_bytes()))
    }

    fn meta_names(&self) -> Result<Vec<String>, redb::Error> {
        let mut names = Vec::new();
        self.scan(&[NAME], &mut |name, _| {
            names.push(String::from_utf8_lossy(&name[1..]).into_owned());
            Ok(())
        })?;
        Ok(names)
    }

    /// Reads the buckets that have changes over them.
    fn len(&self) -> Result<u64, redb::Error> {
        let (mut count, mut next) = (self.state.counts.entries, Some(Vec::new()));
        while let Some(from) = next {
            let rest = (Included(&from[..]), Unbounded);
            let recent = self.recent.range::<[u8], _>(rest).next().map(|(key, _)| &key[..]);
            let deferred = self.deferred.range(rest).next().map(|(key, _)| key);
            let Some(key) = recent.into_iter().chain(deferred).min() else { break };
            let place = Place::of(&self.tables.index, key)?;
            let bytes = place.read(&self.tables.pages)?;
            let entries = place.decode(&bytes)?;
            count = count + self.merge(&place, &entries).len() as u64 - entries.len() as u64;
            next = place.end;
        }
        Ok(count - self.meta_names()?.len() as u64)
    }

    fn visit(&self, prefix: &[u8], visit: &mut Visitor<'_>) -> Result<(), redb::Error> {
        self.visit_tagged(&tagged(ENTRY, prefix), visit)
    }

    fn occupied(&self) -> Result<Option<u64>, redb::Error> {
        Ok(Some(self.tables.size()? + self.state.chunk_bytes()))
    }
}

impl fmt::Debug for View {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("View").finish_non_exhaustive()
    }
}

const MAX_DAMAGED: usize = 4_096;
