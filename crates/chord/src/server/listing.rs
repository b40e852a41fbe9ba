//! What an owner answers to listings. Each takes a bounded step, and names the place at which to continue.
//!
//! The store indexes its keys in byte order, so a listing or a watch of a prefix reads only the
//! keys that match. If many do, the store walks along the ring instead.

use bytes::{Bytes, BytesMut};
use rs2p_base::NodeId;
use rs2p_wire::RawValue;

use super::execute::needs_confirmation;
use crate::context::Cx;
use crate::replica::{PAGE_BYTES, Permit};
use crate::route::{Answer, Item, Op, Order};
use crate::space::{Expiry, Range, Signed, ZERO};
use crate::storage::Held;

/// Lists the keys with a prefix in the order of the ring.
pub(super) fn keys(permit: &Permit<'_>, from: NodeId, prefix: &[u8]) -> Answer {
    let (mut keys, mut bytes) = (Vec::new(), 0);
    let mut shared = BytesMut::with_capacity(SHARED_BY_KEYS);
    let next = walk(permit, from, prefix, |key, _| {
        bytes += key.len();
        shared.extend_from_slice(key);
        keys.push(shared.split().freeze());
        keys.len() < MAX_KEYS && bytes < MAX_BYTES
    });
    permit.qualify(next.unwrap_or(ZERO), Answer::Listed { keys, next })
}

/// As [`keys`], with the values that need no wait.
pub(super) fn items(cx: &Cx<'_>, permit: &Permit<'_>, from: NodeId, prefix: &[u8]) -> Answer {
    let (mut items, mut bytes) = (Vec::new(), 0);
    let next = walk(permit, from, prefix, |key, held| {
        let length = held.size().saturating_sub(key.len());
        // A small value counts even if it is still on the disk: the next answer loads those that follow.
        bytes += ITEM_BYTES + key.len() + if length <= Op::SMALL { length } else { 0 };
        items.push(item(cx, permit, key, held));
        items.len() < MAX_KEYS && bytes < PAGE_BYTES
    });
    permit.qualify(next.unwrap_or(ZERO), Answer::Sorted { items, until: None, next })
}

pub(super) fn count(permit: &Permit<'_>, from: NodeId, prefix: &[u8]) -> Answer {
    let (count, next) = if prefix.is_empty() {
        let end = end(permit, from);
        (permit.store().count(from, end), end)
    } else {
        let mut count = 0;
        let next = walk(permit, from, prefix, |_, _| {
            count += 1;
            true
        });
        (count, next)
    };
    permit.qualify(next.unwrap_or(ZERO), Answer::Counted { count, next })
}

/// Visits the keys with a prefix, from a point up to the end of the owner's range or of the ring, or up to a part with
/// unknown keys. `visit` returns whether the answer has room for more. Returns the point at which to continue.
fn walk(
    permit: &Permit<'_>,
    from: NodeId,
    prefix: &[u8],
    mut visit: impl FnMut(&[u8], Held<'_>) -> bool,
) -> Option<NodeId> {
    let end = end(permit, from);
    let candidates = permit.store().candidates(Range { from, to: end.unwrap_or(ZERO) }, prefix);
    let mut has_room = true;
    for (scanned, (slot, held)) in candidates.enumerate() {
        if (!has_room || scanned >= MAX_SCANNED) && slot.point() > from {
            return Some(slot.point());
        }
        if let Some(key) = held.visible_key()
            && key.starts_with(prefix)
        {
            has_room = visit(key, held);
        }
    }
    end
}

/// Where the owner's range or its known keys end; `None` for the end of the ring.
fn end(permit: &Permit<'_>, from: NodeId) -> Option<NodeId> {
    Some(permit.end_of_known()).filter(|end| *end > from)
}

/// Lists the keys of the same part of the ring in their own order, with the values that need no wait.
pub(super) fn sorted(
    cx: &Cx<'_>,
    permit: &Permit<'_>,
    from: NodeId,
    prefix: &[u8],
    order: &Order,
) -> Answer {
    let store = permit.store();
    let next = Some(permit.lease().range.to).filter(|end| *end > from);
    let range = Range { from, to: next.unwrap_or(ZERO) };
    let most = share(range, order.limit);
    let (mut items, mut bytes, mut last) = (Vec::new(), 0, None);
    for (scanned, (slot, held)) in store.sorted(prefix, order.after.as_deref()).enumerate() {
        let is_listed = range.contains(slot.point()) && held.expiry() != Some(Expiry::LOCK);
        if is_listed && (items.len() >= most || bytes >= 4 * MAX_BYTES) || scanned >= MAX_SCANNED {
            return Answer::Sorted { items, until: last.map(Bytes::copy_from_slice), next };
        }
        last = held.key();
        if !is_listed {
            continue;
        }
        let Some(key) = last else { continue };
        let item = item(cx, permit, key, held);
        bytes += key.len() + item.value.as_ref().map_or(0, RawValue::len);
        items.push(item);
    }
    Answer::Sorted { items, until: None, next }
}

fn item(cx: &Cx<'_>, permit: &Permit<'_>, key: &[u8], held: Held<'_>) -> Item {
    let expiry = held.expiry();
    // A read does more for these.
    let needs_read = Signed::is_key(key)
        || expiry.is_some_and(|expiry| expiry.has_passed(cx.mesh.network_time(cx.now)))
        || needs_confirmation(permit, held.slot(), held.version());
    let value = permit.store().peek(held).filter(|value| value.len() <= Op::SMALL && !needs_read);
    let size =
        if value.is_none() { Some(held.size().saturating_sub(key.len()) as u64) } else { None };
    Item { key: Bytes::copy_from_slice(key), value, expiry, size }
}

/// How many of so many keys a range has, with room for chance.
fn share(range: Range, limit: u64) -> usize {
    let width = range.to.to_words()[0].wrapping_sub(range.from.to_words()[0]).wrapping_sub(1);
    let expected = ((u128::from(limit) * (u128::from(width) + 1)) >> 64) as u64;
    expected.saturating_add(3 * expected.isqrt() + 4).min(limit).clamp(1, MAX_KEYS as u64) as usize
}

const MAX_KEYS: usize = 512;
const MAX_BYTES: usize = 32 << 10;
/// What an item takes in an answer besides its key and its value.
const ITEM_BYTES: usize = 16;
/// The size of the allocations that listed keys share. One for each key would cost more than finding it.
const SHARED_BY_KEYS: usize = 2 << 10;
const MAX_SCANNED: usize = 8_192;
