//! Finds the writes of this node that have lost against one whose author had not seen them.

use std::collections::BTreeMap;

use bytes::Bytes;
use rs2p_base::NodeId;
use rs2p_wire::{Element, RawValue};

use crate::merge_rule::Joined;
use crate::owner::Owner;
use crate::record::{Name, Patch, Record};
use crate::stamp::Stamp;
use crate::stamp::marks::BORROWED;

/// A write that has replaced one of this node.
pub(crate) struct Conflict<'a> {
    pub(crate) winner: &'a Stamp,
    /// Otherwise this node has missed writes in between, one of which may have followed its own.
    pub(crate) is_certain: bool,
}

/// `is_fetched`: the winner has not come as a broadcast, so its author may have been out of reach.
pub(crate) fn find<'a>(
    me: NodeId,
    held: &Record,
    new: &'a Joined,
    is_fetched: bool,
) -> Option<Conflict<'a>> {
    let judge = |own: &Stamp, winner: &'a Stamp| {
        // A borrowed value is no write of this node, and a whole map of an older release is still to be united.
        let is_own = own.owner.node_id() == Some(me) && own.marks() & BORROWED == 0;
        if !is_own || own.owner == winner.owner || (winner.base().is_some() && own.base().is_some())
        {
            return None;
        }
        let is_certain = winner.is_unaware_of(own);
        // A start names only a second, in which there can be several writes.
        let is_ambiguous =
            is_fetched && (winner.count() > 0 || (own.start == own.time && !own.is_first()));
        let is_known = |it: &Stamp| (it.written()..=it.time).contains(&winner.start);
        let has_seen = !is_certain && !is_ambiguous && held.stamps().rev().any(is_known);
        (!has_seen).then_some(Conflict { winner, is_certain })
    };
    let (record, base) = (&new.record, held.base().map(|base| &base.stamp));
    let is_expiry = record.is_expired() && held.base_term() == record.stamp.term;
    if is_expiry || held.is_expired() || held.is_placeholder() || record.is_placeholder() {
        return None;
    }
    if held.live().is_some_and(|value| !matches!(value.element(), Element::Map(_))) {
        return judge(&held.stamp, &record.stamp).filter(|_| held.value != record.value);
    }
    let is_rebased = new.added.is_empty();
    if is_rebased
        && let Some((own, winner)) = held.base().zip(record.base())
        && !own.is_expired()
        && let Some(conflict) = judge(&own.stamp, &winner.stamp)
        && own.value != winner.value
        && held.value != record.value
    {
        return Some(conflict);
    }
    let all = held.patches().chain(record.patches()).take_while(|_| is_rebased);
    let names = all.chain(&new.added).flat_map(|patch| patch.names());
    let lost = |name: Name| Some((judge(writer(held, &name)?, writer(record, &name)?)?, name));
    let mut lost = names.filter_map(lost).peekable();
    lost.peek()?;
    let (before, after) = (entries(held), entries(record));
    // An entry that a `set` did not have is no loss.
    let is_own = |name: &Name| before.contains_key(name) || writer(held, name) != base;
    Some(lost.find(|(_, name)| before.get(name) != after.get(name) && is_own(name))?.0)
}

/// Logs a conflict with the value that this node held, or the beginning of a long one.
pub(crate) fn log(key: &Bytes, lost: Option<&RawValue>, winner: &Owner, is_certain: bool) {
    const SHOWN: usize = 1_000;
    let text = |value: &RawValue| {
        let mut text = value.to_string();
        if let Some((end, _)) = text.char_indices().nth(SHOWN) {
            text.replace_range(end.., &format!("… ({} B)", value.len()));
        }
        text
    };
    let verb = if is_certain { "has" } else { "may have" };
    // The fields are only evaluated if the log has this level.
    tracing::info!(
        ?key,
        lost = %lost.map_or_else(|| "a deletion".to_owned(), text),
        %winner,
        "a write of this node {verb} lost a conflict"
    );
}

/// The write that decides an entry.
fn writer<'a>(record: &'a Record, name: &Name) -> Option<&'a Stamp> {
    let patch = record.history.as_ref().and_then(|history| history.writer(name));
    patch.map(|patch| &patch.stamp).or_else(|| Some(&record.base()?.stamp))
}

fn entries(record: &Record) -> BTreeMap<Name, RawValue> {
    let entries = record.value.iter().flat_map(Patch::entries_of);
    entries.map(|(name, value)| (Name::of(&name), RawValue::canonical(&value))).collect()
}
