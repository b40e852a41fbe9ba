//! All records of a replica: found by key in constant time, and compared with those of other nodes by hashes.

use std::collections::BTreeSet;

use foldhash::SharedSeed;
use foldhash::fast::SeedableRandomState;
use indexmap::IndexMap;
use rs2p_wire::RawValue;

use crate::key::{Key, position};
use crate::merkle::{Item, Part, Tree};
use crate::record::Record;
use crate::shares::Shares;

/// Records lie side by side, and stay where they are when the index grows.
type Records = IndexMap<Key, Record, SeedableRandomState>;

/// What is known of all keys.
#[derive(Debug)]
pub(crate) struct Table {
    records: Records,
    pub(crate) tree: Tree,
    /// Deleted keys, by the second of the deletion.
    deleted: Graves,
    /// Keys whose value has expired, by the second of the last write.
    expired: Graves,
    /// Keys with a value that will expire, by that second.
    expiring: BTreeSet<(u64, Key)>,
    live_bytes: usize,
    pub(crate) shares: Shares,
}

/// Records that have no value any more, from the oldest on.
#[derive(Debug, Default)]
pub(crate) struct Graves {
    records: BTreeSet<(u64, Key)>,
    bytes: usize,
}

impl Graves {
    pub(crate) fn len(&self) -> usize {
        self.records.len()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The second of its last write, and its key.
    pub(crate) fn oldest(&self) -> Option<&(u64, Key)> {
        self.records.first()
    }

    fn insert(&mut self, key: &Key, record: &Record) {
        if self.records.insert((record.stamp.time, key.clone())) {
            self.bytes += record.size(key);
        }
    }

    fn remove(&mut self, key: &Key, record: &Record) {
        if self.records.remove(&(record.stamp.time, key.clone())) {
            self.bytes -= record.size(key);
        }
    }
}

impl Table {
    /// The `seed` keeps peers from choosing keys that collide.
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            records: Records::with_hasher(hasher(seed)),
            tree: Tree::default(),
            deleted: Graves::default(),
            expired: Graves::default(),
            expiring: BTreeSet::new(),
            live_bytes: 0,
            shares: Shares::default(),
        }
    }

    /// As for [`new`](Self::new).
    pub(crate) fn set_seed(&mut self, seed: u64) {
        let mut records = Records::with_hasher(hasher(seed));
        records.extend(self.records.drain(..));
        self.records = records;
    }

    pub(crate) fn get(&self, key: &[u8]) -> Option<&Record> {
        self.records.get(key)
    }

    /// The value of a key, unless it is deleted or has expired.
    pub(crate) fn live(&self, key: &[u8]) -> Option<&RawValue> {
        self.records.get(key)?.live()
    }

    /// How many keys have a value.
    pub(crate) fn len(&self) -> usize {
        self.records.len() - self.dead()
    }

    /// How many deleted keys and expired values there are.
    pub(crate) fn dead(&self) -> usize {
        self.deleted.len() + self.expired.len()
    }

    pub(crate) fn deleted(&self) -> &Graves {
        &self.deleted
    }

    pub(crate) fn expired(&self) -> &Graves {
        &self.expired
    }

    /// Bytes of all keys that have a value, and of the values.
    pub(crate) fn live_bytes(&self) -> usize {
        self.live_bytes
    }

    /// All keys that have a value, in order.
    pub(crate) fn keys(&self) -> Vec<&Key> {
        let live = self.records.iter().filter(|(_, record)| record.live().is_some());
        let mut keys: Vec<&Key> = live.map(|(key, _)| key).collect();
        keys.sort_unstable();
        keys
    }

    /// The keys of all records that meet a condition, in order.
    pub(crate) fn keys_where(&self, mut meets: impl FnMut(&Record) -> bool) -> Vec<Key> {
        let records = self.records.iter().filter(|(_, record)| meets(record));
        let mut keys: Vec<Key> = records.map(|(key, _)| key.clone()).collect();
        keys.sort_unstable();
        keys
    }

    /// The first key, by position, whose record meets a condition.
    pub(crate) fn first_where(&self, meets: impl Fn(&Record) -> bool) -> Option<Key> {
        let mut last = None;
        while let Some(item) = self.tree.next(Part::ALL, last.as_ref()) {
            if self.records.get(&item.key).is_some_and(&meets) {
                return Some(item.key.clone());
            }
            last = Some((item.position, item.key.clone()));
        }
        None
    }

    pub(crate) fn insert(&mut self, key: Key, record: Record) {
        if let Some(held) = self.records.get(&key).cloned() {
            self.unlist(&key, &held);
        }
        self.list(&key, &record);
        self.tree.insert(Item {
            position: position(&key),
            key: key.clone(),
            hash: record.digest(&key),
        });
        self.records.insert(key, record);
    }

    pub(crate) fn remove(&mut self, key: &[u8]) -> Option<Record> {
        let (key, record) = self.records.swap_remove_entry(key)?;
        self.unlist(&key, &record);
        self.tree.remove(position(&key), &key);
        Some(record)
    }

    /// Adds a record to all lists and sums but the tree.
    fn list(&mut self, key: &Key, record: &Record) {
        let size = record.size(key);
        self.shares.add(record.source, size);
        if record.value.is_none() {
            self.deleted.insert(key, record);
        } else if record.is_expired {
            self.expired.insert(key, record);
        } else {
            self.live_bytes += size;
            if let Some(expiry) = record.stamp.expiry() {
                self.expiring.insert((expiry, key.clone()));
            }
        }
    }

    fn unlist(&mut self, key: &Key, record: &Record) {
        let size = record.size(key);
        self.shares.take(record.source, size);
        if record.value.is_none() {
            self.deleted.remove(key, record);
        } else if record.is_expired {
            self.expired.remove(key, record);
        } else {
            self.live_bytes -= size;
            if let Some(expiry) = record.stamp.expiry() {
                self.expiring.remove(&(expiry, key.clone()));
            }
        }
    }

    /// The value that expires next: in which second, and its key.
    pub(crate) fn next_expiry(&self) -> Option<&(u64, Key)> {
        self.expiring.first()
    }

    /// See [`Record::chosen`].
    pub(crate) fn set_chosen(&mut self, key: &[u8], chosen: u64) {
        if let Some(record) = self.records.get_mut(key) {
            record.chosen = chosen;
        }
    }

    /// Forgets the signatures of a network that has stopped signing.
    pub(crate) fn drop_signatures(&mut self) {
        self.records.values_mut().for_each(|record| record.signature = None);
    }

    /// The value of a key has expired.
    pub(crate) fn expire(&mut self, key: &[u8]) {
        let Some((key, mut record)) = self.records.swap_remove_entry(key) else { return };
        self.unlist(&key, &record);
        record.is_expired = record.value.is_some();
        self.list(&key, &record);
        self.records.insert(key, record);
    }

    /// The key as the table has it: a copy that takes no memory.
    pub(crate) fn own_key(&self, key: &[u8]) -> Key {
        let own = self.records.get_key_value(key).map(|(key, _)| key.clone());
        own.unwrap_or_else(|| key.into())
    }
}

fn hasher(seed: u64) -> SeedableRandomState {
    SeedableRandomState::with_seed(seed, SharedSeed::global_fixed())
}

#[cfg(test)]
mod tests;
