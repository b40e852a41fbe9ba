//! Storage: which node may answer for a range, and how its records reach the replicas.
//!
//! | module | responsibility |
//! | --- | --- |
//! | `server`, `owner`, `backlog`, `execute`, `results` | operations under a lease, and their replication |
//! | `leasing`, `planner`, `claim`, `quorum`, `orphans`, `recovery` | how a node obtains a lease |
//! | `acceptor`, `promises`, `incarnation`, `copies` | how a node grants one, and stores writes of other owners |
//! | `transfer`, `handoff`, `tombstones` | records that move, or expire |
//! | `parked` | requests and messages that wait for the disk |
//!
//! This file passes messages between them. The rule "may this node answer?" is [`Lease::may_answer`].

mod acceptor;
mod backlog;
mod claim;
mod copies;
mod execute;
mod handoff;
mod incarnation;
mod leasing;
mod message;
mod orphans;
mod owner;
mod parked;
mod planner;
mod promises;
mod quorum;
mod recovery;
mod results;
mod server;
mod tombstones;
mod transfer;

use std::mem;
use std::time::Duration;

use bytes::Bytes;
use rs2p_base::{NodeId, Time};

use self::acceptor::{Acceptor, Preparation};
use self::claim::Claim;
use self::handoff::Handoff;
pub(crate) use self::message::REPLICA;
use self::message::{Outbox, ReplicaMessage};
use self::orphans::Orphans;
use self::owner::Waiting;
use self::parked::{Admission, Parked};
use self::planner::Planner;
use self::promises::Group;
pub use self::recovery::Recovered;
use self::recovery::Recovery;
pub(crate) use self::server::Notice;
pub(crate) use self::server::Owned;
use self::server::Server;
pub(crate) use self::server::Written;
use self::transfer::Transfers;
use crate::config::Partition;
use crate::context::{Cx, Timer};
use crate::ring::{Member, Peers, Reach};
use crate::route::{Answer, Calls, Completed, Op, Route};
use crate::space::{Lease, Range, Record, Slot};
use crate::storage::{DISK, GROUPS, RestoreError, StorageChanges, Store, find_state};

/// The records of this node, and its roles for them.
#[derive(Debug, Default)]
pub(crate) struct Replica {
    /// The range that the ring assigns to this node; `None` unless it is a member.
    assigned: Option<Range>,
    store: Store,
    server: Server,
    acceptor: Acceptor,
    planner: Planner,
    claim: Option<Box<Claim>>,
    recovery: Recovery,
    transfers: Transfers,
    handoff: Handoff,
    outbox: Outbox,
    parked: Parked,
    /// Whether something has happened on which a claim depends.
    needs_review: bool,
}

impl Replica {
    pub(crate) fn store(&self) -> &Store {
        &self.store
    }

    pub(crate) fn store_mut(&mut self) -> &mut Store {
        &mut self.store
    }

    pub(crate) fn lease(&self) -> Option<Lease> {
        self.server.owner().map(|owner| owner.lease)
    }

    /// The replicas that have this node's range, beginning with itself.
    pub(crate) fn replicas(&self) -> Vec<NodeId> {
        let Some(owner) = self.server.owner() else { return Vec::new() };
        owner.group.ids().filter(|id| !owner.behind().any(|it| it == *id)).collect()
    }

    /// All nodes in the group of this node's lease.
    pub(crate) fn group(&self) -> Vec<NodeId> {
        self.server.owner().iter().flat_map(|owner| owner.group.ids()).collect()
    }

    /// The nodes of each group that, as far as this node knows, may have the records of a part of a range.
    pub(crate) fn known_groups(&self, range: Range) -> Vec<Vec<NodeId>> {
        let promises = self.acceptor.promises.report(range);
        let within = promises.iter().filter(|(part, _)| part.overlaps(range));
        within.flat_map(|(_, it)| it.groups()).map(|group| group.ids().collect()).collect()
    }

    /// Whether this node has been part of a ring, perhaps before a restart.
    pub(crate) fn has_history(&self) -> bool {
        !self.acceptor.promises.is_empty()
    }

    /// Whether no range depends on this node.
    pub(crate) fn is_dispensable(&self, now: Time) -> bool {
        self.store.len() == 0 && self.kept().is_empty() && !self.acceptor.expects_proposal(now)
    }

