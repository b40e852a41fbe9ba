//! Format 1: each entry of the store is an entry of the database.

use redb::{
    ReadOnlyTable, ReadTransaction, ReadableTable as _, ReadableTableMetadata as _, TableDefinition,
};

use crate::layout::{Snapshot, Visitor};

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

const ENTRIES: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("entries");
const META: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("meta");
