//! Format 1: each entry of the store is an entry of the database.

use redb::{
    ReadOnlyTable, ReadTransaction, ReadableTable as _, ReadableTableMetadata as _,
    TableDefinition, WriteTransaction,
};

use super::{Snapshot, Visitor};
use crate::changes::Changes;

pub(super) struct Reader {
    entries: ReadOnlyTable<&'static [u8], &'static [u8]>,
    meta: ReadOnlyTable<&'static str, &'static [u8]>,
}

impl Reader {
    pub(super) fn new(transaction: &ReadTransaction) -> Result<Self, redb::Error> {
        Ok(Self { entries: transaction.open_table(ENTRIES)?, meta: transaction.open_table(META)? })
    }
}

impl Snapshot for Reader {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, redb::Error> {
        Ok(self.entries.get(key)?.map(|value| value.value().to_vec()))
    }

    fn meta(&self, name: &str) -> Result<Option<Vec<u8>>, redb::Error> {
        Ok(self.meta.get(name)?.map(|value| value.value().to_vec()))
    }

    fn meta_names(&self) -> Result<Vec<String>, redb::Error> {
        self.meta.iter()?.map(|named| Ok(named?.0.value().to_owned())).collect()
    }

    fn len(&self) -> Result<u64, redb::Error> {
        Ok(self.entries.len()?)
    }

    fn visit(&self, prefix: &[u8], visit: &mut Visitor<'_>) -> Result<(), redb::Error> {
        for entry in self.entries.range(prefix..)? {
            let (key, value) = entry?;
            if !key.value().starts_with(prefix) {
                break;
            }
            visit(key.value(), value.value())?;
        }
        Ok(())
    }

    fn occupied(&self) -> Result<Option<u64>, redb::Error> {
        Ok(None)
    }
}

pub(super) fn write(transaction: &WriteTransaction, changes: &Changes) -> Result<(), redb::Error> {
    if changes.clears() {
        transaction.delete_table(ENTRIES)?;
    }
    let mut entries = transaction.open_table(ENTRIES)?;
    let mut meta = transaction.open_table(META)?;
    for (key, value) in changes.entries() {
        match value {
            Some(value) => drop(entries.insert(key, value)?),
            None => drop(entries.remove(key)?),
        }
    }
    for (name, value) in changes.meta() {
        meta.insert(name, value)?;
    }
    Ok(())
}

const ENTRIES: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("entries");
const META: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("meta");
