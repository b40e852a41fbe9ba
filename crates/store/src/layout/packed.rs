//! Format 2: entries lie without gaps in [buckets](super::bucket), and these in
//! [runs of pages](super::pages). An index leads from the start of a range of keys to its bucket.

use std::ops::Bound::{Excluded, Unbounded};

use redb::{
    AccessGuard, ReadOnlyTable, ReadTransaction, ReadableTable, ReadableTableMetadata as _, Table,
    TableDefinition, WriteTransaction,
};

use super::bucket::{self, Entry, MAX_BYTES, Value};
use super::pages::{self, Change, PAGE, PAGES, Pages, Run};
use super::{Snapshot, Visitor};
use crate::changes::Changes;

pub(super) struct Reader {
    index: ReadOnlyTable<Key, Run>,
    pages: ReadOnlyTable<u64, &'static [u8]>,
    named: ReadOnlyTable<Key, &'static [u8]>,
}

type Key = &'static [u8];

impl Reader {
    pub(super) fn new(transaction: &ReadTransaction) -> Result<Self, redb::Error> {
        Ok(Self {
            index: transaction.open_table(INDEX)?,
            pages: transaction.open_table(PAGES)?,
            named: transaction.open_table(NAMED)?,
        })
    }

    fn run(&self, run: Run) -> Result<Vec<u8>, redb::Error> {
        let mut bytes = Vec::with_capacity(MAX_BYTES);
        pages::read(&self.pages, run, &mut bytes)?;
        Ok(bytes)
    }

    fn load(&self, value: Value<'_>) -> Result<Vec<u8>, redb::Error> {
        let bytes = pages::load(&self.pages, value)?;
        if bytes.len() == value.length { Ok(bytes) } else { Err(bucket::malformed()) }
    }
}

impl Snapshot for Reader {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, redb::Error> {
        let Some((_, run)) = find(&self.index, key)? else { return Ok(None) };
        let bytes = self.run(run)?;
        let entry = bucket::decode(&bytes)?.into_iter().find(|entry| entry.key == key);
        entry.map(|entry| self.load(entry.value)).transpose()
    }

    fn meta(&self, name: &str) -> Result<Option<Vec<u8>>, redb::Error> {
        let value = self.named.get(name.as_bytes())?;
        value.map(|value| self.load(Value::decode(value.value())?)).transpose()
    }

    fn meta_names(&self) -> Result<Vec<String>, redb::Error> {
        let names = self.named.range(..COUNT)?;
        names.map(|named| Ok(String::from_utf8_lossy(named?.0.value()).into_owned())).collect()
    }

    fn len(&self) -> Result<u64, redb::Error> {
        count(&self.named)
    }

    fn visit(&self, prefix: &[u8], visit: &mut Visitor<'_>) -> Result<(), redb::Error> {
        let start = find(&self.index, prefix)?.map(|(start, _)| start).unwrap_or_default();
        for bucket in self.index.range(start.as_slice()..)? {
            let (start, run) = bucket?;
            if start.value() > prefix && !start.value().starts_with(prefix) {
                break;
            }
            let bytes = self.run(run.value())?;
            let mut entries = bucket::decode(&bytes)?;
            entries.retain(|entry| entry.key.starts_with(prefix));
            entries.sort_by_key(|entry| entry.key);
            for Entry { key, value } in entries {
                match value.run {
                    Some(_) => visit(key, &self.load(value)?)?,
                    None => visit(key, value.tail)?,
                }
            }
        }
        Ok(())
    }

    fn occupied(&self) -> Result<Option<u64>, redb::Error> {
        Ok(Some(self.pages.len()? * PAGE as u64))
    }
}

pub(super) fn write(transaction: &WriteTransaction, changes: &Changes) -> Result<(), redb::Error> {
    let mut named = transaction.open_table(NAMED)?;
    let before = count(&named)?;
    let (index, pages) = (transaction.open_table(INDEX)?, Pages::new(transaction)?);
    let mut editor = Editor { index, pages, count: before };
    if changes.clears() {
        editor.clear()?;
    }
    let mut entries = changes.entries().peekable();
    while let Some((first, _)) = entries.peek() {
        let next = editor.after(first)?;
        let is_in_bucket = |(key, _): &Change<'_>| next.as_ref().is_none_or(|next| **key < *next.0);
        let group = std::iter::from_fn(|| entries.next_if(is_in_bucket));
        let bucket_changes: Vec<_> = group.take(CHANGES_AT_ONCE).collect();
        editor.change_bucket(&bucket_changes)?;
    }
    for (name, value) in changes.meta() {
        let mut bytes = Vec::new();
        editor.pages.store(value)?.encode(&mut bytes);
        if let Some(old) = named.insert(name.as_bytes(), bytes.as_slice())? {
            editor.pages.free(Value::decode(old.value())?)?;
        }
    }
    if editor.count != before {
        named.insert(COUNT, editor.count.to_le_bytes().as_slice())?;
    }
    Ok(())
}

