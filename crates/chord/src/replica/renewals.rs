//! With availability, an owner reads without a round until its lease expires. A claimant learns from its voters when
//! they have last renewed the lease of an owner that does not answer, and serves only when that is over.
//!
//! This wait is usually over before it begins: a frozen owner takes longer to become suspect than
//! its lease takes to expire.

use rs2p_base::{NodeId, VecMap};

use super::leases::{Leases, ticks_left};
use super::proposer::Proposer;
use crate::config::Partition;
use crate::context::Cx;
use crate::ring::Peers;

/// For each voter that has reported or promised, the ticks until the last round that it has stored is as old as a lease.
#[derive(Debug, Default)]
pub(super) struct Renewals(VecMap<NodeId, u32>);

impl Renewals {
    /// A voter renews no earlier lease after its promise, so the wait for that lease runs beside the wait for other voters.
    /// Its report in the pre-vote only predicts that wait.
    pub(super) fn note(&mut self, cx: &Cx<'_>, peers: &Peers, proposer: &Proposer) {
        for (id, report) in proposer.reports().0 {
            // Releases up to 0.1.1 overlook their last run, and owners before the range.
            let is_exact = id == cx.id || peers.knows_branches(id);
            if is_exact && proposer.is_done(id) && !self.0.contains_key(&id) {
                self.0.insert(id, ticks_left(report.quiet));
            }
        }
    }

    pub(super) fn on_tick(&mut self) {
        for ticks in self.0.values_mut() {
            *ticks = ticks.saturating_sub(1);
        }
    }

    /// The ticks until the leases of owners that have not answered have expired.
    pub(super) fn expiry(&self, cx: &Cx<'_>, proposer: &Proposer, leases: &Leases) -> u32 {
        self.expiry_with(cx, proposer, leases, |left| left)
    }

    /// Whether the wait after the promises would be shorter if the claim asked for them later.
    pub(super) fn are_recent(&self, cx: &Cx<'_>, proposer: &Proposer, leases: &Leases) -> bool {
        self.expiry(cx, proposer, leases) > self.expiry_with(cx, proposer, leases, |_| 0)
    }

    /// `change` applies to the ticks of each voter.
    fn expiry_with(
        &self,
        cx: &Cx<'_>,
        proposer: &Proposer,
        leases: &Leases,
        change: impl Fn(u32) -> u32,
    ) -> u32 {
        match cx.config.partition {
            // An owner answers nothing without a round, whatever its lease says.
            Partition::Consistency => 0,
            Partition::Availability => {
                let left = |id| self.0.get(&id).map_or(ticks_left(0), |it| change(*it));
                proposer.reports().lease_ticks(proposer.range(), left, |it| leases.has_resigned(it))
            }
        }
    }
}
