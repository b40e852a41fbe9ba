//! The records that are left in a damaged store.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use rs2p_base::Time;
use rs2p_store::{Omitted, Salvage};
use rs2p_wire::{RawValue, Value};

use super::format::{self, Decoded};
use crate::space::{Expiry, Rank, Record, Stamp};

/// A record in one of the positions of its key.
struct Candidate {
    record: Record,
    large: Option<u64>,
    is_confirmed: bool,
    is_home: bool,
}

/// Passes on each key with the value and the expiry of its highest record, and whether that is confirmed to be the
/// latest in the store. Like a node, it keeps all but the large values in memory.
///
/// # Errors
/// The first one of `emit`.
pub fn salvage<E>(
    store: &Salvage,
    now: Time,
    mut emit: impl FnMut(&[u8], Value, Option<Time>, bool) -> Result<(), E>,
) -> Result<Omitted, E> {
    let mut found = Found::default();
    for name in store.keys().filter(|name| format::value_id(name).is_none()) {
        let entries = store.values(name);
        let decoded: Vec<_> = entries.iter().filter_map(|it| Decoded::new(name, it)).collect();
        if decoded.is_empty() {
            found.unreadable += 1;
        }
        decoded.into_iter().for_each(|it| found.add(it, store.is_confirmed(name)));
    }
    let mut omitted = Omitted::default();
    omitted.unreadable = found.unreadable;
    omitted.withheld = found.withheld.len() as u64;
    for (key, Candidate { record, large, is_confirmed, is_home }) in found.highest {
        let expiry = record.expiry();
        let is_withheld = found.withheld.get(&key).is_some_and(|rank| *rank >= record.rank());
        if record.is_tombstone()
            || expiry.is_some_and(|it| it == Expiry::LOCK || it.has_passed(now))
            || is_withheld && !(is_confirmed && is_home)
        {
            continue;
        }
        let is_confirmed =
            is_confirmed && large.is_none_or(|id| store.is_confirmed(&format::value_name(id)));
        let value = match large {
            Some(id) if !is_confirmed && found.reused.contains(&id) => None,
            Some(id) => large_value(store, id),
            None => record.value,
        };
        // A mirror can lag behind a home that is lost.
        let is_latest = is_confirmed && (is_home || store.is_whole());
        match value {
            Some(value) => emit(&key, value.to_value(), expiry.and_then(Expiry::time), is_latest)?,
            None => omitted.unreadable += 1,
        }
    }
    Ok(omitted)
}

#[derive(Default)]
struct Found {
    highest: BTreeMap<Bytes, Candidate>,
    withheld: BTreeMap<Bytes, Rank>,
    /// The first key that refers to each large value.
    users: BTreeMap<u64, Option<Bytes>>,
    /// Ids to which several keys refer. After a restart, a node reuses the highest ones that it had freed.
    reused: BTreeSet<u64>,
    unreadable: u64,
}

impl Found {
    fn add(&mut self, entry: Decoded<'_>, is_confirmed: bool) {
        let (slot, record, large) = match entry {
            Decoded::Row { slot, record, value, .. } => (slot, record, value),
            Decoded::Whole { slot, record, .. } => (slot, record, None),
            Decoded::State(_) | Decoded::Value { .. } => return,
        };
        if let Some(id) = large
            && *self.users.entry(id).or_insert_with(|| record.key.clone()) != record.key
        {
            self.reused.insert(id);
        }
        let Some(key) = record.key.clone() else { return };
        if slot.is_withheld() {
            let rank = self.withheld.entry(key).or_insert(record.rank());
            *rank = record.rank().max(*rank);
            return;
        }
        let new = Candidate { record, large, is_confirmed, is_home: slot.is_home() };
        let order = |it: &Candidate| (it.record.rank(), it.is_confirmed, it.is_home);
        let is_earlier = |old: &Candidate| {
            let by_time = Stamp::compare(old.record.stamp, new.record.stamp);
            by_time.then(order(old).cmp(&order(&new))).is_lt()
        };
        if self.highest.get(&key).is_none_or(is_earlier) {
            self.highest.insert(key, new);
        }
    }
}

/// `None` unless the store has exactly one value with this id.
fn large_value(store: &Salvage, id: u64) -> Option<RawValue> {
    let entries = store.values(&format::value_name(id));
    let (digest, bytes) = format::split_value(entries.first().filter(|_| entries.len() == 1)?)?;
    format::verify_value(digest, bytes)
}
