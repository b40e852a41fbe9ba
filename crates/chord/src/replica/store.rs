//! The records of a node, by slot and in the order of their changes.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use crate::context::Cx;
use crate::error::Refusal;
use crate::limits;
use crate::space::{Range, Record, Signed, Slot, ceiling};

#[derive(Debug, Default)]
pub(crate) struct Store {
    records: BTreeSet<BySlot>,
    changes: BTreeMap<u64, Arc<Entry>>,
    head: u64,
    bytes: usize,
    tombstones: usize,
    highest_epoch: u64,
    /// Slots that have changed since they were last saved; `None` without a storage.
    unsaved: Option<BTreeSet<Slot>>,
}

#[derive(Debug)]
struct Entry {
    slot: Slot,
    record: Record,
    /// The number of the change that stored it.
    change: u64,
}

/// Orders entries by their slots. The first 64 bits decide almost all comparisons, so a search reads
/// a fifth of the memory that a tree of whole slots would need.
#[derive(Debug)]
struct BySlot {
    prefix: u64,
    entry: Arc<Entry>,
}

impl BySlot {
    fn new(entry: Entry) -> Self {
        Self { prefix: entry.slot.point().to_words()[0], entry: Arc::new(entry) }
    }

    /// Equals the entry in a slot.
    fn probe(slot: Slot) -> Self {
        Self::new(Entry { slot, record: Record::default(), change: 0 })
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

impl Store {
    pub(crate) fn get(&self, slot: Slot) -> Option<&Record> {
        self.records.get(&BySlot::probe(slot)).map(|it| &it.entry.record)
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

    /// The next claim has to be above this epoch.
    pub(super) fn note_epoch(&mut self, epoch: u64) {
        self.highest_epoch = self.highest_epoch.max(epoch);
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
        let stop = if wraps { Bound::Unbounded } else { Bound::Excluded(end) };
        let before_zero = self.records.range((start.map(BySlot::probe), stop.map(BySlot::probe)));
        let after_zero =
            wraps.then(|| self.records.range(..BySlot::probe(end))).into_iter().flatten();
        before_zero.chain(after_zero).map(|it| (it.entry.slot, &it.entry.record))
    }

    /// The slots whose last change came after this one, each with the number of that change.
    pub(crate) fn changes_after(&self, change: u64) -> impl Iterator<Item = (u64, Slot)> {
        self.changes
            .range((Bound::Excluded(change), Bound::Unbounded))
            .map(|(number, entry)| (*number, entry.slot))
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
        self.check(cx, slot, &record).inspect_err(|refusal| match refusal {
            Refusal::TooLarge => cx.refuse(&limits::SIZE, None),
            Refusal::Full => cx.refuse(&limits::FULL, None),
            _ => cx.counts.refused += 1,
        })?;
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
        self.note_epoch(record.version.epoch);
        let new = BySlot::new(Entry { slot, record, change: self.head });
        self.changes.insert(self.head, new.entry.clone());
        if let Some(replaced) = self.records.replace(new) {
            self.subtract(&replaced.entry);
        }
    }

    pub(super) fn remove(&mut self, slot: Slot) {
        if let Some(removed) = self.records.take(&BySlot::probe(slot)) {
            self.note_change(slot);
            self.subtract(&removed.entry);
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

    fn subtract(&mut self, Entry { record, change, .. }: &Entry) {
        self.changes.remove(change);
        self.bytes -= record.size();
        self.tombstones -= usize::from(record.is_tombstone());
    }
}
