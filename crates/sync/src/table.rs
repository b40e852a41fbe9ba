//! All records of a replica: found by key in constant time, listed in order, and compared with those of other nodes
//! by hashes. The indexes hold only the ids of [slots](crate::slots).

mod graves;

use std::cmp::Ordering;
use std::collections::VecDeque;
use std::hash::BuildHasher as _;
use std::ops::Range;

use foldhash::fast::SeedableRandomState;
use hashbrown::HashTable;
use rs2p_wire::RawValue;

pub(crate) use self::graves::Graves;
use self::graves::Removals;
use crate::horizon::Horizon;
use crate::key::{Key, is_reserved, overlay_key, position};
use crate::merkle::Tree;
use crate::order::Order;
use crate::record::entry::Entry;
use crate::record::{Joined, Proof, Record};
use crate::slots::{Id, Slots, hasher};
use crate::version::Version;

/// What is known of all keys.
#[derive(Debug)]
pub(crate) struct Table {
    pub(crate) tree: Tree,
    index: HashTable<Id>,
    hasher: SeedableRandomState,
    /// Records of users' keys with a value, by key.
    live: Order,
    /// The entries of all maps, with and without a value, by key.
    entries: Order,
    /// The entries that have expired, by key.
    expired_entries: Order,
    live_bytes: usize,
    deleted: Graves,
    removed: Removals,
    expired: Graves,
    /// Records with a value that will expire, by that second.
    expiring: Order,
    /// Records that the [journal](crate::journal) has deferred, by key.
    deferred: Order,
    /// Records whose event is still to be emitted. Those of a first fetch form a single range.
    unreported: VecDeque<Range<Id>>,
}