    /// The peer that reaches the owner of a point in this node's range, if this node does not.
    pub(crate) fn detour(&self, point: NodeId) -> Option<NodeId> {
        self.planner.detour(point)
    }

    /// Takes the first lease of a new ring.
    pub(crate) fn create(&mut self, cx: &mut Cx<'_>) {
        let Some(contact) = cx.contact() else { return };
        let (range, epoch) = (Range { from: cx.id, to: cx.id }, self.store.highest_epoch() + 1);
        let group = Group { epoch, replicas: vec![(contact, self.acceptor.disk.incarnation(cx))] };
        self.acceptor.grant(cx, range, epoch);
        self.acceptor.promises.propose(range, &group);
        self.acceptor.copies.begin(range, epoch, Some(self.store.head()));
        self.acceptor.copies.confirm(cx.id, epoch);
        self.begin_lease(cx, range, group, self.store.head());
    }

    /// Gives up the members that are unreachable.
    pub(crate) fn recover(&mut self, cx: &mut Cx<'_>) {
        self.recovery.begin(cx);
        self.on_recovery();
    }

    pub(crate) fn is_recovering(&self) -> bool {
        self.recovery.is_active()
    }

    pub(crate) fn recovered(&self) -> Option<Recovered> {
        self.recovery.result()
    }

    /// Gives up the lease, although no other node has claimed it.
    pub(crate) fn resign(&mut self) {
        self.server.hand_over(Range::WHOLE);
    }

    /// Drops all records, because legacy peers have taken them over.
    pub(crate) fn clear(&mut self) {
        let slots: Vec<_> = self.store.iter(Range::WHOLE, None).map(|(slot, _)| slot).collect();
        slots.into_iter().for_each(|slot| self.store.remove(slot));
    }

    /// Executes an operation that has reached this node. See [`poll_answer`](Self::poll_answer).
    pub(crate) fn serve(&mut self, cx: &mut Cx<'_>, peers: &Peers, route: Route, op: Op) {
        let is_owned = self.lease().is_some_and(|lease| lease.range.contains(op.point()));
        let (route, op) = match self.parked.admit_request(&self.store, is_owned, route, op) {
            Admission::Serve(route, op) => (route, op),
            Admission::Answer(route, answer) => {
                return self.server.answers.push_back((route, answer));
            }
            Admission::Parked => return,
        };
        let point = op.point();
        if let Err(route) = self.server.serve(cx, peers, &mut self.store, route, op) {
            self.reject(route, point);
        }
        self.needs_review |=
            self.claim.is_none() && self.server.owner().is_some_and(|it| it.is_outdated);
    }

    /// Sends an answer that shows the records of this moment, when the lease permits that.
    pub(crate) fn answer(
        &mut self,
        cx: &mut Cx<'_>,
        peers: &Peers,
        route: Route,
        point: NodeId,
        answer: Answer,
    ) {
        match self.server.admit(cx, peers, point) {
            Some(permission) => {
                self.server.answer(cx, permission, Waiting { point, route, answer })
            }
            None => self.reject(route, point),
        }
    }

    /// Lets the client try again, at the owner of the point if that is known.
    pub(crate) fn reject(&mut self, route: Route, point: NodeId) {
        let answer =
            self.planner.owner_of(point).map_or(Answer::NotReady, |to| Answer::Moved { to });
        self.server.answers.push_back((route, answer));
    }

    /// The new records of homes within the lease. They are collected while this is `Some`.
    pub(crate) fn written(&mut self) -> &mut Option<Vec<Written>> {
        &mut self.server.written
    }

    pub(crate) fn poll_answer(&mut self) -> Option<(Route, Answer)> {
        self.server.answers.pop_front()
    }

    pub(crate) fn poll_notice(&mut self) -> Option<Notice> {
        self.server.notices.pop_front()
    }

    /// Stores a record from another slot of its key. Returns whether it was new.
    pub(crate) fn absorb(&mut self, cx: &mut Cx<'_>, slot: Slot, record: Record) -> bool {
        self.server.absorb(cx, &mut self.store, slot, record) == Ok(true)
    }

    /// Drops a [spare](Record::is_spare) record of this node.
    pub(crate) fn discard(&mut self, slot: Slot) {
        self.store.remove(slot);
    }

