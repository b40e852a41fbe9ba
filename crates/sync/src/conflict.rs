//! Finds the writes of this node that have lost against one whose author had not seen them.

use bytes::Bytes;
use rs2p_base::NodeId;
use rs2p_wire::RawValue;

use crate::key::entry_name;
use crate::merge_rule::Joined;
use crate::owner::Owner;
use crate::record::Record;
use crate::record::entry::is_map;
use crate::stamp::Stamp;
use crate::table::Table;

/// A write that has replaced one of this node.
pub(crate) struct Conflict {
    pub(crate) winner: Owner,
    /// Otherwise this node has missed writes in between, one of which may have followed its own.
    pub(crate) is_certain: bool,
}

/// `is_fetched`: the winner has not come as a broadcast, so its author may have been out of reach.
pub(crate) fn find(
    me: NodeId,
    table: &mut Table,
    (key, held): (&[u8], &Record),
    new: &Joined,
    is_fetched: bool,
) -> Option<Conflict> {
    let judge = |own: &Stamp, winner: &Stamp| {
        // A borrowed value is no write of this node, and a whole map is still to be united.
        let is_own = own.owner.node_id() == Some(me) && !own.is_borrowed();
        if !is_own || own.owner == winner.owner || (winner.base().is_some() && own.base().is_some())
        {
            return None;
        }
        let is_certain = winner.is_unaware_of(own);
        // A start names only a second, in which there can be several writes.
        let is_ambiguous =
            is_fetched && (winner.count() > 0 || (own.start == own.time && !own.is_first()));
        let is_known = |stamp: &Stamp| (stamp.written()..=stamp.time).contains(&winner.start);
        let has_seen = !is_certain && !is_ambiguous && held.stamps().chain([own]).any(is_known);
        (!has_seen).then(|| Conflict { winner: winner.owner.clone(), is_certain })
    };
    let record = &new.record;
    let is_expiry = record.has_expired() && held.base_term() == record.base_term();
    if is_expiry || held.has_expired() || held.is_placeholder() || record.is_placeholder() {
        return None;
    }
    let (own_base, new_base) = (held.base().filter(|base| !base.is_expired()), record.base());
    if held.value == record.value {
        return None;
    }
    if held.live().is_some_and(|value| !is_map(value)) {
        return judge(&own_base?.stamp, &record.stamp);
    }
    if let Some((own, winner)) = own_base.zip(new_base)
        && own.stamp != winner.stamp
        && let Some(conflict) = judge(&own.stamp, &winner.stamp)
        && held.to_base(key)?.content() != record.to_base(key)?.content()
        && own.value != winner.value
    {
        return Some(conflict);
    }
    new.entries.iter().find_map(|(key, entry)| {
        let own = table.get(key).filter(|own| !own.is_expired());
        let winner = entry.as_ref().or(new_base)?;
        let conflict = judge(&own.as_ref().or(own_base)?.stamp, &winner.stamp)?;
        let name = entry_name(key)?;
        let [before, after] = [held, record].map(|record| {
            let (_, value) = table.editor.get(record.live()?, &name.element())?;
            Some(RawValue::canonical(&value))
        });
        // An entry that a `set` did not have is no loss.
        (before != after && (own.is_some() || before.is_some())).then_some(conflict)
    })
}

/// Logs a conflict. Only its event has the lost value, because a log must not.
pub(crate) fn log(key: &Bytes, winner: &Owner, is_certain: bool) {
    let verb = if is_certain { "has" } else { "may have" };
    tracing::info!(?key, %winner, "a write of this node {verb} lost a conflict");
}