impl Table {
    /// The `seed` keeps peers from choosing keys that collide.
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            tree: Tree::default(),
            index: HashTable::new(),
            hasher: hasher(seed),
            live: Order::default(),
            entries: Order::default(),
            expired_entries: Order::default(),
            live_bytes: 0,
            deleted: Graves::default(),
            removed: Removals::default(),
            expired: Graves::default(),
            expiring: Order::default(),
            deferred: Order::default(),
            unreported: VecDeque::new(),
        }
    }

    /// As for [`new`](Self::new).
    pub(crate) fn set_seed(&mut self, seed: u64) {
        self.hasher = hasher(seed);
        self.tree.slots.set_seed(seed);
        self.index.clear();
        let hash = |id: &Id| self.hasher.hash_one(&self.tree.slots.key(*id)[..]);
        for id in self.tree.slots.ids() {
            self.index.insert_unique(hash(&id), id, hash);
        }
    }

    /// Unpacks the record of a key. Its value is shared, not copied.
    pub(crate) fn get(&self, key: &[u8]) -> Option<Record> {
        Some(self.tree.slots.record(self.find(key)?))
    }

    /// The value of a user's key, unless it is deleted or has expired.
    pub(crate) fn live(&self, key: &[u8]) -> Option<&RawValue> {
        if is_reserved(key) {
            return None;
        }
        self.tree.slots.value(self.find(key)?)
    }

    /// The records of the entries of a map.
    pub(crate) fn entries_of(&self, key: &[u8]) -> impl Iterator<Item = Entry> + use<'_> {
        self.of_map(&self.entries, key)
    }

    /// As [`entries_of`](Self::entries_of), with only those that have expired.
    pub(crate) fn expired_entries_of(&self, key: &[u8]) -> impl Iterator<Item = Entry> + use<'_> {
        self.of_map(&self.expired_entries, key)
    }

    fn of_map<'a>(
        &'a self,
        entries: &'a Order,
        key: &[u8],
    ) -> impl Iterator<Item = Entry> + use<'a> {
        let (slots, prefix) = (&self.tree.slots, overlay_key(key));
        let first = prefix.clone();
        let ids = entries.starting_at(move |id| slots.key(id)[..].cmp(&first));
        ids.take_while(move |id| slots.key(*id).starts_with(&prefix))
            .map(|id| (slots.key(id).clone(), slots.record(id)))
    }

    /// Whether a node with this horizon may have forgotten a deletion of the value in a record.
    pub(crate) fn is_covered(&self, key: &[u8], record: &Record, horizon: &Horizon) -> bool {
        if record.live().is_none() || horizon.time() == 0 {
            return false;
        }
        if horizon.covers(record.origin()) {
            return true;
        }
        if record.overlay.is_none() || record.base().is_some_and(|base| base.live().is_some()) {
            return false;
        }
        // A map of nothing but deltas is as old as its entries, whenever its lease or its expiry has changed.
        let mut entries =
            self.entries_of(key).filter(|(_, entry)| entry.live().is_some()).peekable();
        entries.peek().is_some() && entries.all(|(_, entry)| horizon.covers(&entry.version))
    }

    /// How many records there are, including entries.
    pub(crate) fn records(&self) -> usize {
        self.index.len()
    }

    /// How many keys have a value.
    pub(crate) fn len(&self) -> usize {
        self.live.len()
    }

    /// How many deleted keys, removed entries and expired values there are.
    pub(crate) fn dead(&self) -> usize {
        self.deleted.len() + self.removed.all().len() + self.expired.len()
    }

    /// The deleted keys.
    pub(crate) fn deleted(&self) -> &Graves {
        &self.deleted
    }

    /// The removed entries of all maps.
    pub(crate) fn removed(&self) -> &Graves {
        self.removed.all()
    }

    pub(crate) fn expired(&self) -> &Graves {
        &self.expired
    }

    /// The oldest deletion: its second, and its key.
    pub(crate) fn oldest_deleted(&self) -> Option<(u64, Key)> {
        Some(self.dated(self.deleted.oldest()?))
    }

    /// The removal to [forget first](Removals::first_to_forget): its second, and its key.
    pub(crate) fn removal_to_forget(&self) -> Option<(u64, Key)> {
        Some(self.dated(self.removed.first_to_forget(&self.tree.slots)?))
    }

    /// The oldest write whose value has expired: its second, and its key.
    pub(crate) fn oldest_expired(&self) -> Option<(u64, Key)> {
        Some(self.dated(self.expired.oldest()?))
    }

    /// The value that expires next: in which second, and its key.
    pub(crate) fn next_expiry(&self) -> Option<(u64, Key)> {
        let (id, slots) = (self.expiring.first()?, &self.tree.slots);
        Some((slots.expiry(id), slots.key(id).clone()))
    }

    /// The sum of [`counted_size`].
    pub(crate) fn live_bytes(&self) -> usize {
        self.live_bytes
    }

    /// The keys that begin with a prefix and follow `after`, in order, with their values.
    pub(crate) fn range<'a>(
        &'a self,
        prefix: &'a [u8],
        after: Option<&'a [u8]>,
    ) -> impl Iterator<Item = (&'a Key, &'a RawValue)> {
        let slots = &self.tree.slots;
        let ids = self.live.starting_at(by_key(slots, prefix.max(after.unwrap_or_default())));
        ids.filter_map(|id| Some((slots.key(id), slots.value(id)?)))
            .skip_while(move |(key, _)| after == Some(&key[..]))
            .take_while(move |(key, _)| key.starts_with(prefix))
    }

    /// The keys of users whose records meet a condition, in order.
    pub(crate) fn keys_where(&self, meets: impl FnMut(&Record) -> bool) -> Vec<Key> {
        let mut keys = self.records_where(meets);
        keys.retain(|key| !is_reserved(key));
        keys
    }

    /// The keys of all records that meet a condition, including entries, in order.
    pub(crate) fn records_where(&self, mut meets: impl FnMut(&Record) -> bool) -> Vec<Key> {
        let slots = &self.tree.slots;
        let ids = slots.ids().filter(|id| meets(&slots.record(*id)));
        let mut keys: Vec<Key> = ids.map(|id| slots.key(id).clone()).collect();
        keys.sort_unstable();
        keys
    }

    /// The first key of a user, by position, whose record meets a condition.
    pub(crate) fn first_where(&self, meets: impl Fn(&Key, &Record) -> bool) -> Option<Key> {
        let slots = &self.tree.slots;
        let mut ids = self.tree.ids().filter(|id| !is_reserved(slots.key(*id)));
        ids.find(|id| meets(slots.key(*id), &slots.record(*id))).map(|id| slots.key(id).clone())
    }

    /// Returns the position of the key.
    pub(crate) fn insert(&mut self, key: Key, record: Record) -> u64 {
        let (position, new) = (position(&key), Listing::of(&key, &record));
        let (id, was_live) = if let Some(id) = self.find(&key) {
            let held = Listing::of(&key, &self.tree.slots.record(id));
            self.unlist(id, &held, new.is_live());
            self.tree.slots.replace(id, record);
            (id, held.is_live())
        } else {
            let id = self.tree.slots.add(key, record);
            let hash = |id: &Id| self.hasher.hash_one(&self.tree.slots.key(*id)[..]);
            self.index.insert_unique(hash(&id), id, hash);
            if new.is_entry {
                self.entries.insert(id, by_key(&self.tree.slots, self.tree.slots.key(id)));
            }
            (id, false)
        };
        self.tree.insert(position, id);
        self.list(id, &new, was_live);
        position
    }

    /// Inserts a record with its entries, while the node is loading.
    pub(crate) fn apply(&mut self, key: &[u8], joined: Joined) {
        for (key, entry) in joined.entries {
            if let Some(entry) = entry {
                self.insert(key, entry);
            } else {
                self.remove(&key);
            }
        }
        self.insert(key.into(), joined.record);
    }

    /// Gives the record of a key its signature, unless another version has replaced it or it has expired.
    pub(crate) fn set_signature(&mut self, key: &[u8], version: &Version, signature: Proof) {
        let Some(id) = self.find(key) else { return };
        let held = self.tree.slots.record(id);
        if held.version == *version && !held.is_expired() {
            self.tree.slots.set_signature(id, signature);
        }
    }

    pub(crate) fn remove(&mut self, key: &[u8]) -> Option<Record> {
        let is_key = |id: &Id| self.tree.slots.key(*id)[..] == *key;
        let (id, _) = self.index.find_entry(self.hasher.hash_one(key), is_key).ok()?.remove();
        let record = self.tree.slots.record(id);
        self.unlist(id, &Listing::of(key, &record), false);
        self.undefer(key);
        if is_reserved(key) {
            self.entries.remove(by_key(&self.tree.slots, key));
        }
        let position = position(key);
        self.tree.remove(position, id);
        self.tree.slots.remove(id);
        Some(record)
    }

    /// Forgets the signatures of a network that has stopped signing.
    pub(crate) fn drop_signatures(&mut self) {
        self.tree.slots.drop_signatures();
    }

    /// Drops the value of a key, because it has expired.
    pub(crate) fn expire(&mut self, key: &[u8]) {
        if let Some(mut record) = self.get(key) {
            record.expire(key);
            self.insert(key.into(), record);
        }
    }

    /// Marks the record of a key as one that is still to be saved.
    pub(crate) fn defer(&mut self, key: &[u8]) {
        if let Some(id) = self.find(key) {
            self.deferred.insert(id, by_key(&self.tree.slots, key));
        }
    }

    pub(crate) fn has_deferred(&self) -> bool {
        self.deferred.len() > 0
    }

    pub(crate) fn undefer(&mut self, key: &[u8]) {
        self.deferred.remove(by_key(&self.tree.slots, key));
    }

    /// Unmarks the first [deferred](Self::defer) record, and returns it.
    pub(crate) fn pop_deferred(&mut self) -> Option<(Key, Record)> {
        let id = self.deferred.pop_first()?;
        Some((self.tree.slots.key(id).clone(), self.tree.slots.record(id)))
    }

    /// Marks the record of a key as one whose event is still to be emitted.
    pub(crate) fn report_later(&mut self, key: &[u8]) {
        let Some(id) = self.find(key) else { return };
        match self.unreported.back_mut() {
            Some(ids) if ids.end == id => ids.end += 1,
            _ => self.unreported.push_back(id..id + 1),
        }
    }

    pub(crate) fn has_unreported(&self) -> bool {
        !self.unreported.is_empty()
    }

    /// Unmarks [unreported](Self::report_later) records up to the first that still has a value, and returns that one.
    pub(crate) fn pop_unreported(&mut self) -> Option<(Key, Record)> {
        let slots = &self.tree.slots;
        while let Some(ids) = self.unreported.front_mut() {
            if let Some(id) =
                ids.find(|id| slots.value(*id).is_some() && !is_reserved(slots.key(*id)))
            {
                return Some((slots.key(id).clone(), slots.record(id)));
            }
            self.unreported.pop_front();
        }
        self.unreported.shrink_to_fit();
        None
    }

    /// The key as the table has it: a copy that takes no memory.
    pub(crate) fn own_key(&self, key: &[u8]) -> Key {
        self.find(key).map_or_else(|| key.into(), |id| self.tree.slots.key(id).clone())
    }

    fn find(&self, key: &[u8]) -> Option<Id> {
        let is_key = |id: &Id| self.tree.slots.key(*id)[..] == *key;
        self.index.find(self.hasher.hash_one(key), is_key).copied()
    }

    fn dated(&self, id: Id) -> (u64, Key) {
        (self.tree.slots.time(id), self.tree.slots.key(id).clone())
    }

    /// Adds a record to the orders and sums. `was_live`: its key has kept its place among those with a value.
    fn list(&mut self, id: Id, listing: &Listing, was_live: bool) {
        let slots = &self.tree.slots;
        match listing.state {
            State::Deleted if listing.is_entry => self.removed.insert(id, slots),
            State::Deleted => self.deleted.insert(id, slots),
            State::Expired => {
                self.expired.insert(id, slots);
                if listing.is_entry {
                    self.expired_entries.insert(id, by_key(slots, slots.key(id)));
                }
            }
            State::Live { expires } => {
                self.live_bytes += listing.size;
                if !was_live && !listing.is_entry {
                    self.live.insert(id, by_key(slots, slots.key(id)));
                }
                if expires {
                    self.expiring.insert(id, by_expiry(slots, id));
                }
            }
        }
    }

    /// The reverse of [`list`](Self::list), while the slot still holds the record.
    fn unlist(&mut self, id: Id, listing: &Listing, stays_live: bool) {
        let slots = &self.tree.slots;
        match listing.state {
            State::Deleted if listing.is_entry => self.removed.remove(id, slots),
            State::Deleted => self.deleted.remove(id, slots),
            State::Expired => {
                self.expired.remove(id, slots);
                self.expired_entries.remove(by_key(slots, slots.key(id)));
            }
            State::Live { expires } => {
                self.live_bytes -= listing.size;
                if !stays_live && !listing.is_entry {
                    self.live.remove(by_key(slots, slots.key(id)));
                }
                if expires {
                    self.expiring.remove(by_expiry(slots, id));
                }
            }
        }
    }
}