    pub(crate) fn on_message(
        &mut self,
        cx: &mut Cx<'_>,
        peers: &mut Peers,
        from: NodeId,
        message: ReplicaMessage,
    ) {
        let Some(message) = self.parked.admit_message(cx, &self.store, from, message) else {
            return;
        };
        let Self { store, acceptor, transfers, server, outbox: out, .. } = self;
        let (up_to, is_member) = (|to| Range { from, to }, self.assigned.is_some());
        match message {
            ReplicaMessage::Probe { number, end } => {
                let report = acceptor.report(cx, peers, store, is_member, up_to(end));
                out.push_back((from, ReplicaMessage::Report { number, report }));
            }
            ReplicaMessage::Claim { number, end, epoch } => {
                let report = acceptor.report(cx, peers, store, is_member, up_to(end));
                if report.occupant.is_some() || !acceptor.grant(cx, up_to(end), epoch) {
                    return out.push_back((from, ReplicaMessage::Report { number, report }));
                }
                server.hand_over(up_to(end));
                self.claim.iter_mut().for_each(|claim| claim.postpone(false));
                store.touch();
                let reply = ReplicaMessage::Handover { number, report };
                acceptor.reply_when_saved(cx, out, store, from, reply);
                self.claim.take_if(|claim| from != cx.id && claim.range.overlaps(up_to(end)));
                self.needs_review = true;
            }
            ReplicaMessage::Report { number, report } => {
                self.on_report(cx, from, number, report, false)
            }
            ReplicaMessage::Handover { number, report } => {
                self.on_report(cx, from, number, report, true)
            }
            ReplicaMessage::Prepare { number, end, head, proposal } => {
                acceptor.on_prepare(
                    out,
                    transfers,
                    Preparation { number, range: up_to(end), head, proposal },
                );
                acceptor.prepare(cx, out, store, transfers, from);
            }
            ReplicaMessage::Prepared { number, is_done } => {
                self.claim.iter_mut().for_each(|claim| claim.on_prepared(from, number, is_done));
                self.needs_review = true;
            }
            ReplicaMessage::Commit { end, epoch } => {
                acceptor.on_commit(cx, store, up_to(end), epoch);
                acceptor.copies.confirm(from, epoch);
                transfers.on_commit(from);
                self.handoff.begin();
            }
            ReplicaMessage::Replicate { number, end, epoch, batch } => {
                let is_renewal = batch.records.is_empty();
                batch.records.iter().for_each(|(_, record)| server.results.note(record));
                // The store of the owner also has the rounds that it has not sent yet.
                let own = server.next_round().filter(|_| from == cx.id);
                let rounds = (number, own.unwrap_or(0).max(number.saturating_add(1)));
                let Some(ack) = acceptor.on_replicate(cx, store, up_to(end), epoch, rounds, batch)
                else {
                    return;
                };
                let reply = ReplicaMessage::Replicated { number, epoch, ack };
                if is_renewal {
                    out.push_back((from, reply));
                } else {
                    acceptor.reply_when_saved(cx, out, store, from, reply);
                }
            }
            ReplicaMessage::Replicated { number, epoch, ack } => {
                self.needs_review |= server.on_ack(cx, from, number, epoch, ack)
            }
            ReplicaMessage::Poll { number, epoch } => {
                let reply = ReplicaMessage::Polled { number, epoch };
                acceptor.reply_when_saved(cx, out, store, from, reply);
            }
            ReplicaMessage::Polled { number, epoch } => server.on_polled(from, number, epoch),
            // The request is repeated, and may be a repetition itself.
            ReplicaMessage::FetchRecords { .. } if !cx.has_room(from) => cx.counts.dropped += 1,
            ReplicaMessage::ListChanges { number, range, since, mut checkpoints } => {
                // Legacy peers turn single copies into records that the replicas lack.
                checkpoints.retain(|_| !server.has_legacy_peers);
                let since =
                    since.max(acceptor.copies.shared_head(cx.id, store, range, &checkpoints));
                // Single copies move to a new owner, but not to its replicas.
                let has_spares = from == range.from || server.has_legacy_peers;
                let changes = transfer::list_changes(store, number, range, since, has_spares);
                out.push_back((from, changes))
            }
            ReplicaMessage::FetchRecords { number, slots } => {
                let is_owed = server.owner().is_some_and(|it| it.lease.range.contains(from));
                if is_owed && self.assigned.is_some_and(|range| range.to == from) {
                    self.claim.iter_mut().for_each(|claim| claim.postpone(!peers.has_strangers()));
                }
                out.push_back((from, transfer::fetch_records(store, number, &slots)))
            }
            ReplicaMessage::Recover { number, members, forced } => {
                let is_operable = is_member && cx.config.partition == Partition::Consistency;
                if is_operable && (from == cx.id || !peers.is_gone(from)) {
                    self.recovery.on_turn(cx.now, number, Recovered { members, forced });
                    self.on_recovery();
                }
            }
            ReplicaMessage::Changes { number, changes, until, is_last } => {
                self.needs_review |=
                    transfers.on_changes(store, (from, number), changes, until, is_last);
                acceptor.prepare(cx, out, store, transfers, from);
            }
            ReplicaMessage::Records { number, records, count } => {
                let Some(range) = transfers.requested_range((from, number)) else { return };
                cx.counts.transferred += records.len() as u64;
                acceptor.copies.on_mixed(range);
                let mut records =
                    records.into_iter().filter(|(slot, _)| range.contains(slot.point()));
                if records.all(|(slot, record)| server.absorb(cx, store, slot, record).is_ok()) {
                    transfers.on_records((from, number), count);
                    acceptor.prepare(cx, out, store, transfers, from);
                    self.needs_review = true;
                }
            }
        }
    }

