//! The records of a node, by slot and in the order of their changes.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use crate::context::Cx;
use crate::error::Refusal;
use crate::space::{Range, Record, Signed, Slot, ceiling};

#[derive(Debug, Default)]
pub(crate) struct Store {
    /// Each with the number of its last change.
    records: BTreeMap<Slot, Box<(Record, u64)>>,
    changes: BTreeMap<u64, Slot>,
    head: u64,
    bytes: usize,
    tombstones: usize,
    highest_epoch: u64,
    /// Slots that have changed since they were last saved; `None` without a storage.
    unsaved: Option<BTreeSet<Slot>>,
}

impl Store {
    pub(crate) fn get(&self, slot: Slot) -> Option<&Record> {
        self.records.get(&slot).map(|entry| &entry.0)
    }

    pub(crate) fn len(&self) -> usize {
        self.records.len()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn tombstones(&self) -> usize {
        self.tombstones
    }

    /// The number of the last change.
    pub(crate) fn head(&self) -> u64 {
        self.head
    }

    /// The change up to which another node has to fetch a range; 0 if there is nothing to fetch.
    pub(super) fn head_of(&self, range: Range) -> u64 {
        if self.iter(range, None).next().is_some() { self.head } else { 0 }
    }

    pub(super) fn highest_epoch(&self) -> u64 {
        self.highest_epoch
    }

    /// The records of a range, clockwise: all, or those after one of its slots.
    pub(crate) fn iter(
        &self,
        range: Range,
        after: Option<Slot>,
    ) -> impl Iterator<Item = (Slot, &Record)> {
        let (first, end) = (Slot::first_at(range.from), Slot::first_at(range.to));
        let wraps = after.unwrap_or(first) >= end;
        let start = after.map_or(Bound::Included(first), Bound::Excluded);
        let before_zero = self
            .records
            .range((start, if wraps { Bound::Unbounded } else { Bound::Excluded(end) }));
        let after_zero = wraps.then(|| self.records.range(..end)).into_iter().flatten();
        before_zero.chain(after_zero).map(|(slot, entry)| (*slot, &entry.0))
    }

    /// The slots whose last change came after this one, each with the number of that change.
    pub(crate) fn changes_after(&self, change: u64) -> impl Iterator<Item = (u64, Slot)> {
        self.changes
            .range((Bound::Excluded(change), Bound::Unbounded))
            .map(|(number, slot)| (*number, *slot))
    }

    /// Whether owners should reject writes that make this store grow.
    pub(super) fn is_full(&self, cx: &Cx<'_>) -> bool {
        self.len() >= cx.config.max_records || self.bytes >= cx.config.max_bytes
    }

    pub(super) fn grows_by(&self, slot: Slot, record: &Record) -> bool {
        self.get(slot).is_none_or(|held| held.size() < record.size())
    }

    /// Stores a record unless the slot has the same or a higher one. Returns whether it did.
    pub(super) fn merge(
        &mut self,
        cx: &mut Cx<'_>,
        slot: Slot,
        record: Record,
    ) -> Result<bool, Refusal> {
        if self.get(slot).is_some_and(|held| held.rank() >= record.rank()) {
            return Ok(false);
        }
        self.check(cx, slot, &record).inspect_err(|_| cx.counts.refused += 1)?;
        self.insert(slot, record);
        Ok(true)
    }

    fn check(&self, cx: &Cx<'_>, slot: Slot, record: &Record) -> Result<(), Refusal> {
        let (config, Record { key, value, version, .. }) = (cx.config, record);
        if key.as_ref().is_some_and(|key| key.len() > config.max_key)
            || value.as_ref().is_some_and(|value| value.len() > config.max_value)
        {
            return Err(Refusal::TooLarge);
        }
        // A full node still has to replace failed replicas, and to store writes that are on their way.
        if (self.len() / 2 >= config.max_records || self.bytes / 2 >= config.max_bytes)
            && self.grows_by(slot, record)
        {
            return Err(Refusal::Full);
        }
        let is_valid = version.epoch.max(version.counter) <= ceiling(cx.now)
            && record.writers.is_within(version.counter)
            && key.as_ref().is_none_or(|key| {
                Slot::of(slot.table(), key) == slot && Signed::permits(key, value.as_ref())
            });
        if is_valid { Ok(()) } else { Err(Refusal::Invalid) }
    }

    pub(super) fn insert(&mut self, slot: Slot, record: Record) {
        self.note_change(slot);
        self.bytes += record.size();
        self.tombstones += usize::from(record.is_tombstone());
        self.highest_epoch = self.highest_epoch.max(record.version.epoch);
        self.changes.insert(self.head, slot);
        if let Some(replaced) = self.records.insert(slot, Box::new((record, self.head))) {
            self.subtract(&replaced);
        }
    }

    pub(super) fn remove(&mut self, slot: Slot) {
        if let Some(removed) = self.records.remove(&slot) {
            self.note_change(slot);
            self.subtract(&removed);
        }
    }

    /// Counts a change of something that is saved with the records.
    pub(super) fn touch(&mut self) {
        self.head += 1;
    }

    /// The slots that have changed since the last call, which is tracked from the first call on.
    pub(super) fn take_unsaved(&mut self) -> BTreeSet<Slot> {
        self.unsaved.replace(BTreeSet::new()).unwrap_or_default()
    }

    fn note_change(&mut self, slot: Slot) {
        self.touch();
        if let Some(unsaved) = &mut self.unsaved {
            unsaved.insert(slot);
        }
    }

    fn subtract(&mut self, (record, change): &(Record, u64)) {
        self.changes.remove(change);
        self.bytes -= record.size();
        self.tombstones -= usize::from(record.is_tombstone());
    }
}
