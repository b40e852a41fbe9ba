//! This node as a replica: it grants claims, and stores what the owners of ranges send.

use std::cmp::Reverse;

use bytes::Bytes;
use rs2p_base::{NodeId, Time, VecMap};

use super::availability::history::History;
use super::availability::leases::Leases;
use super::copies::Copies;
use super::disk::Disk;
use super::doubts::Doubts;
use super::message::{Ack, Batch, Outbox, ReplicaMessage, Report};
use super::numbers::{Epoch, RoundNumber};
use super::promises::{Group, Promises};
use super::quorum::Reports;
use super::transfer::{Transfers, fetch_records};
use crate::context::Cx;
use crate::ring::Peers;
use crate::space::{Range, RingId, Slot, ceiling};
use crate::storage::{DISK, GROUPS, RestoreError, Store, find_state};
use crate::timeouts::PROPOSAL_TIMEOUT;

#[derive(Debug, Default)]
pub(super) struct Acceptor {
    pub(super) promises: Promises,
    pub(super) copies: Copies,
    pub(super) transfers: Transfers,
    pub(super) disk: Disk,
    pub(super) leases: Leases,
    /// Whether this node has left the ring, and not joined it again.
    pub(super) has_left: bool,
    /// When this node has granted claims that are not yet committed, by claimant.
    granted: VecMap<NodeId, Time>,
    /// `Accept` messages that wait for records, by claimant.
    accepting: VecMap<NodeId, AcceptRequest>,
}

#[derive(Debug)]
pub(super) struct AcceptRequest {
    pub(super) number: u64,
    pub(super) range: Range,
    pub(super) head: Option<u64>,
    pub(super) proposal: Option<Group>,
}

impl Acceptor {
    /// Grants this node the first lease of a new ring.
    pub(super) fn create(
        &mut self,
        cx: &Cx<'_>,
        store: &Store,
        ring: RingId,
    ) -> Option<(Range, Group)> {
        let (range, epoch) =
            (Range { from: cx.id, to: cx.id }, Epoch::new(store.highest_epoch()).next());
        let replicas = vec![(cx.contact()?, self.disk.incarnation(cx))];
        let mut group = Group::new(epoch, replicas);
        if cx.config.partition.has_branches() {
            group.history = History::created(range, ring);
        } else {
            group.doubts = Some(Doubts::default());
        }
        self.grant(cx, range, epoch);
        self.promises.propose(range, &group);
        self.copies.begin(range, epoch, Some(store.head()));
        self.copies.confirm(cx.id, epoch);
        Some((range, group))
    }

    /// `is_member`: whether this node is in the ring.
    pub(super) fn report(
        &self,
        cx: &mut Cx<'_>,
        peers: &mut Peers,
        store: &Store,
        is_member: bool,
        range: Range,
    ) -> Report {
        let peer = peers.member_after(range.from).filter(|id| range.contains(*id));
        let free = peer.and_then(|id| range.before(id)).unwrap_or(range);
        let is_within = is_member && cx.id != range.from && free.contains(cx.id);
        // The claimant considers it dead or withdrawn, and may be right.
        if let Some(id) = peer {
            // An occupant that has failed has to become suspect, or it would block the claim.
            peers.ping(cx, id);
        }
        let occupant = if is_within { cx.contact() } else { peer.and_then(|id| peers.contact(id)) };
        Report {
            incarnation: self.disk.incarnation(cx),
            head: store.head_of(range),
            occupant,
            promises: self.promises.report(range),
            forgotten: self.promises.forgotten,
            is_partial: self.copies.is_partial(range),
            has_left: self.has_left,
            quiet: self.leases.quiet(cx.now, range),
            is_large: false,
            current: None,
        }
    }

    pub(super) fn grant(&mut self, cx: &Cx<'_>, range: Range, epoch: Epoch) -> bool {
        let is_granted = epoch.get() <= ceiling(cx.now) && self.promises.grant(range, epoch);
        self.promises.trim(cx.id);
        if is_granted && range.from != cx.id {
            self.granted.insert(range.from, cx.now);
        }
        is_granted
    }