    pub(crate) fn on_completed(&mut self, cx: &mut Cx<'_>, calls: &mut Calls, call: &Completed) {
        if let Op::Supersede { .. } = call.op {
            self.on_superseded(cx, calls, call);
        } else {
            let kept = self.kept();
            self.handoff.on_completed(cx, &mut self.store, &self.acceptor.promises, &kept, call);
        }
    }

    pub(crate) fn on_peers_changed(&mut self) {
        self.needs_review = true;
    }

    pub(crate) fn on_disconnected(&mut self, peer: NodeId) {
        self.parked.on_disconnected(peer);
        self.transfers.on_disconnected(peer);
        self.acceptor.on_disconnected(peer);
    }

    /// Offers misplaced records to their owners now, instead of at the next heartbeat.
    pub(crate) fn hand_off(&mut self) {
        self.handoff.begin_with_full_window();
    }

    pub(crate) fn on_tick(&mut self, cx: &mut Cx<'_>, peers: &mut Peers) {
        let mut late = self.server.on_tick(cx, peers, &mut self.outbox);
        late.iter().for_each(|(replica, _)| peers.expect_reply(cx, *replica));
        let behind: Vec<_> = self.server.owner().iter().flat_map(|it| it.behind()).collect();
        late.retain(|(id, _)| peers.reach(*id) == Reach::Live && !behind.contains(id));
        self.needs_review |= self.planner.on_lagging(cx, late);
        self.needs_review |= self.claim.is_some() || self.planner.is_pausing();
        self.claim.iter_mut().for_each(|claim| claim.on_tick());
        self.planner.on_tick();
        let claimant = self.claim.is_some().then_some(cx.id);
        self.transfers.on_tick(&mut self.outbox, claimant, |id| peers.is_transferring(cx.now, id));
    }

    pub(crate) fn on_heartbeat(&mut self, cx: &mut Cx<'_>, peers: &Peers, calls: &mut Calls) {
        if cx.config.partition == Partition::Availability {
            self.orphans(cx.id).report(cx, peers, calls);
        }
        self.store.on_heartbeat();
        if self.claim.is_none() {
            self.recovery.expire(cx.now);
        }
        self.acceptor.copies.on_heartbeat();
        self.server.on_heartbeat(cx, &self.store);
        self.handoff.begin();
        self.needs_review = true;
    }

