//! An entry of the index, and what other modules see of it.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use rs2p_wire::{RawValue, Value};

use crate::space::{Rank, Record, Signed, Slot, UNLIMITED, Version};

/// A stored record without its value, which may be on the disk: see [`Store::load`](super::Store::load).
#[derive(Clone, Copy, Debug)]
pub(crate) struct Held<'a>(pub(super) &'a Entry);

impl<'a> Held<'a> {
    pub(crate) fn version(self) -> Version {
        self.0.record.version
    }

    /// The number of the change that stored it.
    pub(crate) fn change(self) -> u64 {
        self.0.change
    }

    pub(crate) fn key(self) -> Option<&'a Bytes> {
        self.0.record.key.as_ref()
    }

    pub(crate) fn rank(self) -> Rank {
        self.0.record.rank()
    }

    pub(crate) fn expiry(self) -> Option<crate::space::Expiry> {
        self.0.record.expiry()
    }

    /// The record as the index has it: a large value can be a [`placeholder`].
    pub(crate) fn indexed(self) -> &'a Record {
        &self.0.record
    }

    pub(crate) fn is_tombstone(self) -> bool {
        self.0.record.is_tombstone()
    }

    /// When a tombstone was written, by the network time.
    pub(crate) fn deleted(self) -> Option<rs2p_base::Time> {
        self.0.record.expiry.filter(|_| self.is_tombstone())?.time()
    }

    /// See [`Record::replaced`].
    pub(crate) fn replaced(self) -> Option<(u64, u64)> {
        self.0.record.replaced
    }

    pub(crate) fn is_native(self) -> bool {
        self.0.record.is_native()
    }

    pub(crate) fn is_spare(self, slot: Slot) -> bool {
        self.0.record.is_spare(slot)
    }

    /// As [`Record::size`].
    pub(crate) fn size(self) -> usize {
        self.0.own_bytes() + self.0.large.as_ref().map_or(0, |large| large.length)
    }
}

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) slot: Slot,
    /// On a node with values on disk, it has a [`placeholder`] instead of a large value.
    pub(super) record: Record,
    pub(super) large: Option<Box<Large>>,
    /// The number of the change that stored it.
    pub(super) change: u64,
    /// Its number in the storage, which stays the same when the record is replaced.
    pub(super) row: u64,
}

/// Refers to one of the [`Values`](super::values::Values).
#[derive(Debug)]
pub(super) struct Large {
    pub(super) id: u64,
    pub(super) length: usize,
    /// The whole record, while [`Store::lend`](super::Store::lend) has lent it.
    pub(super) lent: OnceLock<Box<Record>>,
}

impl Large {
    pub(super) fn new(id: u64, length: usize) -> Box<Self> {
        Box::new(Self { id, length, lent: OnceLock::new() })
    }
}

impl Entry {
    /// Its size without a large value.
    pub(super) fn own_bytes(&self) -> usize {
        let value = self.record.value.as_ref().filter(|_| self.large.is_some());
        self.record.size() - value.map_or(0, RawValue::len)
    }
}

/// Stands for a value on the disk. A record has the same rank with it, and is no tombstone.
pub(super) fn placeholder(key: Option<&Bytes>, value: &RawValue) -> Option<RawValue> {
    let sequence = key.and_then(|key| Signed::sequence(key, value));
    RawValue::new(&Value::Array(sequence.map(Value::from).into_iter().collect()), &UNLIMITED).ok()
}

/// Orders entries by their slots. The first 64 bits decide almost all comparisons, so a search reads
/// a fifth of the memory that a tree of whole slots would need.
#[derive(Debug)]
pub(super) struct BySlot {
    prefix: u64,
    pub(super) entry: Arc<Entry>,
}

impl BySlot {
    pub(super) fn new(entry: Entry) -> Self {
        Self { prefix: entry.slot.point().to_words()[0], entry: Arc::new(entry) }
    }

    /// Equals the entry in a slot.
    pub(super) fn probe(slot: Slot) -> Self {
        Self::new(Entry { slot, record: Record::default(), large: None, change: 0, row: 0 })
    }
}

impl Ord for BySlot {
    fn cmp(&self, other: &Self) -> Ordering {
        self.prefix.cmp(&other.prefix).then_with(|| self.entry.slot.cmp(&other.entry.slot))
    }
}

impl PartialOrd for BySlot {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for BySlot {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for BySlot {}

/// Orders the homes that have a key and a value by that key.
#[derive(Debug)]
pub(super) struct ByKey(pub(super) Arc<Entry>);

impl ByKey {
    pub(super) fn of(entry: &Entry) -> Option<&[u8]> {
        entry.record.key.as_deref().filter(|_| entry.slot.is_home() && !entry.record.is_tombstone())
    }

    pub(super) fn key(&self) -> &[u8] {
        self.0.record.key.as_deref().unwrap_or_default()
    }
}

impl Borrow<[u8]> for ByKey {
    fn borrow(&self) -> &[u8] {
        self.key()
    }
}

impl Ord for ByKey {
    fn cmp(&self, other: &Self) -> Ordering {
        self.key().cmp(other.key())
    }
}

impl PartialOrd for ByKey {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for ByKey {
    fn eq(&self, other: &Self) -> bool {
        self.key() == other.key()
    }
}

impl Eq for ByKey {}