    /// Whether a proposal that makes this node a replica may be in transit.
    pub(super) fn expects_proposal(&self, now: Time) -> bool {
        self.granted.values().any(|at| now.since(*at) < PROPOSAL_TIMEOUT)
    }

    /// Remembers the groups in other nodes' reports, for nodes that join after this one.
    pub(super) fn learn(&mut self, cx: &Cx<'_>, reports: &Reports<'_>) {
        let promises = reports.0.iter().flat_map(|(_, report)| &report.promises);
        let mut groups: Vec<_> =
            promises.filter_map(|(range, it)| Some((*range, it.committed.as_ref()?))).collect();
        // It would pass for a promise that this node has kept.
        groups.retain(|(_, group)| !group.contains(cx.id));
        groups.sort_by_key(|(_, group)| Reverse(group.epoch));
        for (range, group) in groups {
            self.promises.learn(range, group);
            self.promises.trim(cx.id);
        }
    }

    /// See [`Transfers::pull`].
    pub(super) fn pull(
        &mut self,
        cx: &Cx<'_>,
        out: &mut Outbox,
        store: &Store,
        from: NodeId,
        range: Range,
        head: u64,
    ) -> bool {
        self.transfers.pull(cx, out, (store, &self.copies), from, range, head)
    }

    /// Answers `FetchRecords`. The [`Doubts`] rely on a sender that still has the records after a crash.
    pub(super) fn send_records(
        &mut self,
        cx: &mut Cx<'_>,
        out: &mut Outbox,
        store: &Store,
        (to, number): (NodeId, u64),
        slots: &[Slot],
    ) {
        let reply = fetch_records(store, number, slots);
        let mut held = slots.iter().filter_map(|slot| store.get(*slot));
        if cx.config.partition.has_volatile_writes() || held.all(|it| self.disk.has(it.change())) {
            out.push_back((to, reply));
        } else if !self.disk.has_records_for(to) {
            self.disk.reply_when_saved(cx, out, store, to, reply);
        }
    }

    pub(super) fn on_accept(&mut self, out: &mut Outbox, request: AcceptRequest) {
        let (claimant, number) = (request.range.from, request.number);
        if self.accepting.insert(claimant, request).is_some()
            && self.transfers.take_progress(claimant)
        {
            out.push_back((claimant, ReplicaMessage::Accepted { number, is_done: false }));
        }
    }

    /// Fetches records from a claimant, and answers its `Accept` once they are here.
    pub(super) fn accept(
        &mut self,
        cx: &mut Cx<'_>,
        out: &mut Outbox,
        store: &mut Store,
        claimant: NodeId,
    ) {
        let Some(&AcceptRequest { range, head, .. }) = self.accepting.get(&claimant) else {
            return;
        };
        if head.is_some_and(|head| head > 0 && !self.pull(cx, out, store, claimant, range, head)) {
            return;
        }
        let Some(AcceptRequest { number, proposal, .. }) = self.accepting.remove(&claimant) else {
            return;
        };
        let reply = ReplicaMessage::Accepted { number, is_done: true };
        let Some(group) = proposal else {
            // A disk that fails must stall the claim while the range is still in service.
            return self.disk.reply_when_saved(cx, out, store, claimant, reply);
        };
        if self.promises.propose(range, &group) {
            self.promises.trim(cx.id);
            if group.contains(cx.id) {
                // The owner's later changes follow in rounds.
                let head = head.map(|head| if claimant == cx.id { head } else { store.head() });
                self.copies.begin(range, group.epoch, head);
            }
            store.touch();
            self.disk.reply_when_saved(cx, out, store, claimant, reply);
        }
    }

    pub(super) fn on_commit(
        &mut self,
        cx: &mut Cx<'_>,
        store: &mut Store,
        range: Range,
        epoch: Epoch,
    ) {
        if !self.promises.commit(range, epoch) {
            return;
        }
        self.promises.trim(cx.id);
        // Until it is saved, a restart needs quorums of the earlier groups as well.
        self.disk.request_save(cx, store);
        self.granted.remove(&range.from);
        let is_replica = self.promises.at(range.from).groups().any(|group| group.contains(cx.id));
        self.copies.retain(|owner| !range.contains(owner) || is_replica && owner == range.from);
    }

