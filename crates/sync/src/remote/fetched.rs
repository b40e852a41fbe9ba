//! Applies the records of a fetch in one step, so that neither a reader nor the disk sees a part of them.

use rs2p_base::NodeId;
use rs2p_mesh::Received;

use super::Remote;
use super::records::{Delivery, Way};
use crate::compare::Fetched;
use crate::context::Cx;

impl Remote<'_> {
    /// A peer has sent records in a comparison.
    pub(crate) fn on_records(&mut self, cx: &mut Cx<'_>, received: &Received) {
        let peer = received.neighbour();
        if let Some(fetched) = self.comparisons.on_records(cx, self.store, peer, received.message())
        {
            self.apply(cx, peer, fetched);
        }
    }

    /// A peer has sent another message of a comparison.
    pub(crate) fn on_comparison(&mut self, cx: &mut Cx<'_>, received: &Received, flag: u64) {
        if let Some(fetched) = self.comparisons.on_comparison(cx, self.store, received, flag) {
            self.apply(cx, received.neighbour(), fetched);
        }
    }

    /// Holds the records that a fetch has staged, and tells the comparison what has become of them.
    fn apply(&mut self, cx: &mut Cx<'_>, peer: NodeId, Fetched { mut messages, is_last }: Fetched) {
        let mut delivery = Delivery::new(peer, Way::Fetch);
        while let Some(message) = messages.pop() {
            self.take_records(cx, &message, &mut delivery);
        }
        let outcome = self.take_maps(cx, delivery);
        // The comparison needs the hash without the tombstones that are to be forgotten.
        self.store.forget_deletions(cx);
        self.store.counts.repaired += outcome.taken;
        self.comparisons.on_applied(cx, self.store, peer, is_last, outcome);
    }
}