/// What a record takes of `max_bytes`. No other limit bounds the number of entries, so their stamps count too.
pub(crate) fn counted_size(key: &[u8], record: &Record) -> usize {
    const AROUND_ENTRY: usize = 64;
    match record.live() {
        Some(_) if is_reserved(key) => record.size(key) + AROUND_ENTRY,
        Some(_) => record.size(key),
        None => 0,
    }
}

/// What decides the orders and sums that include a record.
struct Listing {
    state: State,
    size: usize,
    is_entry: bool,
}

enum State {
    Live { expires: bool },
    Deleted,
    Expired,
}

impl Listing {
    fn of(key: &[u8], record: &Record) -> Self {
        let state = match record.value {
            Some(_) => State::Live { expires: record.expiry().is_some() },
            None if record.has_expired() => State::Expired,
            None => State::Deleted,
        };
        Self { state, size: counted_size(key, record), is_entry: is_reserved(key) }
    }

    fn is_live(&self) -> bool {
        matches!(self.state, State::Live { .. })
    }
}

fn by_key<'a>(slots: &'a Slots, key: &'a [u8]) -> impl Fn(Id) -> Ordering {
    move |id| slots.key(id)[..].cmp(key)
}

fn by_expiry(slots: &Slots, target: Id) -> impl Fn(Id) -> Ordering {
    let target = (slots.expiry(target), slots.key(target));
    move |id| (slots.expiry(id), slots.key(id)).cmp(&target)
}

#[cfg(test)]
mod tests;
