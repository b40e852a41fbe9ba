//! This node as a claimant: it runs one claim at a time, from the planner's decision to a lease.
//!
//! # Why this is safe
//!
//! - **A claimant finds every acknowledged write.** A majority of the group has stored it, in a
//!   round or in step 5, and a quorum contains one of these replicas. That replica stored the write
//!   before its handover, because it rejects the old epoch afterwards. The claimant fetches from
//!   the whole quorum, so replicas that are behind do no harm.
//! - **A previous owner completes no new round.** Every majority of its group contains a replica
//!   that rejects its epoch. It therefore acknowledges no further write, and cannot renew its
//!   lease. If it loses only the end of its range, it drops the waiting answers for those points,
//!   and all that show a range: listings, counts and changes.
//! - **A previous owner returns no outdated value.** It has sent a handover, or its lease has
//!   expired before the claimant serves: a replica of the quorum has stored the round that last
//!   renewed the lease. Claimant and replicas count ticks of their timers, so this relies on the
//!   rates of the clocks, not on their times. The clock of a suspended machine can stand still, so
//!   `consistency` confirms each read instead.
//! - **No group is overlooked.** A group serves only after quorums of the groups before it have
//!   saved its proposal. A claimant that asks an outdated group therefore learns of the next one.
//!   Steps 3 and 5 are the two phases of Paxos; the change of groups follows Gilbert, Lynch and
//!   Shvartsman, "RAMBO", 2010.
//! - **A reported write is final.** Successive owners can each leave an incomplete write on a
//!   minority, and the later one can appear after the earlier one was reported (figure 8 of the
//!   Raft paper). An owner therefore moves a record into its own epoch before it acknowledges a
//!   repeated write, unless no epoch lies in between.
//! - **So is a value that was read**, with `consistency`. A group lists its *doubts*: the replicas
//!   of earlier groups that no claim has heard since, each with its epochs. A read moves a record
//!   only if such a replica may have hidden it, and one that is still missing may hide a later
//!   write. Once all have reported, reads write nothing. A node sends records in a transfer only
//!   after it has saved them, so no other node hides more. After a forced claim, or a group without
//!   doubts from an earlier release, all older records are in doubt, and each is moved once.
//! - **A restart breaks no promise.** A node saves promises, proposals and writes before it
//!   confirms them, and has no lease after a restart. A store that is declared old counts towards
//!   no majority; if all replicas report, one that still has the write is enough. The same protects
//!   against an old store that is not declared, as long as the other replicas are reachable.
//!
//! Apart from that last case, the failure detector and the ring appear in none of these arguments.
//! Their mistakes cost time, but no data.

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
