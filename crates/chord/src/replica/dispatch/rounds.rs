//! The messages of a round: a replica stores a batch, and the owner counts its acknowledgement.

use rs2p_base::NodeId;

use crate::context::Cx;
use crate::replica::message::{Ack, Batch, ReplicaMessage};
use crate::replica::numbers::{Epoch, RoundNumber};
use crate::replica::owner::Acknowledged;
use crate::replica::{DiskState, Replica};
use crate::ring::Peers;
use crate::space::{Range, Record, Slot};

impl Replica {
    /// Stores a round of the owner at `range.from`, and acknowledges it once it is on the disk.
    pub(super) fn on_replicate(
        &mut self,
        cx: &mut Cx<'_>,
        peers: &Peers,
        range: Range,
        epoch: Epoch,
        number: RoundNumber,
        batch: Batch,
    ) {
        let from = range.from;
        // A round renews the lease. A suspect owner may not hear this node, and would keep its heir
        // waiting for that lease. If it does hear this node, it polls, and repeats the round.
        if cx.config.partition.has_read_leases()
            && peers.is_suspect(from)
            && self.acceptor.promises.granted(range, epoch).is_some()
        {
            return;
        }

        // A read sends a record again to learn whether it is saved. The acknowledgement must not
        // deny that only because the disk has failed to save other changes since.
        let needs_no_disk = batch
            .records
            .iter()
            .all(|(slot, record)| self.has_saved_before_failure(cx, *slot, record));
        for (_, record) in &batch.records {
            self.intake.results.note(record);
        }

        let rounds = (number, self.first_round_not_in_store(cx, from, number));
        let ack = self.acceptor.on_replicate(cx, &mut self.store, range, epoch, rounds, batch);
        // This node has refused a record. Without an acknowledgement, the owner replaces it.
        let Some(ack) = ack else { return };

        let reply = ReplicaMessage::Replicated { number, epoch, ack };
        if needs_no_disk {
            self.outbox.push_back((from, reply));
        } else {
            self.reply_when_saved(cx, from, reply);
        }
    }

    /// Stores the records of an urgent round. Its acknowledgement waits for the disk only if these do.
    pub(super) fn on_overtake(
        &mut self,
        cx: &mut Cx<'_>,
        range: Range,
        epoch: Epoch,
        (number, until): (u64, RoundNumber),
        records: Vec<(Slot, Record)>,
    ) {
        let slots = Vec::from_iter(records.iter().map(|(slot, _)| *slot));
        for (_, record) in &records {
            self.intake.results.note(record);
        }
        let ack = self.acceptor.on_overtake(cx, &mut self.store, range, epoch, until, records);
        let Some(ack) = ack else { return };

        let reply = ReplicaMessage::Overtaken { number, epoch, ack };
        let mut held = slots.into_iter().filter_map(|slot| self.store.get(slot));
        if held.all(|held| self.acceptor.disk.has(held.change())) {
            self.outbox.push_back((range.from, reply));
        } else {
            self.reply_when_saved(cx, range.from, reply);
        }
    }

    /// Counts the reply of a replica to a round of this node.
    pub(super) fn on_ack(
        &mut self,
        cx: &Cx<'_>,
        from: NodeId,
        number: Acknowledged,
        epoch: Epoch,
        ack: Ack,
    ) {
        let Some(owner) = &mut self.owner else { return };
        if owner.epoch() != epoch {
            return;
        }

        let range_before = owner.lease.range;
        let has_lease = owner.on_ack(cx, &mut self.answers, from, number, ack);
        if !has_lease {
            self.resign(cx.id);
            self.claimant.is_due = true;
            return;
        }

        // Each of these can call for a new claim. A replica that is behind can be filled now,
        // because it answers.
        let has_shrunk = owner.lease.range != range_before;
        if owner.is_outdated || has_shrunk || owner.is_behind(from) {
            self.claimant.is_due = true;
        }
    }

    /// Answers a poll. The reply waits for the disk like the acknowledgements, and so follows them.
    /// The owner concludes that the rounds which are still unacknowledged have not arrived.
    pub(super) fn on_poll(&mut self, cx: &mut Cx<'_>, from: NodeId, number: u64, epoch: Epoch) {
        self.reply_when_saved(cx, from, ReplicaMessage::Polled { number, epoch });
    }

    pub(super) fn on_polled(&mut self, from: NodeId, number: u64, epoch: Epoch) {
        if let Some(owner) = &mut self.owner
            && owner.epoch() == epoch
        {
            owner.on_polled(from, number);
        }
    }

    /// Whether this node continues on a disk that has failed, but had saved this very record.
    fn has_saved_before_failure(&self, cx: &Cx<'_>, slot: Slot, record: &Record) -> bool {
        let disk = &self.acceptor.disk;
        if !cx.config.partition.has_volatile_writes() || disk.state() != DiskState::Failed {
            return false;
        }
        let Some(held) = self.store.get(slot) else { return false };
        held.rank() == record.rank() && disk.has(held.change())
    }

    /// The round after `number`, or a later one if this node is the sender.
    fn first_round_not_in_store(
        &self,
        cx: &Cx<'_>,
        from: NodeId,
        number: RoundNumber,
    ) -> RoundNumber {
        let next = number.saturating_add(1);
        match &self.owner {
            // The store of the owner also has the rounds that it has not sent yet.
            Some(owner) if from == cx.id => owner.next_round().max(next),
            _ => next,
        }
    }
}
