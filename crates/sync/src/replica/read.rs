//! What a replica holds.

use bytes::Bytes;
use rs2p_wire::{RawValue, Value};

use crate::event::{Entry, Meta};
use crate::key::{Key, is_reserved, to_bytes};
use crate::placeholder;
use crate::replica::Replica;
use crate::table::Table;

impl Replica {
    /// The value of a key. Text and bytes are the same key.
    #[must_use]
    pub fn get(&self, key: impl AsRef<[u8]>) -> Option<Value> {
        self.get_raw(key).map(RawValue::to_value)
    }

    /// The value of a key as it is stored: in MessagePack, with maps in the order of their keys.
    #[must_use]
    pub fn get_raw(&self, key: impl AsRef<[u8]>) -> Option<&RawValue> {
        self.view(false).get(key.as_ref())
    }

    /// The value of a key, with who wrote it and when. The owner of a locked key is the holder of the lock.
    #[must_use]
    pub fn entry(&self, key: impl AsRef<[u8]>) -> Option<Entry> {
        let (value, meta) = self.raw_entry(key.as_ref())?;
        Some(Entry { value: value.to_value(), meta })
    }

    /// As [`entry`](Self::entry), without decoding the value.
    pub(crate) fn raw_entry(&self, key: &[u8]) -> Option<(RawValue, Meta)> {
        if is_reserved(key) {
            return None;
        }
        let record = self.store.table.get(key)?;
        Some((placeholder::shown(record.live()?).clone(), self.store.meta(&record)))
    }

    /// Whether there is such a key.
    #[must_use]
    pub fn contains(&self, key: impl AsRef<[u8]>) -> bool {
        self.get_raw(key).is_some()
    }

    /// How many keys there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.view(false).len()
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// All keys, in the order of their bytes.
    #[must_use]
    pub fn keys(&self) -> Vec<Bytes> {
        self.keys_from(&[], None, usize::MAX)
    }

    /// Up to `limit` keys that begin with `prefix`, in the order of their bytes. With `after`, only those that
    /// follow this key: pass the last key of one call to the next. The cost depends on the number of results, not
    /// on the size of the dictionary.
    #[must_use]
    pub fn keys_from(&self, prefix: &[u8], after: Option<&[u8]>, limit: usize) -> Vec<Bytes> {
        self.view(false).keys(prefix, after, limit)
    }

    /// All keys and their [stored values](Self::get_raw), in the order of the keys. It copies and decodes nothing.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], &RawValue)> {
        self.view(false).range(&[], None).map(|(key, value)| (&key[..], value))
    }

    /// All values, in the order of their keys.
    #[must_use]
    pub fn values(&self) -> Vec<Value> {
        self.view(false).values()
    }

    /// All keys and values, in the order of the keys.
    #[must_use]
    pub fn items(&self) -> Vec<(Bytes, Value)> {
        self.view(false).items()
    }

    /// The value of a key, unless the key exists only for its lock.
    #[cfg(feature = "plain")]
    pub(crate) fn value(&self, key: &[u8]) -> Option<Value> {
        self.view(true).get(key).map(RawValue::to_value)
    }

    pub(crate) fn view(&self, hides_locks: bool) -> View<'_> {
        View { table: &self.store.table, hides_locks }
    }
}

/// The keys and values that a reader sees.
#[derive(Clone, Copy)]
pub(crate) struct View<'a> {
    table: &'a Table,
    hides_locks: bool,
}

impl<'a> View<'a> {
    pub(crate) fn get(self, key: &[u8]) -> Option<&'a RawValue> {
        self.show(self.table.live(key)?)
    }

    pub(crate) fn len(self) -> usize {
        self.table.len() - if self.hides_locks { self.table.placeholders() } else { 0 }
    }

    pub(crate) fn keys(self, prefix: &[u8], after: Option<&[u8]>, limit: usize) -> Vec<Bytes> {
        self.range(prefix, after).take(limit).map(|(key, _)| to_bytes(key)).collect()
    }

    pub(crate) fn values(self) -> Vec<Value> {
        self.range(&[], None).map(|(_, value)| value.to_value()).collect()
    }

    pub(crate) fn items(self) -> Vec<(Bytes, Value)> {
        self.range(&[], None).map(|(key, value)| (to_bytes(key), value.to_value())).collect()
    }

    fn range(
        self,
        prefix: &'a [u8],
        after: Option<&'a [u8]>,
    ) -> impl Iterator<Item = (&'a Key, &'a RawValue)> {
        self.table
            .range(prefix, after)
            .filter_map(move |(key, record)| Some((key, self.show(record)?)))
    }

    fn show(self, value: &RawValue) -> Option<&RawValue> {
        (!(self.hides_locks && placeholder::is(value))).then(|| placeholder::shown(value))
    }
}
