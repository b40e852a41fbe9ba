//! The rule that merges two records of a key. It reads no clock, and is the same for broadcasts and comparisons.
//!
//! 1. [`rank`]: the higher [stamp](crate::stamp) wins, and of equal stamps the larger value. Deletions and expired
//!    values rank like any other write.
//! 2. [`unite`]: if both are maps from concurrent deltas, the winner also gets the entries that only the loser has.
//!    [`apply`] does the same for a delta that arrives without its map.
//! 3. [`is_repeated`]: the author of the loser writes it once more, if the winner should not have prevented it.
//!
//! A record is only ever replaced by one of a higher rank, so replicas that exchange their records become equal. The
//! exception is a [misdated](crate::store::Store::is_misdated) record, which does not count as held.
//! `tests/sync/exhaustive.rs` checks the rule in every order of delivery.

use std::cmp::Ordering;

use rs2p_wire::{Limits, RawValue};

use crate::delta::{self, Entries, base_of};
use crate::placeholder;
use crate::record::{Expired, Record, content};
use crate::stamp::{NO_BASE, Stamp};

/// Greater means that `new` replaces `held`.
pub(crate) fn rank(new: &Record, held: &Record) -> Ordering {
    if has_merged_more(held, new) {
        return Ordering::Less;
    }
    // Of two equal records, the signed one wins.
    order(new, held).then(held.is_merged.cmp(&new.is_merged))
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
    let united = delta::complete(&delta::entries(winner.live())?, delta::entries(loser.live())?)?;
    let united = delta::encode(united, limits).ok()?;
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
    let map = delta::entries(held.and_then(Record::live));
    let merged = if winner.is_some_and(|held| has_overtaken(&held.stamp, &record.stamp, leasing)) {
        map.and_then(|map| delta::complete(&map, entries))
    } else {
        map.map(|map| delta::merge(map, &entries))
    };
    record.value = merged.and_then(|merged| delta::encode(merged, limits).ok());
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

/// Whether the author of a write that has `lost` against `new` makes it again.
///
/// It may have written or deleted the key without knowing of an earlier write, because it had just joined or was cut
/// off. If that one left the key free, the later write counts. So it does if another node has leased a value that
/// the author had replaced within the same term. A placeholder is only repeated over a deletion.
pub(crate) fn is_repeated(key: &[u8], lost: &Record, new: &Record) -> bool {
    let is_earlier = new.stamp.time < lost.chosen && new.is_free(lost.chosen);
    if lost.is_placeholder() {
        return is_earlier && new.live().is_none();
    }
    let has_rewritten = lost.stamp.seq > 0 || lost.chosen > lost.stamp.start;
    let differs = match new.live().filter(|it| !placeholder::is(it)) {
        Some(theirs) => has_rewritten && !lost.may_be_of(key, theirs),
        None if lost.live().is_none() => return false,
        // A lock's placeholder or its deletion can stand for a value that has expired only on the other node.
        None => lost.stamp.expiry().is_none_or(|expiry| expiry > new.stamp.time),
    };
    let is_leased = new.stamp.is_borrowed() || new.is_placeholder();
    is_earlier || (is_leased && new.stamp.term == lost.stamp.term && differs)
}

/// Greater means that it wins. Equal records are the same on all nodes.
pub(crate) fn order(one: &Record, other: &Record) -> Ordering {
    let [own, theirs] = [one, other].map(|it| it.value.as_ref().map(RawValue::as_bytes));
    one.stamp.cmp(&other.stamp).then_with(|| match (one.expired, other.expired) {
        (None, None) => own.cmp(&theirs),
        (Some(own), Some(theirs)) => own.digest.cmp(&theirs.digest),
        (Some(own), None) if own.digest == Expired::TOO_EARLY => Ordering::Less,
        (None, Some(theirs)) if theirs.digest == Expired::TOO_EARLY => Ordering::Greater,
        // The other value is about to expire as well.
        _ => Ordering::Equal,
    })
}

/// Whether `other` is a takeover of the same merge by a node that lacks some entries.
fn has_merged_more(held: &Record, other: &Record) -> bool {
    held.is_merged
        && (other.stamp.term, other.stamp.time) == (held.stamp.term, held.stamp.time)
        && other.stamp.start == other.start_of_takeover(&held.stamp)
        && (1..held.size(&[])).contains(&other.size(&[]))
}

/// Gives a map with the entries of two writes the stamp that wins: its own, or that of `held`.
fn above(mut united: Record, held: &Record) -> Record {
    let mut loser = held.stamp.clone();
    if held.stamp.cmp(&united.stamp).is_gt() {
        std::mem::swap(&mut loser, &mut united.stamp);
        united.chosen = held.chosen;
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

/// Writes that are dated at most so many seconds apart can be simultaneous.
const RACE: u64 = 2;
