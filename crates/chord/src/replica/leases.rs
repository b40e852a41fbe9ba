//! The leases that this node has renewed as a replica. With availability, an owner reads without a round until its
//! lease expires, so a takeover has to wait for that.

use rs2p_base::{NodeId, VecMap};

use crate::space::Range;
use crate::timeouts::LEASE_EXPIRED;

/// The ticks since the last round of each owner, until its lease has expired.
#[derive(Debug, Default)]
pub(super) struct Leases(VecMap<NodeId, u32>);

impl Leases {
    pub(super) fn on_round(&mut self, owner: NodeId) {
        self.0.insert(owner, 0);
    }

    pub(super) fn needs_ticks(&self) -> bool {
        !self.0.is_empty()
    }

    pub(super) fn on_tick(&mut self) {
        for ticks in self.0.values_mut() {
            *ticks += 1;
        }
        self.0.retain(|_, ticks| *ticks <= LEASE_EXPIRED);
    }

    /// For how many whole ticks no owner that a claim would displace has sent a round.
    pub(super) fn quiet(&self, claimed: Range) -> u64 {
        let displaced = self.0.iter().filter(|(owner, _)| displaces(claimed, **owner));
        displaced.map(|(_, ticks)| ticks.saturating_sub(1)).min().unwrap_or(LEASE_EXPIRED).into()
    }
}

pub(super) fn displaces(claimed: Range, owner: NodeId) -> bool {
    owner != claimed.from && claimed.contains(owner)
}

/// The ticks until a lease has expired, whose owner has been quiet for so many. The first can come at once.
pub(super) fn ticks_left(quiet: u64) -> u32 {
    u32::try_from(quiet)
        .ok()
        .filter(|it| *it < LEASE_EXPIRED)
        .map_or(0, |quiet| LEASE_EXPIRED - quiet + 1)
}
