//! The layout of entries in the database's tables, for each file format.

mod bucket;
mod packed;
mod pages;
mod plain;

use redb::{ReadTransaction, WriteTransaction};

use crate::changes::Changes;

/// Receives a key and its value.
pub(crate) type Visitor<'a> = dyn FnMut(&[u8], &[u8]) -> Result<(), redb::Error> + 'a;

/// The tables of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Layout {
    /// Format 1. It stays in use only while there is no room to migrate the file.
    Plain,
    /// Format 2.
    Packed,
}

impl Layout {
    /// The store as the transaction sees it.
    pub(crate) fn read(
        self,
        transaction: &ReadTransaction,
    ) -> Result<Box<dyn Snapshot>, redb::Error> {
        Ok(match self {
            Self::Plain => Box::new(plain::Reader::new(transaction)?),
            Self::Packed => Box::new(packed::Reader::new(transaction)?),
        })
    }

    /// Makes the changes, and creates tables that are missing.
    pub(crate) fn write(
        self,
        transaction: &WriteTransaction,
        changes: &Changes,
    ) -> Result<(), redb::Error> {
        match self {
            Self::Plain => plain::write(transaction, changes),
            Self::Packed => packed::write(transaction, changes),
        }
    }
}

/// A store at one moment.
pub(crate) trait Snapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, redb::Error>;

    fn meta(&self, name: &str) -> Result<Option<Vec<u8>>, redb::Error>;

    fn meta_names(&self) -> Result<Vec<String>, redb::Error>;

    fn len(&self) -> Result<u64, redb::Error>;

    /// Visits the entries whose keys begin with `prefix`, in order, and ends at the first error.
    fn visit(&self, prefix: &[u8], visit: &mut Visitor<'_>) -> Result<(), redb::Error>;

    /// How many bytes of the file the entries occupy, without the index, if that is known.
    fn occupied(&self) -> Result<Option<u64>, redb::Error>;
}

/// Writes all of `original` into the transaction, in the current format and with bounded memory.
pub(crate) fn copy(
    original: &dyn Snapshot,
    transaction: &WriteTransaction,
) -> Result<(), redb::Error> {
    let mut changes = Changes::new();
    original.visit(&[], &mut |key, value| {
        if changes.put(key, value).bytes() >= COPIED_AT_ONCE {
            packed::write(transaction, &std::mem::take(&mut changes))?;
        }
        Ok(())
    })?;
    for name in original.meta_names()? {
        let value = original.meta(&name)?.unwrap_or_default();
        if changes.set_meta(name, value).bytes() >= COPIED_AT_ONCE {
            packed::write(transaction, &std::mem::take(&mut changes))?;
        }
    }
    packed::write(transaction, &changes)
}

const COPIED_AT_ONCE: usize = 1 << 20;

#[cfg(test)]
mod tests;
