//! What an owner answers to listings. Each takes a bounded step, and names the place at which to continue.
//!
//! The store indexes its keys in byte order, so a listing or a watch of a prefix reads only the
//! keys that match. If many do, the store walks along the ring instead.

use bytes::Bytes;
use rs2p_base::NodeId;
use rs2p_wire::RawValue;

use super::execute::needs_confirmation;
use crate::context::Cx;
use crate::replica::Permit;
use crate::route::{Answer, Item, Op, Order};
use crate::space::{Expiry, Range, Signed, ZERO};

/// Lists the keys with a prefix, or `counts` them, from a point up to the end of the owner's range or of the ring, or up
/// to a part with unknown keys.
pub(super) fn list(permit: &Permit<'_>, from: NodeId, prefix: &[u8], counts: bool) -> Answer {
    let store = permit.store();
    let mut next = Some(permit.end_of_known()).filter(|end| *end > from);
    let (mut keys, mut bytes, mut count): (Vec<Bytes>, _, _) = (Vec::new(), 0, 0);
    for (scanned, (slot, record)) in
        store.candidates(Range { from, to: next.unwrap_or(ZERO) }, prefix).enumerate()
    {
        if (keys.len() >= MAX_KEYS || bytes >= MAX_BYTES || scanned >= MAX_SCANNED)
            && slot.point() > from
        {
            next = Some(slot.point());
            break;
        }
        if let Some(key) = record.listed()
            && key.starts_with(prefix)
            && record.expiry() != Some(Expiry::LOCK)
        {
            count += 1;
            if !counts {
                bytes += key.len();
                keys.push(Bytes::copy_from_slice(key));
            }
        }
    }
    let page = if counts { Answer::Counted { count, next } } else { Answer::Listed { keys, next } };
    permit.qualify(next.unwrap_or(ZERO), page)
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
    let (most, now) = (share(range, order.limit), cx.mesh.network_time(cx.now));
    let (mut items, mut bytes, mut last) = (Vec::new(), 0, None);
    for (scanned, (slot, held)) in store.sorted(prefix, order.after.as_deref()).enumerate() {
        let expiry = held.expiry();
        let is_listed = range.contains(slot.point()) && expiry != Some(Expiry::LOCK);
        if is_listed && (items.len() >= most || bytes >= 4 * MAX_BYTES) || scanned >= MAX_SCANNED {
            return Answer::Sorted { items, until: last.map(Bytes::copy_from_slice), next };
        }
        last = held.key();
        let Some(key) = last.filter(|_| is_listed) else { continue };
        // A read does more for these.
        let needs_read = Signed::is_key(key)
            || expiry.is_some_and(|it| it.has_passed(now))
            || needs_confirmation(permit, slot, held.version());
        let value = store.peek(held).filter(|value| value.len() <= Op::SMALL && !needs_read);
        bytes += key.len() + value.as_ref().map_or(0, RawValue::len);
        items.push(Item { key: Bytes::copy_from_slice(key), value, expiry });
    }
    Answer::Sorted { items, until: None, next }
}

/// How many of so many keys a range has, with room for chance.
fn share(range: Range, limit: u64) -> usize {
    let width = range.to.to_words()[0].wrapping_sub(range.from.to_words()[0]).wrapping_sub(1);
    let expected = ((u128::from(limit) * (u128::from(width) + 1)) >> 64) as u64;
    expected.saturating_add(3 * expected.isqrt() + 4).min(limit).clamp(1, MAX_KEYS as u64) as usize
}

const MAX_KEYS: usize = 512;
const MAX_BYTES: usize = 32 << 10;
const MAX_SCANNED: usize = 8_192;
