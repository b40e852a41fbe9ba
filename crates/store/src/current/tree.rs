//! The [buckets](crate::layout::bucket), whose ranges cover all keys without a gap.
//!
//! A bucket ends with a checksum of its range and of its entries without their values. So no damage to the database,
//! which verifies pages only when it is opened, makes a key look absent. Values have checksums of their own.

use std::ops::Bound::{self, Excluded, Included, Unbounded};

use redb::{ReadableTable, Table, TableDefinition, WriteTransaction};

use crate::layout::bucket::{self, CHECKSUM, Entry, MAX_BYTES, put_number};
use crate::layout::pages::{self, Change, Pages, Run};

/// Where a bucket is, and which keys it has.
#[derive(Debug)]
pub(super) struct Place {
    pub(super) start: Vec<u8>,
    pub(super) end: Option<Vec<u8>>,
    pub(super) run: Run,
    /// Whether it has values with pages of their own.
    pub(super) is_heavy: bool,
}

impl Place {
    pub(super) fn of(
        index: &impl ReadableTable<&'static [u8], u64>,
        key: &[u8],
    ) -> Result<Self, redb::Error> {
        let (start, number) = index.range(..=key)?.next_back().ok_or_else(damaged)??;
        let (start, number) = (start.value().to_vec(), number.value());
        let end = index.range((Excluded(key), Unbounded))?.next().transpose()?;
        let end = end.map(|(end, _)| end.value().to_vec());
        if start.as_slice() > key || end.as_deref().is_some_and(|end| end <= key) {
            return Err(damaged());
        }
        Ok(Self::new(start, end, number))
    }

    /// `number` is its value in the [`INDEX`].
    pub(super) const fn new(start: Vec<u8>, end: Option<Vec<u8>>, number: u64) -> Self {
        Self { start, end, run: number >> 1, is_heavy: number & 1 == 1 }
    }

    /// Its keys from this one on.
    pub(super) fn from<'a>(&'a self, key: &'a [u8]) -> (Bound<&'a [u8]>, Bound<&'a [u8]>) {
        (Included(key.max(&self.start)), self.end.as_deref().map_or(Unbounded, Excluded))
    }

    pub(super) fn read(
        &self,
        pages: &impl ReadableTable<u64, &'static [u8]>,
    ) -> Result<Vec<u8>, redb::Error> {
        let mut bytes = Vec::with_capacity(MAX_BYTES);
        pages::read(pages, self.run, &mut bytes)?;
        Ok(bytes)
    }

    pub(super) fn decode<'a>(&self, bytes: &'a [u8]) -> Result<Vec<Entry<'a>>, redb::Error> {
        let (bytes, sum) = bytes.split_last_chunk().ok_or_else(damaged)?;
        let entries = bucket::decode(bytes)?;
        let is_whole = *sum == checksum(&self.start, self.end.as_deref(), &entries);
        if is_whole { Ok(entries) } else { Err(damaged()) }
    }
}

/// The buckets in a write transaction.
pub(super) struct Editor<'a> {
    index: Table<'a, &'static [u8], u64>,
    pages: Pages<'a>,
    pub(super) counts: Counts,
}

/// The entries of all buckets, and those of them with pages of their own.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Counts {
    pub(super) entries: u64,
    pub(super) heavy: u64,
}

impl<'a> Editor<'a> {
    /// Without `counts`, it begins without entries.
    pub(super) fn new(
        transaction: &'a WriteTransaction,
        counts: Option<Counts>,
    ) -> Result<Self, redb::Error> {
        if counts.is_none() {
            transaction.delete_table(INDEX)?;
            transaction.delete_table(pages::PAGES)?;
        }
        let (index, pages) = (transaction.open_table(INDEX)?, Pages::new(transaction)?);
        let mut editor = Self { index, pages, counts: counts.unwrap_or_default() };
        if counts.is_none() {
            editor.write(&[], None, &mut [], None)?;
        }
        Ok(editor)
    }

