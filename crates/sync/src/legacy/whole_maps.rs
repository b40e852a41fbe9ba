//! How rs2p 0.1.2 and earlier merge maps, which have a single stamp there.
//!
//! The stamp names the map's *base*: the record that the first delta changed. Their deltas never remove an entry, so two
//! maps with the same base can be united without bringing back anything that a write has replaced.

use std::collections::BTreeMap;

use rs2p_wire::{Limits, RawValue, Sha256, Value, text_bytes, write_values};

use crate::error::WriteError;
use crate::fit;
use crate::merge_rule::order;
use crate::record::{Record, content};
use crate::stamp::Stamp;
use crate::stamp::marks::{BASES, NO_BASE};

/// A record without its history. After a removal it counts as a `set`, or a union would bring the entry back.
pub(crate) fn whole(record: &Record) -> Record {
    if record.history.is_none() {
        return record.clone();
    }
    let mut stamp = record.stamp.clone();
    if !record.patches().any(|patch| patch.removes()) {
        stamp = stamp.with_base(base_of(record.base()));
    }
    Record::new(record.value.clone(), stamp, record.source)
}

/// What of `held` competes with `new`. The result of deltas is no `set`, and must not remove patches as one does.
pub(crate) fn rival(held: &Record, new: &Record) -> Option<Record> {
    let removes = held.patches().next().is_some_and(|it| it.stamp.term <= new.stamp.term);
    if removes && new.stamp.base().is_some() { Some(whole(held)) } else { held.base().cloned() }
}

/// The start with which a node signs a value in place of the owner of a `merged` stamp. The lower start wins within
/// the term, so it beats that stamp, and the takeovers of smaller maps.
pub(crate) fn start_of_takeover(record: &Record, merged: &Stamp) -> u64 {
    merged.start.saturating_sub(record.size(&[]) as u64)
}

/// Whether two records are to be [united](unite). If the held one `is_ahead`, its date does not show that the other
/// one cannot have replaced it.
pub(crate) fn are_siblings(held: &Record, new: &Record, is_ahead: impl FnOnce() -> bool) -> bool {
    let needs_date = held.stamp.base() != new.stamp.base() && new.stamp.base() != Some(NO_BASE);
    held.live().is_some()
        && new.live().is_some()
        && held.stamp.is_sibling(&new.stamp)
        && !(needs_date && is_ahead())
}

/// The winner with the entries that only its sibling has. `None` if there are none, or too many.
pub(crate) fn unite(winner: &Record, loser: &Record, limits: &Limits) -> Option<Record> {
    let united = complete(&entries_of(winner.live())?, entries_of(loser.live())?)?;
    let united = encode(united, limits).ok()?;
    Some(above(Record::new(Some(united), loser.stamp.clone(), loser.source), winner))
}

/// A delta as it is broadcast.
pub(crate) struct Delta {
    /// The record of its author, without the value.
    pub(crate) record: Record,
    pub(crate) entries: Entries,
    /// The [`content`] of that value.
    pub(crate) digest: u64,
}

/// What results from a delta.
pub(crate) enum Applied {
    /// It changes nothing.
    Lost,
    /// The record of its author.
    Exact(Record),
    /// Its entries in a map that its author did not know.
    United(Record),
    /// It wins, but has changed a value that this node lacks.
    Unknown,
}

/// Merges a delta into what is held.
pub(crate) fn apply(
    held: Option<&Record>,
    Delta { mut record, entries, digest }: Delta,
    leasing: bool,
    is_caught_up: bool,
    limits: &Limits,
) -> Applied {
    let winner = held.filter(|held| held.stamp.cmp(&record.stamp).is_ge());
    let is_concurrent = is_concurrent(held, &record.stamp, leasing);
    if winner.is_some_and(|held| !is_concurrent || held.live().is_none()) {
        return Applied::Lost;
    }
    let map = entries_of(held.and_then(Record::live));
    let merged = if winner.is_some_and(|held| has_overtaken(&held.stamp, &record.stamp, leasing)) {
        map.and_then(|map| complete(&map, entries))
    } else {
        map.map(|map| merge(map, &entries))
    };
    record.value = merged.and_then(|merged| encode(merged, limits).ok());
    match (winner, record.live()) {
        (Some(_), None) => Applied::Lost,
        (Some(held), value) if held.live() == value => Applied::Lost,
        (None, None) => Applied::Unknown,
        (None, Some(value)) if content(value) == digest => Applied::Exact(record),
        // The author changed another value. Unless writers race, this node has missed a write.
        (None, _) if !is_concurrent || leasing || !is_caught_up => Applied::Unknown,
        _ => match held.filter(|held| held.live().is_some()) {
            Some(held) => Applied::United(above(record, held)),
            None => Applied::United(record),
        },
    }
}

