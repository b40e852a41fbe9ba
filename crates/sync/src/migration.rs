//! Gives records from before the network had a key a place in today's order.
//!
//! Each node converts its own replica, and replicas can differ. The conversion therefore keeps the order of any
//! two writes of a key, whichever nodes convert them.

use crate::context::Cx;
use crate::key::{is_reserved, overlay_key};
use crate::owner::Owner;
use crate::record::{Record, Touch};
use crate::stamp::{Kind, Lease, Stamp, TERMS, period};
use crate::store::Store;

/// Signs the records that a node brings into a network that signs. Peers accept only the signature of a record's
/// owner, so this node becomes the owner. The leases of other nodes end.
///
/// That includes the deltas of rs2p 0.1.3, whose signatures cover all their entries at once.
pub(crate) fn sign_all(cx: &mut Cx<'_>, store: &mut Store) {
    let keys = store.table.records_where(Record::is_unsigned);
    if keys.is_empty() {
        return;
    }
    tracing::warn!(
        records = keys.len(),
        "the store has records without signatures: this node signs them, and becomes their owner"
    );
    let (me, leasing) = (store.me(cx), store.config.leasing);
    for key in keys {
        let Some(mut record) = store.table.get(&key) else { continue };
        if let Some(overlay) = &record.overlay {
            let mut overlay = overlay.with_touches(|touch| {
                let stamp = take_over(&borrowed(&touch.stamp, &me), true, &me, leasing);
                store.sign_touch(cx, &key, Touch { stamp, ..touch.clone() })
            });
            let base = overlay.base.as_mut().filter(|base| base.original.is_none());
            if let Some(base) =
                base.filter(|held| held.record.is_unsigned() && !held.record.is_expired())
            {
                sign(cx, store, (&key, &mut base.record), &me);
            }
            store.journal.note(&overlay_key(&key).into());
            record = overlay.into_record(record.value, record.source);
        } else {
            sign(cx, store, (&key, &mut record), &me);
        }
        store.journal.note(&key);
        store.table.insert(key, record);
    }
}

fn sign(cx: &mut Cx<'_>, store: &Store, (key, record): (&[u8], &mut Record), me: &Owner) {
    if record.is_expired() {
        // Its digest covers the former owner.
        *record = record.to_deletion();
    }
    if is_reserved(key) {
        record.stamp = borrowed(&record.stamp, me);
    }
    let has_lease = record.value.is_some() && !is_reserved(key);
    record.stamp = take_over(&record.stamp, has_lease, me, store.config.leasing);
    store.sign(cx, key, record);
}

/// The delta of another node does not become a write of this one, which could lose a conflict.
fn borrowed(stamp: &Stamp, me: &Owner) -> Stamp {
    if stamp.owner == *me { stamp.clone() } else { stamp.clone().with_kind(Kind::Borrowed) }
}

/// Within a term, the owner counts before the time, and each node names itself. So the time moves into `start`,
/// which counts before both: the lower one wins. The true owner wins over others that have the same write.
fn take_over(stamp: &Stamp, has_lease: bool, me: &Owner, leasing: bool) -> Stamp {
    let is_own = stamp.owner == *me;
    // A term can be one period ahead of its time.
    let begin = (stamp.term / TERMS).saturating_sub(1).saturating_mul(period(leasing));
    let seconds = stamp.time.saturating_sub(begin).min(2 * period(leasing));
    let recency = seconds * SEQUENCES + u64::from(stamp.count()).min(SEQUENCES - 1);
    let start = begin.min(stamp.time).saturating_sub(2 * recency + u64::from(is_own));
    let lease = if leasing && !is_own && has_lease { Lease::Released.into() } else { stamp.lease };
    Stamp { start, owner: me.clone(), lease, ..*stamp }
}

/// Writes of one key within a second that stay in order.
const SEQUENCES: u64 = 1 << 16;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rs2p_base::NodeId;
    use rs2p_wire::IdEncoding;

    use super::*;
    use crate::encoding::term_of_format_1;
    use crate::stamp::{LEASE, Write, highest_term};

    const NOW: u64 = 1_800_000_000;

    fn owner(number: u8) -> Owner {
        Owner::new(NodeId::from_bytes([number; NodeId::BYTES]), IdEncoding::Str)
    }

    proptest! {
        #[test]
        fn a_later_write_wins_whichever_nodes_take_over_the_two(
            writes in prop::collection::vec((1..4u8, prop_oneof![0..2u64, 0..4_000u64]), 2..12),
            signers in prop::collection::vec(1..5u8, 12),
            leasing: bool,
        ) {
            let (mut time, mut stamps) = (NOW, Vec::<Stamp>::new());
            for (author, pause) in writes {
                time += pause;
                let lease = if leasing { LEASE } else { 0 };
                let write = Write { owner: &owner(author), time, lease, ttl: 0 };
                let over = |held: &Stamp| write.over(held, true);
                stamps.push(stamps.last().map_or_else(|| write.first(), over));
            }
            let signed = stamps.iter().zip(signers).map(|(it, by)| take_over(it, false, &owner(by), leasing));
            let signed: Vec<_> = signed.collect();
            prop_assert!(signed.is_sorted_by(|one, two| one.cmp(two).is_lt()), "{signed:#?}");
            prop_assert!(signed.iter().all(|it| it.start <= it.time));
        }

        #[test]
        fn a_takeover_of_format_1_gets_a_higher_term(
            written in NOW..NOW + 8_000, after in 0..8_000u64, later in 0..8_000u64, count in 0..200u64,
        ) {
            let first = term_of_format_1((written - after) * 1_000 + count, written, true);
            let second = term_of_format_1(written * 1_000 + count + 1, written + later, true);
            prop_assert!(first < second && second < highest_term(written + later, true));
        }
    }
}
