//! Whom a step of a claim waits for, and for how long.
//!
//! While the range is in service, a step waits for every voter that is healthy.
//! Otherwise it ends when a quorum has replied and one grace period has passed, whatever delays the others. No step
//! waits for a dead voter.

use rs2p_base::{NodeId, Time};

use super::{Claim, Failure, LONGEST_PLAN, Outcome};
use crate::context::Cx;
use crate::marks::Mark;
use crate::replica::acceptor::Acceptor;
use crate::replica::fills::Fills;
use crate::replica::proposer::{Quorum, Step};
use crate::replica::quorum::Trust;
use crate::ring::{Peers, Reach};
use crate::space::Range;
use crate::timeouts::{GRACE, LONGEST_OUTAGE, STALLED, SUSPECT, UNREACHABLE};

impl Claim {
    /// `None` if the step ends without these voters.
    pub(super) fn wait_for(
        &mut self,
        cx: &mut Cx<'_>,
        peers: &mut Peers,
        fills: Option<&Fills>,
        awaited: Vec<NodeId>,
    ) -> Option<Outcome> {
        let has_timed_out = |id: &NodeId| {
            if self.has_claimed() {
                self.wait.ticks >= STALLED || self.wait.age >= LONGEST_OUTAGE
            } else {
                fills.is_some_and(|fills| fills.is_stalled(*id))
            }
        };
        let stalled = Vec::from_iter(awaited.iter().copied().filter(has_timed_out));
        if !stalled.is_empty() {
            return Some(Outcome::Failed(Failure::TimedOut(stalled)));
        }
        if awaited.is_empty() || self.has_claimed() && self.go_on_without(cx, peers, &awaited) {
            return None;
        }
        for id in &awaited {
            peers.expect_reply(cx, *id);
        }
        let is_lost = |id: &NodeId| *id != cx.id && self.reach(cx.now, peers, *id) != Reach::Live;
        let lost = Vec::from_iter(awaited.into_iter().filter(is_lost));
        if lost.is_empty() {
            Some(self.wait_or_postpone())
        } else {
            Some(Outcome::Failed(Failure::VoterLost(lost)))
        }
    }

    pub(super) fn wait_or_postpone(&self) -> Outcome {
        if self.step() == Step::Planned && self.wait.age >= LONGEST_PLAN {
            Outcome::Failed(Failure::Postponed)
        } else {
            Outcome::Waiting
        }
    }

    pub(super) fn reach(&self, now: Time, peers: &Peers, id: NodeId) -> Reach {
        // The claimant's own range is out of service too, and waits no longer for a late voter than for a dead one.
        let patience = if peers.is_transferring(now, id) { QUEUED_VOTE } else { OVERDUE_VOTE };
        let is_overdue = self.has_claimed() && self.wait.ticks >= patience;
        if self.disconnected.contains(&id) || is_overdue && self.needs_only_for_its_end(id) {
            Reach::Dead
        } else if !is_overdue && self.recalled.contains(&id) && peers.answers(id) {
            Reach::Live
        } else {
            peers.reach(id)
        }
    }

    /// The next step ends this node's whole lease, so the claim first waits for whatever would prolong the outage:
    /// until a new successor has taken its part, and until the lease of a silent owner has expired.
    pub(super) fn keeps_serving(
        &self,
        cx: &Cx<'_>,
        peers: &Peers,
        acceptor: &Acceptor,
        fills: Option<&Fills>,
        served: Range,
    ) -> bool {
        // A merge must not wait: the successor may serve its part already.
        served.exceeds(self.range())
            && fills.is_some_and(Fills::awaits_successor)
            && !peers.has_strangers()
            || self.renewals.are_recent(cx, &self.proposer, &acceptor.leases)
    }

    /// Whether the other voters are a quorum for the beginning of the range, but not for all of it.
    fn needs_only_for_its_end(&self, voter: NodeId) -> bool {
        let others = self.proposer.reports().without(|id| id == voter);
        let obtainable = others.obtainable(self.range(), Trust::Runs);
        !self.is_forced() && obtainable.is_some_and(|range| range != self.range())
    }

    /// A pre-vote changes nothing, so it also ends without a quorum.
    pub(super) fn waits_for_reports(
        &mut self,
        cx: &Cx<'_>,
        peers: &Peers,
        fills: Option<&Fills>,
        awaited: &[NodeId],
    ) -> bool {
        // A long report, or one of 0.1.4, waits behind a page. Without that report, the copy would turn to another node.
        let is_copying = |id: &NodeId| {
            fills.is_some_and(|fills| fills.involves(*id))
                && peers.is_transferring(cx.now, *id)
                && self.reach(cx.now, peers, *id) == Reach::Live
        };
        if self.wait.age < LONGEST_OUTAGE && awaited.iter().any(is_copying) {
            return true;
        }
        // A node that cannot save does not report.
        let is_mute =
            |id| peers.is_failing(id) && !self.recalled.contains(&id) && self.wait.ticks >= GRACE;
        if self.wait.ticks >= LONGEST_PRE_VOTE
            || awaited
                .iter()
                .all(|id| self.reach(cx.now, peers, *id) == Reach::Dead || is_mute(*id))
        {
            return false;
        }
        let (reports, range) = (self.proposer.reports(), self.range());
        let is_served =
            reports.parts(range).iter().all(|part| reports.is_served(part, |id| peers.is_gone(id)));
        let has_quorum = reports.obtainable(range, Trust::Runs) == Some(range);
        if is_served && awaited.iter().any(|id| is_healthy(peers, *id)) {
            return true;
        }
        !(has_quorum && self.wait.is_grace_over())
    }

    /// Returns whether the step ends without these voters.
    fn go_on_without(&mut self, cx: &mut Cx<'_>, peers: &Peers, awaited: &[NodeId]) -> bool {
        // Where the quorum is a weak one, each healthy voter may have the only copy of a write.
        let are_failing = awaited.iter().all(|id| peers.is_failing(*id));
        let needed = if are_failing { self.proposer.quorum() } else { Quorum::Of(Trust::Runs) };
        if !self.proposer.is_quorum_without(awaited, needed) {
            return false;
        }
        let may_answer = awaited.iter().any(|id| self.reach(cx.now, peers, *id) == Reach::Live);
        if may_answer && !self.wait.is_grace_over() || !self.proposer.exclude(awaited) {
            return false;
        }
        cx.counts.marks.hit(Mark::Excluded);
        self.terms.members.retain(|id| !awaited.contains(id));
        self.late.extend(awaited);
        true
    }
}

/// A node that has withdrawn may not hear this one, and one that cannot save does not report. A dial may never succeed.
fn is_healthy(peers: &Peers, id: NodeId) -> bool {
    peers.contains(id) && !peers.is_gone(id) && !peers.is_failing(id)
}

/// Ticks after which a silent voter counts as dead, while the range is out of service.
const OVERDUE_VOTE: u32 = SUSPECT;
/// Ticks after which a silent voter counts as dead, if its vote can be waiting behind large messages.
const QUEUED_VOTE: u32 = 2 * OVERDUE_VOTE;
/// A pre-vote may need a dial.
const LONGEST_PRE_VOTE: u32 = UNREACHABLE;