    pub(super) fn find(&self, key: &[u8]) -> Result<Place, redb::Error> {
        Place::of(&self.index, key)
    }

    /// Makes changes that are in the order of their keys. Returns how many bytes it has read.
    pub(super) fn change(
        &mut self,
        place: &Place,
        changes: &[Change<'_>],
    ) -> Result<usize, redb::Error> {
        let old = place.read(self.pages.table())?;
        let before = place.decode(&old)?;
        let mut entries = self.pages.apply(&before, changes)?;
        let heavy =
            |entries: &[Entry<'_>]| entries.iter().filter(|it| it.value.run.is_some()).count();
        self.counts.entries = self.counts.entries + entries.len() as u64 - before.len() as u64;
        self.counts.heavy = self.counts.heavy + heavy(&entries) as u64 - heavy(&before) as u64;

        let size = bucket::size(&entries) + CHECKSUM;
        let is_small = size < old.len() && bucket::is_small(size, entries.len());
        let previous = self.index.range(..place.start.as_slice())?.next_back().transpose()?;
        let neighbour = previous.map(|(start, _)| start.value().to_vec()).or(place.end.clone());
        let Some(neighbour) = neighbour.filter(|_| is_small) else {
            self.write(&place.start, place.end.as_deref(), &mut entries, Some((place.run, &old)))?;
            return Ok(old.len());
        };
        let other = self.find(&neighbour)?;
        let bytes = other.read(self.pages.table())?;
        let mut joined = other.decode(&bytes)?;
        joined.append(&mut entries);
        let (first, second) =
            if other.start < place.start { (&other, place) } else { (place, &other) };
        self.index.remove(second.start.as_slice())?;
        self.pages.remove(place.run)?;
        self.write(&first.start, second.end.as_deref(), &mut joined, Some((other.run, &bytes)))?;
        Ok(old.len() + bytes.len())
    }

    /// Writes the entries of a range, as one bucket or several. The first replaces the `old` run.
    fn write<'b>(
        &mut self,
        start: &'b [u8],
        end: Option<&[u8]>,
        entries: &mut [Entry<'b>],
        mut old: Option<(Run, &[u8])>,
    ) -> Result<(), redb::Error> {
        let mut buckets = bucket::split(start, entries);
        buckets.extend(buckets.is_empty().then_some((start, &[][..])));
        for (at, (start, entries)) in buckets.iter().enumerate() {
            let mut bytes = bucket::encode(entries);
            bytes.extend(checksum(start, buckets.get(at + 1).map(|next| next.0).or(end), entries));
            let run = match old.take() {
                Some((run, old)) => self.pages.replace(run, old, &bytes).map(|()| run)?,
                None => self.pages.add(&bytes)?,
            };
            let number = run << 1 | u64::from(entries.iter().any(|it| it.value.run.is_some()));
            if self.index.get(*start)?.is_none_or(|it| it.value() != number) {
                self.index.insert(*start, number)?;
            }
        }
        Ok(())
    }
}

fn checksum(start: &[u8], end: Option<&[u8]>, entries: &[Entry<'_>]) -> [u8; CHECKSUM] {
    let mut outline = Vec::with_capacity(32 * entries.len());
    for Entry { key, value } in entries {
        for number in [key.len() as u64, value.length as u64, value.run.unwrap_or(0)] {
            put_number(&mut outline, number);
        }
        outline.extend_from_slice(key);
    }
    super::checksum(&[start, end.unwrap_or_default(), &outline]).to_le_bytes()
}

fn damaged() -> redb::Error {
    redb::Error::Corrupted("the keys of some entries have changed".to_owned())
}

/// From the start of a bucket's range to its run, followed by one bit for [`Place::is_heavy`].
pub(super) const INDEX: TableDefinition<'_, &[u8], u64> = TableDefinition::new("index");
