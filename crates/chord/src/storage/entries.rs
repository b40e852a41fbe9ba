//! The packed records of a node, by slot, by key, and in the order of their changes.

use std::mem;
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;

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
    /// The id that was found last. One operation looks its slot up several times.
    recent: AtomicU32,
}

impl Entries {
    pub(super) fn len(&self) -> usize {
        self.packed.len() - self.free.len()
    }

    pub(super) fn get(&self, slot: Slot) -> Option<Held<'_>> {
        let recent =
            self.packed.get(self.recent.load(Relaxed) as usize).filter(|it| !it.is_empty());
        recent.map(|it| Held::of(it)).filter(|it| it.slot() == slot).or_else(|| {
            let id = self.find(slot).1?;
            self.recent.store(id, Relaxed);
            Some(self.held(id))
        })
    }

    /// Up to the last slot of the ring.
    pub(super) fn since_slot(&self, slot: Slot) -> impl Iterator<Item = Held<'_>> {
        self.by_slot.from(self.find(slot).0).map(|id| self.held(id))
    }

    pub(super) fn since_key(&self, key: &[u8]) -> impl Iterator<Item = Held<'_>> + use<'_> {
        self.by_key.from(self.seek_key(key, 0)).map(|id| self.held(id))
    }

    pub(super) fn since_change(&self, change: u64) -> impl Iterator<Item = Held<'_>> {
        self.by_change.from(self.seek_change(change)).map(|id| self.held(id))
    }

    /// Its change has to be the latest. Returns the entry that its slot had.
    pub(super) fn insert(&mut self, packed: Box<[u8]>) -> Option<Box<[u8]>> {
        let new = Held::of(&packed);
        let (place, found) = self.find(new.slot());
        let is_listed = found.is_some_and(|id| self.held(id).listed() == new.listed());
        found.into_iter().for_each(|id| self.unlist(id, !is_listed));
        let id = found.or_else(|| self.free.pop()).unwrap_or_else(|| {
            self.packed.push(Box::default());
            (self.packed.len() - 1) as u32
        });
        if found.is_none() {
            self.by_slot.insert(place, slot_hint(new.slot()), id);
        }
        if let Some(key) = new.listed().filter(|_| !is_listed) {
            self.by_key.insert(self.seek_key(key, id), key_hint(key), id);
        }
        self.by_change.insert(self.by_change.end(), change_hint(new.change()), id);
        let replaced = mem::replace(&mut self.packed[id as usize], packed);
        found.map(|_| replaced)
    }

    pub(super) fn remove(&mut self, slot: Slot) -> Option<Box<[u8]>> {
        let (place, id) = self.find(slot);
        self.unlist(id?, true);
        self.by_slot.remove(place);
        self.free.extend(id);
        Some(mem::take(&mut self.packed[id? as usize]))
    }

    fn unlist(&mut self, id: u32, with_key: bool) {
        let held = self.held(id);
        let key = held.listed().filter(|_| with_key).map(|key| self.seek_key(key, id));
        self.by_change.remove(self.seek_change(held.change()));
        key.into_iter().for_each(|place| self.by_key.remove(place));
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
