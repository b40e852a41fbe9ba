//! What the compatibility module sees of the other modules.

use super::Node;
use crate::legacy::{Legacy, Records, View};
use crate::replica::Store;
use crate::route::Calls;
use crate::space::{Range, Record, Slot};

impl Node {
    pub(super) fn legacy(&mut self) -> (&mut Legacy, &mut Calls, View<'_>) {
        let assigned = self.member.range();
        let view = View {
            records: self.replica.store(),
            leased: self.replica.lease().map(|lease| lease.range),
            assigned,
            has_ring: assigned.is_some() || self.peers.members().next().is_some(),
            is_leaving: self.lifecycle.is_leaving(),
        };
        (&mut self.legacy, &mut self.calls, view)
    }
}

impl Records for Store {
    fn record(&self, slot: Slot) -> Option<&Record> {
        self.get(slot)
    }

    fn next_slot(&self, range: Range, after: Option<Slot>) -> Option<Slot> {
        self.iter(range, after).next().map(|(slot, _)| slot)
    }

    fn last_change(&self) -> u64 {
        self.head()
    }

    fn next_change(&self, after: u64) -> Option<(u64, Slot)> {
        self.changes_after(after).next()
    }
}
