//! The whole maps that older peers compare and fetch in place of overlays and entries.
//!
//! They exist only in memory, and only while such a peer is connected. Each is marked as the result of deltas and as
//! borrowed, so a node of this release that gets one back does not take it for a `set`.
//!
//! The mirror also has a copy with a signature of its own for each record that shares one.

use super::{in_own_name, name_of};
use crate::context::{Cx, clock, has_bulk_room};
use crate::key::{Key, position};
use crate::merge_rule::order;
use crate::messages::send_records_while;
use crate::record::{Base, Record, Touch};
use crate::source::Source;
use crate::stamp::{Kind, Stamp};
use crate::store::Store;
use crate::write::Writer;

/// Brings the mirror up to date, and returns the maps that have changed.
pub(crate) fn update_mirror(cx: &mut Cx<'_>, writer: &mut Writer<'_>) -> Vec<(Key, Record)> {
    let mut changed = Vec::new();
    if writer.store.older_peers.is_empty() {
        writer.store.table.close_mirror();
        return changed;
    }
    writer.store.table.open_mirror();
    while let Some(key) = writer.store.table.pop_unmirrored() {
        changed.extend(update(cx, writer, &key).map(|whole| (key, whole)));
    }
    let store = &mut *writer.store;
    store.has_unsent |= !changed.is_empty();
    if let Some(positions) = &mut store.changed {
        positions.extend(changed.iter().map(|(key, _)| position(key)));
    }
    changed
}

/// Older peers understand no delta of this node, so they get its result. What finds no room on a link, they fetch.
pub(crate) fn send_changed_maps(cx: &mut Cx<'_>, writer: &mut Writer<'_>) {
    let mut changed = update_mirror(cx, writer);
    changed.retain(|(key, _)| !writer.store.withholds(key));
    let changed = Vec::from_iter(changed.iter().map(|(key, whole)| (&key[..], whole)));
    for peer in writer.store.older_peers.keys() {
        if let Some(link) = cx.mesh().link_to(*peer) {
            send_records_while(cx, link, &changed, |cx| has_bulk_room(cx, link));
        }
    }
}

/// Returns the new whole map, unless the one that older peers have still serves.
fn update(cx: &mut Cx<'_>, writer: &mut Writer<'_>, key: &Key) -> Option<Record> {
    let (held, clock) = (writer.store.table.get(key)?, clock(cx));
    if held.overlay.is_none() {
        return update_copy(cx, writer.store, key, held);
    }
    let Some(mut whole) = whole_map(cx, writer.store, key, &held) else {
        writer.store.table.set_mirror(key, None);
        return None;
    };
    let shown = writer.store.table.mirrored(key).filter(|copy| !writer.store.is_ahead(copy, clock));
    if let Some(mut shown) = shown {
        shown.expire_at(key, clock);
        let is_alike = shown.value == whole.value
            && (whole.value.is_none() || shown.stamp.expiry() == whole.stamp.expiry());
        let is_higher = order(&whole, &shown).is_gt();
        let is_later = whole.stamp.moment() > shown.stamp.moment();
        let has_news = is_later || shown.is_released() != held.is_released();
        if is_alike && !(is_higher && has_news) {
            writer.store.table.set_mirror(key, Some(shown));
            return None;
        }
        // Other nodes of this release only take changed entries from a later map.
        let needs_later = held.overlay.as_ref()?.has_deltas();
        if !is_alike && (!is_higher || (needs_later && !is_later)) {
            raise(cx, writer, key, &held, &shown.stamp);
            let held = writer.store.table.get(key)?;
            whole = whole_map(cx, writer.store, key, &held)?;
        }
    }
    if !whole.is_expired() {
        writer.store.sign(cx, key, &mut whole);
    }
    writer.store.table.set_mirror(key, Some(whole.clone()));
    Some(whole)
}

/// As [`update`], for a record that shares its signature. Only its owner can sign the same record. The copy of another
/// node ranks just below it, so that it is replaced wherever the two meet.
fn update_copy(cx: &mut Cx<'_>, store: &mut Store, key: &Key, held: Record) -> Option<Record> {
    if !held.shares_signature() {
        return None;
    }
    let (me, mut copy) = (store.me(cx), held.clone());
    if held.stamp.owner != me {
        copy.stamp = held.stamp.just_below(&me);
    }
    let shown = store.table.mirrored(key).filter(|copy| !store.is_ahead(copy, clock(cx)));
    if let Some(shown) = shown.filter(|shown| order(shown, &copy).is_ge()) {
        if shown.value != held.value {
            // A concurrent write ranks between the two, so this node has to write the value again.
            copy.stamp = Stamp { start: held.stamp.start.saturating_sub(1), ..copy.stamp };
            store.sign(cx, key, &mut copy);
            store.put(cx, key, copy.clone());
            return Some(copy);
        }
        return None;
    }
    store.sign(cx, key, &mut copy);
    store.table.set_mirror(key, Some(copy.clone()));
    Some(copy)
}

/// Makes the last write of a key beat the map that older peers have. That is due if an entry has arrived after a higher one.
fn raise(cx: &mut Cx<'_>, writer: &mut Writer<'_>, key: &[u8], held: &Record, shown: &Stamp) {
    // A node whose id is taken makes no writes.
    if cx.mesh().check_id().is_err() {
        return;
    }
    let Some(overlay) = &held.overlay else { return };
    let mut stamp = in_own_name(cx, writer.store, &held.stamp).with_kind(Kind::Borrowed);
    stamp.time = stamp.time.max(clock(cx));
    if overlay.has_deltas() {
        stamp.term = stamp.term.max(shown.term).saturating_add(1);
    } else {
        stamp.start = stamp.start.min(shown.start).saturating_sub(1);
    }
    writer.touch(cx, key, Touch::new(stamp, overlay.last.follows, None));
}

/// The record that older releases would hold, without its signature. `None` while the value is missing here.
fn whole_map(cx: &mut Cx<'_>, store: &mut Store, key: &[u8], held: &Record) -> Option<Record> {
    let (overlay, mut stamp) = (held.overlay.as_ref()?, held.stamp.clone());
    if store.signs && store.is_own(&stamp) {
        // It has the true lease, so it beats the maps that other nodes sign.
        stamp.start = stamp.start.saturating_sub(1);
    } else if store.signs {
        stamp = in_own_name(cx, store, &stamp);
    }
    stamp.ttl = 0;
    if let Some(end) = held.expiry() {
        stamp.time = stamp.time.min(end - 1);
        stamp.start = stamp.start.min(stamp.time);
        stamp.ttl = (end - stamp.time) as u32;
    }
    if overlay.has_deltas() {
        // A union with an earlier map would bring a removed entry back.
        let removes = store.table.entries_of(key).any(|(_, entry)| entry.live().is_none());
        let itself = Base::new(key, Record::new(held.value.clone(), stamp.clone(), Source::OWN));
        let base = name_of(if removes { Some(&itself) } else { overlay.base.as_ref() });
        stamp = stamp.with_kind(Kind::WholeMap { base, is_borrowed: true });
    }
    let whole = Record::new(held.value.clone(), stamp, Source::OWN);
    match held.expiry() {
        _ if held.live().is_some() => Some(whole),
        Some(end) if end <= overlay.ended => Some(whole.to_lapsed(key, store.signs)),
        _ if overlay.base().is_some_and(Record::is_expired) => None,
        _ => Some(whole.to_deletion()),
    }
}
