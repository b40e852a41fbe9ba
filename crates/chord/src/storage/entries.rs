//! The packed records of a node, by slot, by key, and in the order of their changes.

use std::hint::black_box;
use std::mem;
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;

use rs2p_base::NodeId;

use super::census::Census;
use super::held::Held;
use super::index::{Index, Place};
use crate::space::Slot;

#[derive(Debug, Default)]
pub(super) struct Entries {
    /// By their ids. Those that are `free` are empty.
    packed: Vec<Box<[u8]>>,
    free: Vec<u32>,
    by_slot: Index,
    /// Only the homes that have a key and a value.
    by_key: Index,
    by_change: Index,
    /// Of the entries with a [visible key](Held::visible_key).
    census: Census,
    /// The id that was found last. One operation looks its slot up several times.
    recent: AtomicU32,
}

impl Entries {
    pub(super) fn len(&self) -> usize {
        self.packed.len() - self.free.len()
    }

    pub(super) fn get(&self, slot: Slot) -> Option<Held<'_>> {
        if let Some(recent) = self.packed.get(self.recent.load(Relaxed) as usize)
            && !recent.is_empty()
            && Held::of(recent).slot() == slot
        {
            return Some(Held::of(recent));
        }
        let (_, found) = self.find(slot);
        let id = found?;
        self.recent.store(id, Relaxed);
        Some(self.held(id))
    }

    /// Up to the last slot of the ring.
    pub(super) fn since_slot(&self, slot: Slot) -> impl Iterator<Item = Held<'_>> {
        self.prefetching(self.by_slot.from(self.find(slot).0))
    }

    pub(super) fn since_key(&self, key: &[u8]) -> impl Iterator<Item = Held<'_>> + use<'_> {
        self.prefetching(self.by_key.from(self.seek_key(key, 0)))
    }

    pub(super) fn keys_with(&self, prefix: &[u8]) -> usize {
        let highest = u32::from_be_bytes(std::array::from_fn(|at| {
            prefix.get(at).copied().unwrap_or(u8::MAX)
        }));
        let is_before =
            |id| self.held(id).key().is_some_and(|key| key < prefix || key.starts_with(prefix));
        self.by_key.between(self.seek_key(prefix, 0), self.by_key.seek(highest, is_before))
    }

    pub(super) fn since_change(&self, change: u64) -> impl Iterator<Item = Held<'_>> {
        self.prefetching(self.by_change.from(self.seek_change(change)))
    }

    /// The visible keys whose homes lie before a point, or else all.
    pub(super) fn keys_before(&self, point: Option<NodeId>) -> u64 {
        let Some(point) = point else { return self.census.total() };
        let (earlier, start) = self.census.before_arc_of(point);
        let near =
            self.since_slot(Slot::first_at(start)).take_while(|held| held.slot().point() < point);
        earlier + near.filter_map(Held::visible_key).count() as u64
    }

    /// Its change has to be the latest. Returns the entry that its slot had.
    pub(super) fn insert(&mut self, packed: Box<[u8]>) -> Option<Box<[u8]>> {
        match self.find(Held::of(&packed).slot()) {
            (_, Some(id)) => Some(self.replace(id, packed)),
            (place, None) => {
                self.add(place, packed);
                None
            }
        }
    }

    pub(super) fn remove(&mut self, slot: Slot) -> Option<Box<[u8]>> {
        let (place, found) = self.find(slot);
        let id = found?;
        if self.held(id).visible_key().is_some() {
            self.census.remove(slot.point());
        }
        self.unlist_key(id);
        self.unlist_change(id);
        self.by_slot.remove(place);
        self.free.push(id);
        Some(mem::take(&mut self.packed[id as usize]))
    }

    /// Adds the first record of a slot, at its `place` in `by_slot`.
    fn add(&mut self, place: Place, packed: Box<[u8]>) {
        let id = self.free.pop().unwrap_or_else(|| {
            self.packed.push(Box::default());
            (self.packed.len() - 1) as u32
        });
        debug_assert!(self.packed[id as usize].is_empty(), "a free id has no record");
        let new = Held::of(&packed);
        self.by_slot.insert(place, slot_hint(new.slot()), id);
        if new.visible_key().is_some() {
            self.census.add(new.slot().point());
        }
        self.list_key(id, new);
        self.list_change(id, new);
        self.packed[id as usize] = packed;
    }

    /// Replaces the record with this id, and returns the old one.
    fn replace(&mut self, id: u32, packed: Box<[u8]>) -> Box<[u8]> {
        let new = Held::of(&packed);
        match (self.held(id).visible_key(), new.visible_key()) {
            (None, Some(_)) => self.census.add(new.slot().point()),
            (Some(_), None) => self.census.remove(new.slot().point()),
            _ => {}
        }
        // Most overwrites keep their key, and so their place in `by_key`.
        if self.held(id).listed() != new.listed() {
            self.unlist_key(id);
            self.list_key(id, new);
        }
        self.unlist_change(id);
        self.list_change(id, new);
        mem::replace(&mut self.packed[id as usize], packed)
    }

    fn list_key(&mut self, id: u32, new: Held<'_>) {
        if let Some(key) = new.listed() {
            self.by_key.insert(self.seek_key(key, id), key_hint(key), id);
        }
    }

    fn unlist_key(&mut self, id: u32) {
        if let Some(key) = self.held(id).listed() {
            let place = self.seek_key(key, id);
            self.by_key.remove(place);
        }
    }

    fn list_change(&mut self, id: u32, new: Held<'_>) {
        self.by_change.insert(self.by_change.end(), change_hint(new.change()), id);
    }

    fn unlist_change(&mut self, id: u32) {
        self.by_change.remove(self.seek_change(self.held(id).change()));
    }

    /// The records with these ids. They are scattered in memory, so each one is a cache miss. A
    /// short loop over the next ones lets the processor wait for all of those at once.
    fn prefetching(
        &self,
        ids: impl Iterator<Item = u32> + Clone,
    ) -> impl Iterator<Item = Held<'_>> {
        let mut ahead = ids.clone().skip(1);
        ids.enumerate().map(move |(position, id)| {
            // Many callers want only the first record.
            if position % PREFETCHED == 1 {
                for next in ahead.by_ref().take(PREFETCHED) {
                    let packed = &self.packed[next as usize];
                    black_box((packed.first().copied(), packed.get(CACHE_LINE).copied()));
                }
            }
            self.held(id)
        })
    }

    fn held(&self, id: u32) -> Held<'_> {
        Held::of(&self.packed[id as usize])
    }

    fn find(&self, slot: Slot) -> (Place, Option<u32>) {
        let place = self.by_slot.seek(slot_hint(slot), |id| self.held(id).slot() < slot);
        (place, self.by_slot.at(place, slot_hint(slot)).filter(|id| self.held(*id).slot() == slot))
    }

    /// A storage can have one key in two slots, so the id is part of the order.
    fn seek_key(&self, key: &[u8], id: u32) -> Place {
        self.by_key.seek(key_hint(key), |other| (self.held(other).key(), other) < (Some(key), id))
    }

    fn seek_change(&self, change: u64) -> Place {
        self.by_change.seek(change_hint(change), |id| self.held(id).change() < change)
    }
}