    pub(super) fn on_retract(
        &mut self,
        cx: &Cx<'_>,
        store: &mut Store,
        range: Range,
        epoch: Epoch,
    ) {
        self.accepting.remove(&range.from);
        self.promises.retract(range, epoch);
        self.promises.trim(cx.id);
        store.touch();
    }

    /// Stores a round. `None` if this node cannot: the owner replaces it then. With it, the store has
    /// no change of the range from round `end` or a later one.
    pub(super) fn on_replicate(
        &mut self,
        cx: &mut Cx<'_>,
        store: &mut Store,
        range: Range,
        epoch: Epoch,
        (round, end): (RoundNumber, RoundNumber),
        batch: Batch,
    ) -> Option<Ack> {
        let Some(range) = self.promises.granted(range, epoch) else {
            return Some(if self.promises.at(range.from).epoch > epoch {
                Ack::Superseded
            } else {
                Ack::Unknown
            });
        };
        self.on_commit(cx, store, range, epoch);
        if cx.config.partition.has_read_leases() && range.from != cx.id {
            self.leases.on_round(cx.now, range, epoch);
        }
        // A node without room still needs the deletions that follow a refused record.
        let mut is_stored = true;
        for (slot, record) in
            batch.records.into_iter().filter(|(slot, _)| range.contains(slot.point()))
        {
            // An owner passes on the old records that it fetches. A transfer may have retired them since.
            // The new write of a legacy peer also has an old epoch.
            let is_retired = cx.config.partition.has_branches()
                && record.version.epoch != epoch.get()
                && record.is_native()
                && store.is_outdated(slot, record.rank());
            if range.from != cx.id && !is_retired {
                is_stored &= store.merge(cx, slot, record).is_ok();
            }
        }
        if !is_stored {
            self.copies.on_mixed(range);
            return None;
        }
        // A replica that began the epoch without all records may still have some that they had deleted. One that lacks
        // a round would take its records for deleted, if they were offered from an earlier epoch.
        let is_complete = range.from == cx.id || self.copies.has_reached(range, epoch, batch.after);
        let mut purged = batch.purged;
        purged.retain(|(slot, _)| range.contains(slot.point()) && (is_complete || !slot.is_home()));
        if purged.iter().any(|(slot, _)| slot.is_home()) {
            store.change_horizons(|it| it.on_purged(range, epoch.get()));
        }
        store.purge(purged);
        self.copies.on_rounds(range, epoch, batch.after..=round, (end, store.head()));
        Some(Ack::Stored { end: range.to, is_saved: true, is_full: store.is_full(cx) })
    }

    /// This node no longer replicates the range of an owner.
    pub(super) fn release(&mut self, owner: NodeId) {
        self.copies.retain(|other| other != owner);
    }

    pub(super) fn on_disconnected(&mut self, peer: NodeId) {
        self.accepting.remove(&peer);
        self.granted.remove(&peer);
        self.transfers.on_disconnected(peer);
    }

    /// Restores the store, and the promises that were saved with it.
    pub(super) fn restore(
        &mut self,
        store: &mut Store,
        entries: &[(Bytes, Vec<u8>)],
    ) -> Result<(), RestoreError> {
        let (groups, label) = (find_state(entries, GROUPS)?, find_state(entries, DISK)?);
        store.restore(entries)?;
        if let Some(label) = label {
            self.promises.forgotten = self.disk.restore(label);
        }
        if let Some(groups) = groups {
            self.promises.restore(groups);
            self.leases.on_restart();
            // They are saved already.
            self.promises.take_changed();
        }
        Ok(())
    }

    /// Adds what has changed to the next changes of the store, or `all` of it.
    pub(super) fn save(&mut self, store: &mut Store, all: bool) {
        if self.promises.take_changed() || all {
            store.set_state(GROUPS, &self.promises.report(Range::WHOLE));
        }
        if let Some(label) = self.disk.take_changed(all) {
            store.set_state(DISK, &label);
        }
    }
}