/// The start of a bucket's range, and its run.
type Place = (Vec<u8>, Run);

struct Editor<'a> {
    index: Table<'a, Key, Run>,
    pages: Pages<'a>,
    count: u64,
}

impl Editor<'_> {
    /// Makes changes that are in the order of their keys, and belong to one bucket.
    fn change_bucket(&mut self, changes: &[Change<'_>]) -> Result<(), redb::Error> {
        let Some((first, _)) = changes.first() else { return Ok(()) };
        let mut old = Vec::with_capacity(MAX_BYTES);
        let (mut start, mut run) = (Vec::new(), None);
        if let Some(place) = find(&self.index, first)? {
            self.pages.read(place.1, &mut old)?;
            (start, run) = (place.0, Some(place.1));
        }
        let mut neighbour = Vec::new();
        let before = bucket::decode(&old)?;
        let mut entries = self.pages.apply(&before, changes)?;
        self.count = (self.count + entries.len() as u64).saturating_sub(before.len() as u64);
        let size = bucket::size(&entries);
        if size < old.len() && bucket::is_small(size, entries.len()) {
            self.index.remove(start.as_slice())?;
            if let Some(run) = run.take() {
                self.pages.remove(run)?;
            }
            if entries.is_empty() {
                return Ok(());
            }
            if let Some(place) = find(&self.index, &start)?.or(self.after(&start)?) {
                self.pages.read(place.1, &mut neighbour)?;
                self.pages.remove(place.1)?;
                self.index.remove(place.0.as_slice())?;
                entries.extend(bucket::decode(&neighbour)?);
                start = start.min(place.0);
            }
        }
        for (start, entries) in bucket::split(&start, &mut entries) {
            let bytes = bucket::encode(entries);
            match run.take() {
                Some(run) => self.pages.replace(run, &old, &bytes)?,
                None => drop(self.index.insert(start, self.pages.add(&bytes)?)?),
            }
        }
        Ok(())
    }

    fn clear(&mut self) -> Result<(), redb::Error> {
        while !self.index.is_empty()? {
            let Some((_, run)) = self.index.pop_first()?.map(place) else { break };
            let mut bytes = Vec::new();
            self.pages.read(run, &mut bytes)?;
            self.pages.remove(run)?;
            for entry in bucket::decode(&bytes)? {
                self.pages.free(entry.value)?;
            }
        }
        self.count = 0;
        Ok(())
    }

    /// The first bucket whose range starts above `key`.
    fn after(&self, key: &[u8]) -> Result<Option<Place>, redb::Error> {
        Ok(self.index.range((Excluded(key), Unbounded))?.next().transpose()?.map(place))
    }
}

/// The bucket whose range has `key`. There is none if all ranges start above it.
fn find(index: &impl ReadableTable<Key, Run>, key: &[u8]) -> Result<Option<Place>, redb::Error> {
    Ok(index.range(..=key)?.next_back().transpose()?.map(place))
}

fn place((start, run): (AccessGuard<'_, Key>, AccessGuard<'_, Run>)) -> Place {
    (start.value().to_vec(), run.value())
}

fn count(named: &impl ReadableTable<Key, &'static [u8]>) -> Result<u64, redb::Error> {
    let Some(count) = named.get(COUNT)? else { return Ok(0) };
    count.value().try_into().map(u64::from_le_bytes).map_err(|_| bucket::malformed())
}

const INDEX: TableDefinition<'_, Key, Run> = TableDefinition::new("index");
/// The named values, each encoded as in a bucket, and [`COUNT`].
const NAMED: TableDefinition<'_, Key, &[u8]> = TableDefinition::new("named");
/// The key of the number of entries. It is above all names, which are UTF-8.
const COUNT: &[u8] = &[0xff];
/// Bounds the memory for one bucket.
const CHANGES_AT_ONCE: usize = 4096;
