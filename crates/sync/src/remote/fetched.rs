//! Applies the records of a fetch in one step, so that neither a reader nor the disk sees a part of them.

use rs2p_base::NodeId;
use rs2p_mesh::Received;

use super::Remote;
use super::records::{Delivery, Maps, Way};
use crate::compare::{Fetched, Outcome};
use crate::context::Cx;
use crate::difference::DifferenceCause;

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
        debug_assert!(!self.store.applies_fetch, "one fetch is applied at a time");
        // Tombstones among the records can move the horizon. That says nothing about the others.
        let horizon = self.store.horizon.clone();
        let delivery = Delivery { peer, way: Way::Fetch(&horizon) };
        let unsigned_before = self.store.counts.unsigned;
        let mut taken = 0;
        self.store.rejection = None;
        self.store.applies_fetch = true;
        // Only a first fetch can be undone after a crash, so only that one is saved in batches.
        self.store.journal.is_fetching = self.store.table.len() + self.store.table.dead() == 0;
        let mut maps = Maps::new();
        while let Some(message) = messages.pop() {
            self.store.defers_events = taken >= EVENTS_AT_ONCE;
            match self.take_records(cx, &message, delivery, &mut maps) {
                Some(count) => taken += count,
                None => self.store.counts.malformed += 1,
            }
        }
        if maps.len() as u64 >= EVENTS_AT_ONCE {
            self.store.defers_events = true;
        }
        taken += self.take_maps(cx, maps, delivery);
        self.store.defers_events = false;
        self.store.journal.is_fetching = false;
        self.store.applies_fetch = false;
        self.store.forget_deletions(cx);
        self.store.counts.repaired += taken;
        let was_any_forged = self.store.counts.unsigned > unsigned_before;
        let forged = if was_any_forged { Some(DifferenceCause::Unsigned) } else { None };
        let outcome = Outcome { taken, rejection: self.store.rejection.or(forged) };
        self.comparisons.on_applied(cx, self.store, peer, is_last, outcome);
    }
}

/// The events of further records are emitted bit by bit. Together, they would take more memory than the records.
const EVENTS_AT_ONCE: u64 = 4_096;
