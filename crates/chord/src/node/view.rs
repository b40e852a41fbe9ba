//! What the compatibility module sees of the other modules.

use super::Node;
use crate::legacy::{Legacy, View};
use crate::route::Calls;

impl Node {
    pub(super) fn legacy(&mut self) -> (&mut Legacy, &mut Calls, View<'_>) {
        let assigned = self.member.range();
        let view = View {
            records: self.replica.store(),
            leased: self.replica.lease().map(|lease| lease.range),
            assigned,
            has_ring: assigned.is_some() || self.peers.members().next().is_some(),
            is_leaving: self.lifecycle.is_leaving(),
            has_all_mirrors: self.mirrors.are_complete(),
        };
        (&mut self.legacy, &mut self.calls, view)
    }
}
