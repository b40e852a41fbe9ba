//! The messages of a claim, in the order of its steps: pre-vote, prepare, accept and commit.
//!
//! A claimed range begins at its claimant, so `range.from` is the sender of a request.

use std::collections::BTreeSet;

use rs2p_base::NodeId;

use crate::context::Cx;
use crate::replica::acceptor::AcceptRequest;
use crate::replica::message::{Leased, ReplicaMessage, Report};
use crate::replica::numbers::Epoch;
use crate::replica::{Recovered, Replica, transfer};
use crate::ring::Peers;
use crate::space::Range;
use crate::storage::{Room, Store};

impl Replica {
    /// Tells a claimant what this node knows about a range, and promises nothing.
    pub(super) fn on_pre_vote(
        &mut self,
        cx: &mut Cx<'_>,
        peers: &mut Peers,
        number: u64,
        range: Range,
    ) {
        let is_own_claim = range.from == cx.id;
        // The claimant would count on a vote that this node cannot save.
        if !is_own_claim && self.acceptor.disk.cannot_vote(cx) {
            return;
        }

        let mut report = self.report(cx, peers, range);
        report.is_large = transfer::is_large(&self.store, range);
        report.current = if self.intake.has_legacy_peers {
            // Beside legacy peers, a transfer cannot use checkpoints.
            Some(Vec::new())
        } else {
            Some(self.acceptor.copies.current(range))
        };
        // The claimant may have been paused or cut off while they left.
        report.departed = departed_replicas(peers, &report);
        report.leased = self.lease().map(|lease| leased(&self.store, lease.range, range));

        // This node may have to copy the range, so the claimant has to know whether it fits.
        let lacks_records = !is_own_claim && (report.head == 0 || report.is_partial);
        let room = if lacks_records { self.store.room(cx, range) } else { None };
        self.outbox.push_back((range.from, ReplicaMessage::Report { number, report, room }));
    }

    /// A voter has answered a pre-vote of this node, or has rejected a later step.
    pub(super) fn on_report(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        number: u64,
        report: Report,
        room: Option<Room>,
    ) {
        if let Some(room) = room {
            self.claimant.on_room(cx, &self.store, from, room);
        }
        let is_promise = false;
        self.claimant.on_report(cx, &mut self.outbox, from, number, report, is_promise);
    }

    /// Phase 1 of Paxos: promises to reject lower epochs in a range, or rejects the claim.
    pub(super) fn on_prepare(
        &mut self,
        cx: &mut Cx<'_>,
        peers: &mut Peers,
        number: u64,
        range: Range,
        epoch: Epoch,
    ) {
        let report = self.report(cx, peers, range);
        // A claim has to end at the first live member within its range. But an owner may renew its
        // lease while a new member still copies a part of it.
        let is_occupied = report.occupant.is_some() && !self.acceptor.promises.is_owned(range);
        if is_occupied {
            return self.reject_claim(range.from, number, report);
        }
        let is_granted = self.acceptor.grant(cx, range, epoch);
        if !is_granted {
            return self.reject_claim(range.from, number, report);
        }

        // The promise is saved with the records. It counts as a change, for which the reply waits.
        self.store.touch();
        if self.acceptor.has_left || !cx.config.partition.has_volatile_writes() {
            self.departure.on_promise(range, epoch, &self.acceptor.copies, report.head);
        }
        self.reply_when_saved(cx, range.from, ReplicaMessage::Promise { number, report });

        // The promise also binds this node's own claim, and its own lease.
        self.claimant.on_granted(&mut self.outbox, cx.id, range);
        self.hand_over(range);
    }

    /// A voter has granted the claim of this node.
    pub(super) fn on_promise(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        number: u64,
        report: Report,
    ) {
        let is_promise = true;
        self.claimant.on_report(cx, &mut self.outbox, from, number, report, is_promise);
    }

    /// Fetches the records of a claimant. With a proposal, this is phase 2 of Paxos.
    pub(super) fn on_accept(&mut self, cx: &mut Cx<'_>, peers: &mut Peers, request: AcceptRequest) {
        let AcceptRequest { number, range, .. } = request;
        // This node has granted a later claim since its promise, or has restarted. It says so,
        // because the claimant would otherwise wait for it.
        if let Some(group) = &request.proposal
            && self.acceptor.promises.granted(range, group.epoch) != Some(range)
        {
            let report = self.report(cx, peers, range);
            return self.reject_claim(range.from, number, report);
        }
        self.acceptor.on_accept(&mut self.outbox, request);
        self.acceptor.accept(cx, &mut self.outbox, &mut self.store, range.from);
    }

    /// The group that a claimant has proposed in this epoch replaces all earlier ones.
    pub(super) fn on_commit(&mut self, cx: &mut Cx<'_>, peers: &Peers, range: Range, epoch: Epoch) {
        let owner = range.from;
        self.acceptor.on_commit(cx, &mut self.store, range, epoch);
        self.acceptor.copies.confirm(owner, epoch);
        self.acceptor.transfers.on_commit(owner);
        self.departure.on_commit(cx, peers, &self.acceptor.promises, owner, epoch);
        self.has_regrouped = true;
    }

    /// An owner has given up its lease, so no claim has to wait until that expires.
    pub(super) fn on_resign(&mut self, from: NodeId, epoch: Epoch) {
        self.acceptor.leases.on_resigned(from, epoch);
        self.claimant.is_due = true;
    }

    /// A recovery travels once around the ring, and it is the turn of this node.
    pub(super) fn on_recover(
        &mut self,
        cx: &mut Cx<'_>,
        peers: &Peers,
        from: NodeId,
        number: u64,
        so_far: Recovered,
    ) {
        if !self.is_assigned() {
            return;
        }
        if from != cx.id && peers.is_gone(from) {
            return;
        }
        self.claimant.recovery.on_turn(cx, number, so_far);
        self.claimant.on_recovery(&mut self.outbox);
    }

    fn report(&self, cx: &mut Cx<'_>, peers: &mut Peers, range: Range) -> Report {
        self.acceptor.report(cx, peers, &self.store, self.is_assigned(), range)
    }

    /// A `Report` in the place of a `Promise` or an `Accepted` ends the attempt of the claimant.
    fn reject_claim(&mut self, claimant: NodeId, number: u64, report: Report) {
        self.outbox.push_back((claimant, ReplicaMessage::Report { number, report, room: None }));
    }
}

/// The replicas in the groups of a report that have left the ring on purpose.
fn departed_replicas(peers: &Peers, report: &Report) -> Vec<NodeId> {
    let groups = report.promises.iter().flat_map(|(_, promise)| promise.groups());
    let replicas = BTreeSet::from_iter(groups.flat_map(|group| group.ids()));
    replicas.into_iter().filter(|id| peers.has_left(*id)).collect()
}

/// What a claimant needs to know about the lease of this node.
fn leased(store: &Store, owned: Range, claimed: Range) -> Leased {
    let ends_within = owned.contains(claimed.to) && claimed.to != owned.from;
    let rest = Range { from: claimed.to, to: owned.to };
    Leased { range: owned, has_large_rest: ends_within && transfer::is_large(store, rest) }
}
