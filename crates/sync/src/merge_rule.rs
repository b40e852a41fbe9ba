//! The join of two records of a key. It reads no clock, and is the same for broadcasts, comparisons and files.
//!
//! 1. Of two `set`s or deletions, the one with the higher [stamp](crate::stamp) becomes the base.
//! 2. The base removes the deltas up to its term. If it has expired, it also removes those that were made before that.
//! 3. For each entry, the highest remaining delta decides.
//!
//! Each step takes a maximum, so the join is commutative, associative and idempotent. Expiry is no part of it: it
//! drops a value on one node, which can [get it back](outlives) from a node that knows of a restart of its time.

use std::cmp::Ordering;
use std::sync::Arc;

use rs2p_wire::RawValue;

use crate::record::{Expired, History, Patch, Record};
use crate::source::Source;

/// A record that replaces another one.
pub(crate) struct Joined {
    pub(crate) record: Record,
    /// The new patches, if nothing else has changed.
    pub(crate) added: Vec<Arc<Patch>>,
}

impl From<Record> for Joined {
    fn from(record: Record) -> Self {
        Self { record, added: Vec::new() }
    }
}

/// What a node holds that knows both records; `None` if that is `held`.
pub(crate) fn join(key: &[u8], held: Option<&Record>, new: &Record) -> Option<Joined> {
    let Some(held) = held else { return Some(new.clone().into()) };
    if !has_higher_base(new, held) {
        return with_patches(key, held, new);
    }
    let record = with_patches(key, new, held).map_or_else(|| new.clone(), |it| it.record);
    Some(Record { source: new.source, ..record }.into())
}

/// What is held after a patch of this node; `None` if it does not count.
pub(crate) fn with_patch(key: &[u8], held: Option<&Record>, patch: Patch) -> Option<Joined> {
    join(key, held, &Record::of_parts(None, [Arc::new(patch)], Source::OWN)?)
}

fn has_higher_base(one: &Record, other: &Record) -> bool {
    match (outlives(one, other), outlives(other, one)) {
        (true, false) => return true,
        (false, true) => return false,
        _ => {}
    }
    let (Some(own), Some(theirs)) = (one.base(), other.base()) else { return one.base().is_some() };
    let by_expiry = if one.history.is_some() || other.history.is_some() {
        own.is_expired().cmp(&theirs.is_expired())
    } else {
        Ordering::Equal
    };
    // Of two equal records, the signed one wins.
    order(own, theirs).then(by_expiry).then(theirs.is_merged.cmp(&own.is_merged)).is_gt()
}

/// The `winner` with those patches of the other record that count; `None` if it lacks none.
fn with_patches(key: &[u8], winner: &Record, other: &Record) -> Option<Joined> {
    other.history.as_ref()?;
    let base = winner.base();
    let expired = base.filter(|it| it.is_expired() && !it.may_have_been_placeholder(key));
    let (term, end) = (base.map(|it| it.stamp.term), expired.and_then(|it| it.stamp.expiry()));
    let counts = |it: &&Arc<Patch>| Some(it.stamp.term) > term && Some(it.stamp.time) >= end;
    let history = winner.history.as_deref().cloned();
    let mut history = history.unwrap_or_else(|| History::on(base.cloned()));
    let added = other.patches().filter(counts).filter(|patch| history.add(patch));
    let added = Some(Vec::from_iter(added.cloned())).filter(|it| !it.is_empty())?;
    Some(Joined { record: history.into_record_from(winner.live(), &added, other.source)?, added })
}

/// Whether this map has expired in the `other` record, and only for lack of a later patch, or by a wrong clock.
fn outlives(map: &Record, other: &Record) -> bool {
    let Some(Record { expired: Some(expired), stamp, .. }) = other.base() else { return false };
    let is_same = map.history.is_some()
        && map.base_term() == stamp.term
        && Some(map.origin().time) < stamp.expiry()
        && (stamp.last_patch().is_some() || map.base().is_some_and(|base| base.live().is_some()));
    let is_later = Some((map.stamp.written(), map.stamp.time)) > stamp.last_patch()
        && map.stamp.expiry().is_none_or(|own| Some(own) > stamp.expiry());
    is_same && (is_later || expired.digest == Expired::TOO_EARLY)
}

/// The order of `set`s and deletions. Greater means that it wins. Equal records are the same on all nodes.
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

#[cfg(test)]
mod tests;