/// Whether `other` is a takeover of the same merge by a node that lacks some entries.
pub(crate) fn has_merged_more(held: &Record, other: &Record) -> bool {
    held.is_merged
        && (other.stamp.term, other.stamp.time) == (held.stamp.term, held.stamp.time)
        && other.stamp.start == start_of_takeover(other, &held.stamp)
        && (1..held.size(&[])).contains(&other.size(&[]))
}

/// Gives a map with the entries of two writes the stamp that wins: its own, or that of `held`.
fn above(mut united: Record, held: &Record) -> Record {
    let mut loser = held.stamp.clone();
    if held.stamp.cmp(&united.stamp).is_gt() {
        std::mem::swap(&mut loser, &mut united.stamp);
    }
    match (united.stamp.base(), loser.base()) {
        // Its author did not know the map, nor that it expires.
        (Some(NO_BASE), base) => {
            united.stamp.ttl = united.stamp.ttl.max(loser.ttl);
            united.stamp = united.stamp.with_base(base.unwrap_or(NO_BASE));
        }
        (None, Some(_)) => united.stamp = united.stamp.with_base(base_of(Some(held))),
        _ => {}
    }
    // Of two values with the same stamp, the larger encoding wins. A changed entry can make it smaller.
    if order(&united, held).is_lt() {
        united.stamp.start = united.stamp.start.saturating_sub(1);
    }
    united
}

/// Whether a delta with this stamp counts in addition to what is held, although its author did not know of that.
fn is_concurrent(held: Option<&Record>, delta: &Stamp, leasing: bool) -> bool {
    match (delta.base(), held) {
        (Some(base), _) => {
            base == base_of(held)
                || held.is_some_and(|held| held.live().is_some() && held.stamp.is_sibling(delta))
        }
        // Nodes of release 97e3e5a name no base. What is much later than their delta has replaced it.
        (None, held) => {
            !leasing && held.is_none_or(|held| held.stamp.time <= delta.time.saturating_add(RACE))
        }
    }
}

/// Whether the author of `held` probably knew of a delta that arrives after it, and can have changed its entries.
fn has_overtaken(held: &Stamp, delta: &Stamp, leasing: bool) -> bool {
    if held.owner == delta.owner {
        return (held.time, held.count()) >= (delta.time, delta.count());
    }
    held.time > delta.time.saturating_add(RACE) || (leasing && held.term > delta.term)
}

/// The entries of a map, in the order in which it is encoded.
pub(crate) type Entries = Vec<(Value, Value)>;

/// The base of a delta to this record. A new lease does not change it.
pub(crate) fn base_of(held: Option<&Record>) -> u32 {
    let Some(held) = held else { return NO_BASE };
    let mut hash = Sha256::new_with_prefix(held.stamp.term.to_be_bytes());
    match (held.live(), held.stamp.base()) {
        (Some(_), Some(base)) => return base,
        (Some(value), None) => hash.update(value.as_bytes()),
        (None, _) => hash.update(held.stamp.seq.to_be_bytes()),
    }
    let digest = hash.finalize().first_chunk().copied().unwrap_or_default();
    (u32::from_be_bytes(digest) % BASES).max(NO_BASE + 1)
}

/// The entries of a value; `None` if it is not a map. No value is an empty map.
fn entries_of(value: Option<&RawValue>) -> Option<Entries> {
    match value.map(RawValue::to_value) {
        None => Some(Vec::new()),
        Some(Value::Map(entries)) => Some(entries),
        Some(_) => None,
    }
}

/// A map in the form in which it is stored. Entries that are fine on their own can make one that exceeds a limit,
/// or that some nodes cannot read.
fn encode(entries: Entries, limits: &Limits) -> Result<RawValue, WriteError> {
    fit::encode(&Value::Map(entries), limits)
}

/// A map with those of `others` that it lacks; `None` if it lacks none.
fn complete(map: &[(Value, Value)], others: Entries) -> Option<Entries> {
    Some(merge(others, map)).filter(|united| united.len() > map.len())
}

/// A map with entries merged into it. Text and bytes are the same key.
fn merge(mut map: Entries, delta: &[(Value, Value)]) -> Entries {
    let key_of = |key: &Value| match text_bytes(key) {
        Some(text) => (true, text.to_vec()),
        None => (false, write_values(std::slice::from_ref(key))),
    };
    let keys = map.iter().enumerate().map(|(at, (key, _))| (key_of(key), at));
    let mut places: BTreeMap<(bool, Vec<u8>), usize> = keys.collect();
    for (key, value) in delta {
        let at = *places.entry(key_of(key)).or_insert(map.len());
        match map.get_mut(at) {
            Some((_, known)) => *known = value.clone(),
            None => map.push((key.clone(), value.clone())),
        }
    }
    map
}

/// Writes that are dated at most so many seconds apart can be simultaneous.
const RACE: u64 = 2;