    /// Does what follows from the calls before, given this node's place in the ring.
    pub(crate) fn flush(
        &mut self,
        cx: &mut Cx<'_>,
        peers: &mut Peers,
        calls: &mut Calls,
        member: &Member,
        has_legacy_peers: bool,
    ) {
        if self.store.take_progress() {
            for (from, message) in self.parked.take_messages(&self.store) {
                self.on_message(cx, peers, from, message);
            }
            for (route, op) in self.parked.take_requests(&self.store) {
                self.serve(cx, peers, route, op);
            }
        }
        let assigned = member.range();
        if mem::replace(&mut self.assigned, assigned) != assigned {
            (self.needs_review, self.acceptor.has_left) = (true, assigned.is_none());
        }
        self.server.has_legacy_peers = has_legacy_peers;
        loop {
            self.server.flush(cx, &mut self.outbox, &self.store);
            match self.outbox.pop_front() {
                Some((to, message)) if to == cx.id => self.on_message(cx, peers, to, message),
                Some((to, message)) => cx.send(to, REPLICA, &message),
                None if mem::take(&mut self.needs_review) => {
                    self.review(cx, peers, member.predecessor())
                }
                None => break,
            }
        }
        self.acceptor.save_disk(cx, &mut self.store);
        if self.handoff.can_offer() && peers.members().next().is_some() {
            self.handoff.offer(cx, calls, &self.store, &self.acceptor.promises, &self.kept());
        }
        if self.claim.is_some()
            || self.planner.is_pausing()
            || !self.transfers.is_empty()
            || self.server.needs_ticks()
        {
            cx.wake(Timer::Replica, TICK);
        }
    }

    pub(crate) fn restore(&mut self, entries: &[(Bytes, Vec<u8>)]) -> Result<(), RestoreError> {
        let groups = find_state(entries, GROUPS)?;
        let label = find_state(entries, DISK)?;
        self.store.restore(entries)?;
        if let Some(label) = label {
            self.acceptor.promises.forgotten = self.acceptor.disk.restore(label);
        }
        if let Some(groups) = groups {
            self.acceptor.promises.restore(groups);
            // They are saved already.
            self.acceptor.promises.take_changed();
        }
        Ok(())
    }

    pub(crate) fn take_changes(&mut self, all: bool) -> StorageChanges {
        self.store.keep_changes();
        if self.acceptor.promises.take_changed() || all {
            self.store.set_state(GROUPS, &self.acceptor.promises.report(Range::WHOLE));
        }
        if let Some(label) = self.acceptor.disk.take_changed(all) {
            self.store.set_state(DISK, &label);
        }
        self.store.take_changes(all)
    }

    /// The store has this mark of a backup.
    #[cfg(feature = "net")]
    pub(crate) fn set_backup(&mut self, backup: u64) {
        self.acceptor.disk.backup = backup;
    }

    pub(crate) fn use_disk(&mut self) {
        self.acceptor.use_disk(self.store.head());
    }

    pub(crate) fn awaits_disk(&self) -> bool {
        self.acceptor.awaits_disk()
    }

    pub(crate) fn on_saved(&mut self, cx: &mut Cx<'_>, count: Option<u64>) {
        self.acceptor.on_saved(cx, &mut self.outbox, count);
    }

    /// Forgets an orphaned group in one range, hands off its records, and continues with the next range.
    fn on_superseded(&mut self, cx: &Cx<'_>, calls: &mut Calls, call: &Completed) {
        let Some((range, epoch)) = self.orphans(cx.id).superseded(cx, call) else { return };
        self.acceptor.promises.forget(range, epoch);
        self.acceptor.promises.trim(cx.id);
        self.store.touch();
        if self.lease().is_some_and(|lease| lease.epoch == epoch) {
            self.server.hand_over(range);
            self.acceptor.release(cx.id);
        }
        self.handoff.begin();
        self.orphans(cx.id).report_at(cx, calls, range.to);
    }

    fn orphans(&self, me: NodeId) -> Orphans<'_> {
        let replicated = self.acceptor.ranges().filter(|range| range.from != me);
        Orphans {
            promises: &self.acceptor.promises,
            served: replicated.chain(self.assigned).collect(),
        }
    }

    /// The ranges whose records belong on this node.
    pub(crate) fn kept(&self) -> Vec<Range> {
        let own = [
            self.assigned,
            self.lease().map(|it| it.range),
            self.claim.as_ref().map(|it| it.range),
        ];
        own.into_iter()
            .flatten()
            .chain(self.acceptor.ranges())
            .chain(self.transfers.ranges())
            .collect()
    }
}

/// Timeouts count ticks, so a clock that jumps or a pause of this node does not end them early.
const TICK: Duration = Duration::from_millis(250);
