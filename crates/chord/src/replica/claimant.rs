//! This node as a claimant: it runs one claim at a time, from the planner's decision to a lease.

use std::time::Duration;

use rs2p_base::NodeId;

use super::acceptor::Acceptor;
use super::claim::{Claim, Progress};
use super::message::{Outbox, ReplicaMessage, Report};
use super::owner::Owner;
use super::planner::Planner;
use super::promises::Promises;
use super::recovery::Recovery;
use crate::context::Cx;
use crate::ring::Peers;
use crate::space::{Contact, Range, ceiling};
use crate::storage::Store;

#[derive(Debug, Default)]
pub(super) struct Claimant {
    pub(super) claim: Option<Box<Claim>>,
    pub(super) planner: Planner,
    pub(super) recovery: Recovery,
    /// Whether something has happened on which a claim depends.
    pub(super) is_due: bool,
}

impl Claimant {
    pub(super) fn needs_ticks(&self) -> bool {
        self.claim.is_some() || self.planner.is_pausing()
    }

    pub(super) fn on_report(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        number: u64,
        report: Report,
        is_handover: bool,
    ) {
        if report.promises.len() > Promises::MAX_SEGMENTS
            || !report.promises.iter().all(|(_, it)| it.is_valid() && it.epoch <= ceiling(cx.now))
        {
            cx.counts.malformed += 1;
        } else if self
            .claim
            .take_if(|it| !it.on_report(from, number, report, is_handover))
            .is_some()
        {
            self.planner.on_failed();
        }
        self.is_due = true;
    }

    /// This node has granted a claim.
    pub(super) fn on_granted(&mut self, me: NodeId, range: Range) {
        self.claim.iter_mut().for_each(|claim| claim.postpone(false));
        self.claim.take_if(|claim| range.from != me && claim.range.overlaps(range));
        self.is_due = true;
    }

    /// A claim that has not taken the range out of service begins again, on the new terms.
    pub(super) fn on_recovery(&mut self) {
        self.claim.take_if(|claim| self.recovery.is_active() && !claim.has_claimed());
        self.is_due = true;
    }

    /// `stalled`: replicas that should be replaced.
    pub(super) fn on_tick(&mut self, cx: &Cx<'_>, stalled: &[NodeId]) {
        self.planner.avoid(cx, stalled, STALLED_FOR);
        self.is_due |= !stalled.is_empty() || self.needs_ticks();
        self.claim.iter_mut().for_each(|claim| claim.on_tick());
        self.planner.on_tick();
    }

    /// Starts a claim of the assigned range, if one is needed.
    pub(super) fn start(
        &mut self,
        cx: &mut Cx<'_>,
        peers: &mut Peers,
        range: Range,
        predecessor: Option<&Contact>,
        owner: Option<&Owner>,
    ) {
        // A range that has lost its owner must not wait for a copy of another one.
        let is_current = |it: &Claim| !it.range.exceeds(range) && !range.exceeds(it.assigned);
        let is_recovering = self.recovery.is_active();
        self.claim.take_if(|_| self.planner.should_yield(peers));
        self.claim =
            self.claim.take().filter(|it| it.has_claimed() || is_current(it)).or_else(|| {
                self.planner
                    .start(cx, peers, range, predecessor, owner, is_recovering)
                    .map(Box::new)
            });
    }

    /// Returns the claim once it has obtained its range.
    pub(super) fn advance(
        &mut self,
        cx: &mut Cx<'_>,
        out: &mut Outbox,
        peers: &mut Peers,
        store: &mut Store,
        acceptor: &mut Acceptor,
        owner: Option<&Owner>,
    ) -> Option<Box<Claim>> {
        let mut claim = self.claim.take()?;
        match claim.advance(cx, out, peers, store, acceptor) {
            Progress::Waiting => self.claim = Some(claim),
            Progress::Probed => {
                acceptor.learn(cx, &claim.reports());
                if self.planner.decide(cx, peers, &mut claim, owner, self.recovery.is_active()) {
                    (self.claim, self.is_due) = (Some(claim), true);
                } else {
                    self.end_merge(peers);
                    self.planner.on_failed();
                }
            }
            Progress::Failed(culprits) => {
                self.planner.avoid(cx, &culprits, STALLED_FOR);
                self.planner.on_failed();
            }
            Progress::Obtained => {
                let commit =
                    ReplicaMessage::Commit { end: claim.range.to, epoch: claim.group.epoch };
                out.extend(claim.reports().0.iter().map(|(id, _)| (*id, commit.clone())));
                self.planner.on_obtained(cx, claim.group.replicas.len(), claim.is_forced());
                self.end_merge(peers);
                // The next claim would wait for them as well.
                self.planner.avoid(cx, &claim.late, LATE_FOR);
                if claim.terms.ends_recovery {
                    self.recovery.on_obtained(out, claim.range.to, claim.is_forced());
                }
                return Some(claim);
            }
        }
        None
    }

    /// A node that is still alone has none of the other members' writes: their reports were too late for its probe.
    fn end_merge(&self, peers: &mut Peers) {
        if !self.planner.is_isolated() {
            peers.clear_strangers();
        }
    }
}

/// For how long a node is avoided that has stalled a claim or a write, and one that was only late.
const STALLED_FOR: Duration = Duration::from_secs(30);
const LATE_FOR: Duration = Duration::from_secs(5);