fn slot_hint(slot: Slot) -> u32 {
    (slot.point().to_words()[0] >> 32) as u32
}

fn key_hint(key: &[u8]) -> u32 {
    u32::from_be_bytes(std::array::from_fn(|at| key.get(at).copied().unwrap_or(0)))
}

fn change_hint(change: u64) -> u32 {
    change.try_into().unwrap_or(u32::MAX)
}

const PREFETCHED: usize = 32;
const CACHE_LINE: usize = 64;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rs2p_wire::RawValue;

    use super::super::held::pack;
    use super::*;
    use crate::space::{Expiry, Record, Table, UNLIMITED};

    proptest! {
        #[test]
        fn the_counts_before_a_point_and_with_a_prefix_are_those_of_a_walk(
            steps in prop::collection::vec((any::<u8>(), 0..5u8), 0..300),
            (near, offset) in (any::<u8>(), 0..3u64),
        ) {
            let mut entries = Entries::default();
            for (change, (key, action)) in (1..).zip(steps) {
                let slot = Slot::of(if action == 4 { Table::Sha1 } else { Table::HOME }, &[key]);
                let record = Record {
                    key: Some(vec![key].into()),
                    value: (action != 1).then(|| RawValue::new(&1.into(), &UNLIMITED).unwrap()),
                    expiry: (action == 2).then_some(Expiry::LOCK),
                    ..Record::default()
                };
                if action == 0 {
                    entries.remove(slot);
                } else {
                    entries.insert(pack(slot, change, 1, &record, None));
                }
            }
            // Just before the home of a key, at it, and just after it.
            let mut words = Slot::of(Table::HOME, &[near]).point().to_words();
            words[5] = words[5] + offset - 1;
            let point = NodeId::from_words(words);
            let visible = entries.since_change(0).filter(|held| held.visible_key().is_some());
            let homes = Vec::from_iter(visible.map(|held| held.slot().point()));
            prop_assert_eq!(entries.keys_before(None), homes.len() as u64);
            for prefix in [&[][..], &[near], &[near, 0], &[near, 0, 0, 0, 0]] {
                let keys = entries.since_change(0).filter_map(Held::listed);
                let matching = keys.filter(|key| key.starts_with(prefix)).count();
                prop_assert_eq!(entries.keys_with(prefix), matching);
            }
            let before = homes.iter().filter(|home| **home < point).count();
            prop_assert_eq!(entries.keys_before(Some(point)), before as u64);
        }
    }
}
