//! Applies the [rules of older releases](whole_maps) to the deltas and maps that have their form.

use rs2p_base::Authentication;
use rs2p_mesh::Received;
use rs2p_wire::MainFlag;

use super::signed_if_own;
use crate::compare::Comparisons;
use crate::context::{Cx, clock, limits};
use crate::key::position;
use crate::legacy::Legacy;
use crate::legacy::whole_maps::{self, Applied, Delta, Entries, whole};
use crate::merge_rule::order;
use crate::messages::Trailer;
use crate::proof::is_signed;
use crate::record::Record;
use crate::store::{Store, Verdict};

/// Passes received writes to the store, and unites those that an older release would unite.
pub(crate) struct Older<'a> {
    pub(crate) store: &'a mut Store,
    pub(crate) legacy: &'a mut Legacy,
    pub(crate) comparisons: &'a mut Comparisons,
}

impl Older<'_> {
    /// Holds the result of a delta without a patch, or merges the delta into a map that its author did not know.
    pub(crate) fn judge_delta(
        &mut self,
        cx: &mut Cx<'_>,
        received: &Received,
        key: &[u8],
        entries: Entries,
        Trailer { stamp, content: digest, signature }: Trailer,
    ) -> Verdict {
        let (held, limits, leasing) =
            (self.store.table.get(key).as_ref().map(whole), limits(cx), self.store.config.leasing);
        let record = Record::new(None, stamp, self.store.source(received));
        let delta = Delta { record, entries, digest };
        let is_caught_up = self.comparisons.catch_up.is_complete;
        let record = match whole_maps::apply(held.as_ref(), delta, leasing, is_caught_up, &limits) {
            Applied::Lost => return Verdict::Lost,
            Applied::Exact(mut record) => {
                record.signature = signature.map(Box::new);
                return self.store.adopt(cx, key, record, false);
            }
            Applied::Unknown => {
                self.comparisons.fetch_keys(cx, self.store, received.neighbour(), [position(key)]);
                return Verdict::Known;
            }
            Applied::United(record) => record,
        };
        if self.store.signs && !is_signed_broadcast(cx, received) {
            self.store.counts.unsigned += 1;
            return Verdict::Forged;
        }
        // With leases, legacy peers have rejected the delta.
        let before = self.legacy.before_change(self.store, key).filter(|_| leasing);
        let verdict = self.adopt_merged(cx, key, record);
        self.legacy.pass_on(self.store, key, before.filter(|_| verdict == Verdict::Taken), None);
        verdict
    }

    /// As [`Store::adopt`]. If both records are whole maps from concurrent deltas, the winner also gets the entries
    /// that only the other one has.
    pub(crate) fn adopt(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        record: Record,
        is_proven: bool,
    ) -> Verdict {
        let held = self.store.table.get(key);
        if held.as_ref().is_some_and(|held| whole_maps::has_merged_more(held, &record)) {
            return Verdict::Lost;
        }
        // An unsigned result of deltas would remove these patches, and their authors would never receive it.
        let first = record.patches().next().map(|patch| patch.stamp.term);
        if held
            .as_ref()
            .zip(first)
            .is_some_and(|(held, first)| held.is_merged && first <= held.stamp.term)
        {
            if !is_proven && !self.verify(cx, key, &record) {
                return Verdict::Forged;
            }
            let record = signed_if_own(cx, self.store, key, whole(&record));
            return self.adopt(cx, key, record, true);
        }
        let siblings = held.as_ref().zip(record.base()).and_then(|(held, new)| {
            let own = whole_maps::rival(held, new)?;
            whole_maps::are_siblings(&own, new, || doubts_date(cx, self.store, held))
                .then_some((own, new))
        });
        let Some((own, new)) = siblings else {
            return self.store.adopt(cx, key, record, is_proven);
        };
        let verdict = self.store.adopt(cx, key, record.clone(), is_proven);
        let limits = limits(cx);
        let has_lost_patches =
            held.is_some_and(|it| it.history.is_some() && it.stamp.term == own.stamp.term);
        let united = match verdict {
            Verdict::Refused | Verdict::Forged => None,
            _ if order(new, &own).is_gt() => whole_maps::unite(new, &own, &limits),
            _ => whole_maps::unite(&own, new, &limits).or(has_lost_patches.then_some(own)),
        };
        let Some(united) = united else { return verdict };
        let is_checked = !self.store.signs || is_proven || verdict == Verdict::Taken;
        if !is_checked && !self.verify(cx, key, &record) {
            return Verdict::Forged;
        }
        match self.adopt_merged(cx, key, Record { source: record.source, ..united }) {
            Verdict::Taken => Verdict::Taken,
            _ => verdict,
        }
    }

    /// Whether a record has all its signatures. Counts it if not.
    fn verify(&mut self, cx: &mut Cx<'_>, key: &[u8], record: &Record) -> bool {
        let local = cx.mesh().local();
        let is_signed = is_signed(key, record, local.protocol_text(), &local.config().limits);
        self.store.counts.unsigned += u64::from(!is_signed);
        is_signed
    }

    /// Holds a map with the entries of two writes, which only its owner can sign.
    fn adopt_merged(&mut self, cx: &mut Cx<'_>, key: &[u8], record: Record) -> Verdict {
        let record = signed_if_own(cx, self.store, key, record);
        self.comparisons.plan_spreading(cx);
        self.store.adopt(cx, key, record, true)
    }
}

/// Whether a record is ahead by this node's clock, or by those of all its peers.
fn doubts_date(cx: &mut Cx<'_>, store: &Store, record: &Record) -> bool {
    let (now, clock, mesh) = (cx.now().as_secs(), clock(cx), cx.mesh());
    let skew = mesh.peers().filter_map(|peer| mesh.link(peer.link)?.clock_skew()).max();
    store.is_ahead(record, clock.min(skew.map_or(clock, |it| now.saturating_add_signed(it))))
}

/// Whether a message is a broadcast that its sender has signed.
fn is_signed_broadcast(cx: &mut Cx<'_>, received: &Received) -> bool {
    if received.message().is_verified() {
        return true;
    }
    let context = cx.mesh().local().protocol_text().clone();
    received.kind() == MainFlag::Broadcast
        && Authentication::new(None, Some(context)).check(received.message(), &limits(cx)).is_ok()
}
