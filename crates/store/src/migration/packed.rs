//! Format 2: entries lie without gaps in [buckets](crate::layout::bucket), and these in
//! [runs of pages](crate::layout::pages). An index leads from the start of a range of keys to its bucket.

use redb::{
    AccessGuard, ReadOnlyTable, ReadTransaction, ReadableTable, ReadableTableMetadata as _,
    TableDefinition,
};

use crate::layout::bucket::{self, Entry, MAX_BYTES, Value};
use crate::layout::pages::{self, PAGE, PAGES, Run};
use crate::layout::{Snapshot, Visitor};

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

/// The start of a bucket's range, and its run.
type Place = (Vec<u8>, Run);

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
