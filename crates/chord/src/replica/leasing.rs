//! Runs the claims of this node: from the planner's decision to a lease.

use rs2p_base::{NodeId, Time};

use super::Replica;
use super::claim::{Claim, Progress};
use super::message::{ReplicaMessage, Report};
use super::owner::Owner;
use super::planner::Planner;
use super::promises::{Group, Promises};
use super::server::Notice;
use crate::context::Cx;
use crate::event::ChordEvent;
use crate::ring::Peers;
use crate::space::{Contact, Lease, Range, ceiling};

impl Replica {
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
            .take_if(|claim| !claim.on_report(from, number, report, is_handover))
            .is_some()
        {
            self.planner.on_failed();
        }
        self.needs_review = true;
    }

    /// A claim that has not taken the range out of service begins again, on the new terms.
    pub(super) fn on_recovery(&mut self) {
        self.claim.take_if(|claim| self.recovery.is_active() && !claim.has_claimed());
        self.needs_review = true;
    }

    /// Starts a claim if one is needed, and advances it.
    pub(super) fn review(
        &mut self,
        cx: &mut Cx<'_>,
        peers: &mut Peers,
        predecessor: Option<&Contact>,
    ) {
        let claim = self.claim.take();
        let Some(range) = self.assigned else {
            // The transfers of abandoned claims would delay the handover.
            self.transfers.on_commit(cx.id);
            self.transfers.forget_finished();
            // A ring that this node has only just met does not know its lease, and will not claim it.
            // But a group that includes other nodes needs its vote, even if it is only proposed.
            let is_shared = |group: &Group| group.contains(cx.id) && group.replicas.len() > 1;
            let is_needed = self.acceptor.promises.at(cx.id).groups().any(is_shared);
            if !is_needed && peers.has_strangers() && cx.config.replicas() > 1 {
                self.resign();
                self.acceptor.release(cx.id);
            }
            return self.planner = Planner::default();
        };
        // A range that has lost its owner must not wait for a copy of another one.
        let is_current = |it: &Claim| !it.range.exceeds(range) && !range.exceeds(it.assigned);
        let claim = claim.filter(|claim| claim.has_claimed() || is_current(claim));
        let (owner, is_recovering) = (self.server.owner(), self.recovery.is_active());
        let Some(mut claim) = claim.or_else(|| {
            self.planner.start(cx, peers, range, predecessor, owner, is_recovering).map(Box::new)
        }) else {
            return;
        };
        let held = (&self.store, &self.acceptor.copies);
        match claim.advance(cx, &mut self.outbox, peers, held, &mut self.transfers) {
            Progress::Waiting => self.claim = Some(claim),
            Progress::Probed => {
                self.acceptor.learn(cx, &claim.reports());
                if self.planner.decide(cx, peers, &mut claim, owner, is_recovering) {
                    (self.claim, self.needs_review) = (Some(claim), true);
                } else {
                    peers.clear_strangers();
                    self.planner.on_failed();
                }
            }
            Progress::Failed(culprits) => {
                culprits.into_iter().for_each(|id| self.planner.avoid(cx, id));
                self.planner.on_failed();
            }
            Progress::Obtained => {
                peers.clear_strangers();
                self.on_obtained(cx, &claim);
            }
        }
    }

    fn on_obtained(&mut self, cx: &mut Cx<'_>, claim: &Claim) {
        let reports = claim.reports();
        let commit = ReplicaMessage::Commit { end: claim.range.to, epoch: claim.group.epoch };
        self.outbox.extend(reports.0.iter().map(|(id, _)| (*id, commit.clone())));
        let parts = reports.parts(claim.range);
        let inherited = parts.iter().filter(|part| !reports.has_owners(part));
        let lost = parts.iter().filter(|part| !reports.has_survivors(part));
        self.server.notices.push_back(Notice::Leased {
            inherited: inherited.map(|part| part.range).collect(),
            lost: lost.map(|part| part.range).collect(),
        });
        self.planner.on_late(cx, &claim.late);
        if claim.terms.ends_recovery {
            self.recovery.on_obtained(&mut self.outbox, claim.range.to, claim.is_forced());
        }
        self.begin_lease(cx, claim.range, claim.group.clone(), claim.head);
        self.server.leave_behind(claim.behind());
    }

    /// `head`: the replicas have this node's changes up to here.
    pub(super) fn begin_lease(&mut self, cx: &mut Cx<'_>, range: Range, group: Group, head: u64) {
        let lease = Lease { range, epoch: group.epoch, until: Time::default() };
        tracing::debug!(epoch = lease.epoch, replicas = group.replicas.len(), "obtained a lease");
        self.server.begin(Owner::new(lease, group), &self.store, head);
        self.needs_review = true;
        cx.counts.leases += 1;
        cx.events.push(ChordEvent::Leased { range, epoch: lease.epoch });
    }
}
