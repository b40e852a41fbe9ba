//! Passes each [`ReplicaMessage`] to the roles that it concerns.

use rs2p_base::NodeId;

use super::acceptor::AcceptRequest;
use super::message::{Ack, ReplicaMessage, Spares};
use super::numbers::{Epoch, RoundNumber};
use super::transfer::{self, Extent, Fetched, Page};
use super::{DiskState, Recovered, Replica};
use crate::context::Cx;
use crate::marks::Mark;
use crate::ring::Peers;
use crate::space::{Range, Record, Slot};
use crate::storage::Store;

impl Replica {
    pub(crate) fn on_message(
        &mut self,
        cx: &mut Cx<'_>,
        peers: &mut Peers,
        from: NodeId,
        message: ReplicaMessage,
    ) {
        let Self { store, claimant, owner, acceptor, intake, outbox: out, .. } = self;
        let (up_to, is_member) = (|to| Range { from, to }, self.assigned.is_some());
        match message {
            // The claimant would count on a vote that this node cannot save.
            ReplicaMessage::PreVote { .. } if from != cx.id && acceptor.disk.cannot_vote(cx) => {}
            ReplicaMessage::PreVote { number, end } => {
                let mut report = acceptor.report(cx, peers, store, is_member, up_to(end));
                report.is_large = transfer::is_large(store, up_to(end));
                // Beside legacy peers, a transfer cannot use checkpoints.
                report.current = Some(if intake.has_legacy_peers {
                    Vec::new()
                } else {
                    acceptor.copies.current(up_to(end))
                });
                let lacks_records = from != cx.id && (report.head == 0 || report.is_partial);
                let room = lacks_records.then(|| store.room(cx, up_to(end))).flatten();
                out.push_back((from, ReplicaMessage::Report { number, report, room }));
            }
            ReplicaMessage::Prepare { number, end, epoch } => {
                let report = acceptor.report(cx, peers, store, is_member, up_to(end));
                // An owner may renew its lease while a new member still copies a part of it.
                let is_occupied =
                    report.occupant.is_some() && !acceptor.promises.is_owned(up_to(end));
                if is_occupied || !acceptor.grant(cx, up_to(end), epoch) {
                    return out
                        .push_back((from, ReplicaMessage::Report { number, report, room: None }));
                }
                store.touch();
                if acceptor.has_left || !cx.config.partition.has_volatile_writes() {
                    self.departure.on_promise(up_to(end), epoch, &acceptor.copies, report.head);
                }
                let reply = ReplicaMessage::Promise { number, report };
                acceptor.disk.reply_when_saved(cx, out, store, from, reply);
                claimant.on_granted(out, cx.id, up_to(end));
                self.hand_over(up_to(end));
            }
            ReplicaMessage::Report { number, report, room } => {
                if let Some(room) = room {
                    claimant.on_room(cx, store, from, room);
                }
                claimant.on_report(cx, out, from, number, report, false)
            }
            ReplicaMessage::Promise { number, report } => {
                claimant.on_report(cx, out, from, number, report, true)
            }
            // This node has granted a later claim since its promise, or has restarted. The claimant need not wait for it.
            ReplicaMessage::Accept { number, end, proposal: Some(group), .. }
                if acceptor.promises.granted(up_to(end), group.epoch) != Some(up_to(end)) =>
            {
                let report = acceptor.report(cx, peers, store, is_member, up_to(end));
                out.push_back((from, ReplicaMessage::Report { number, report, room: None }));
            }
            ReplicaMessage::Accept { number, end, head, proposal } => {
                acceptor
                    .on_accept(out, AcceptRequest { number, range: up_to(end), head, proposal });
                acceptor.accept(cx, out, store, from);
            }
            ReplicaMessage::Accepted { number, is_done } => {
                if let Some(claim) = &mut claimant.claim {
                    claim.on_accepted(from, number, is_done);
                }
                if let Some(fills) = &mut claimant.planner.fills {
                    fills.on_accepted(from, number, is_done);
                }
                claimant.is_due = true;
            }
            ReplicaMessage::Commit { end, epoch } => {
                acceptor.on_commit(cx, store, up_to(end), epoch);
                acceptor.copies.confirm(from, epoch);
                acceptor.transfers.on_commit(from);
                self.departure.on_commit(cx, peers, &acceptor.promises, from, epoch);
                self.has_regrouped = true;
            }
            ReplicaMessage::Retract { end, epoch } => {
                acceptor.on_retract(cx, store, up_to(end), epoch)
            }
            ReplicaMessage::Resign { epoch } => {
                acceptor.leases.on_resigned(from, epoch);
                claimant.is_due = true;
            }
            // An owner that does not hear this node would keep its heir waiting for its lease. It polls for the round.
            ReplicaMessage::Replicate { end, epoch, .. }
                if cx.config.partition.has_read_leases()
                    && peers.is_suspect(from)
                    && acceptor.promises.granted(up_to(end), epoch).is_some() => {}
            ReplicaMessage::Replicate { number, end, epoch, batch } => {
                // A read sends a record again to learn whether it is saved. Other changes must not fail that.
                let is_saved = |(slot, record): &(Slot, Record)| {
                    cx.config.partition.has_volatile_writes()
                        && acceptor.disk.state() == DiskState::Failed
                        && store.get(*slot).is_some_and(|held| {
                            held.rank() == record.rank() && acceptor.disk.has(held.change())
                        })
                };
                let needs_no_disk = batch.records.iter().all(is_saved);
                for (_, record) in &batch.records {
                    intake.results.note(record);
                }
                // The store of the owner also has the rounds that it has not sent yet.
                let own = match owner {
                    Some(owner) if from == cx.id => owner.next_round(),
                    _ => RoundNumber::FIRST,
                };
                let rounds = (number, own.max(number.saturating_add(1)));
                let Some(ack) = acceptor.on_replicate(cx, store, up_to(end), epoch, rounds, batch)
                else {
                    return;
                };
                let reply = ReplicaMessage::Replicated { number, epoch, ack };
                if needs_no_disk {
                    out.push_back((from, reply));
                } else {
                    acceptor.disk.reply_when_saved(cx, out, store, from, reply);
                }
            }
            ReplicaMessage::Replicated { number, epoch, ack } => {
                self.on_ack(cx, from, number, epoch, ack)
            }
            ReplicaMessage::Poll { number, epoch } => {
                let reply = ReplicaMessage::Polled { number, epoch };
                acceptor.disk.reply_when_saved(cx, out, store, from, reply);
            }
            ReplicaMessage::Polled { number, epoch } => {
                if let Some(owner) = owner.as_mut().filter(|it| it.epoch() == epoch) {
                    owner.on_polled(from, number);
                }
            }
            // The request is repeated, and may be a repetition itself.
            ReplicaMessage::FetchRecords { .. } if !cx.has_room(from) => cx.counts.dropped += 1,
            ReplicaMessage::ListChanges {
                number,
                range,
                since,
                mut checkpoints,
                survey,
                limit,
            } => {
                // Legacy peers turn single copies into records that the replicas lack.
                if intake.has_legacy_peers {
                    checkpoints.clear();
                }
                let since =
                    since.max(acceptor.copies.shared_head(cx.id, store, range, &checkpoints));
                // Single copies move to a new owner, but not to its replicas.
                let spares = if from == range.from || intake.has_legacy_peers {
                    Spares::Listed
                } else {
                    Spares::Omitted
                };
                let changes = transfer::list_changes(
                    store,
                    number,
                    range,
                    (since, survey.as_ref()),
                    spares,
                    transfer::list_limit(cx, limit),
                );
                out.push_back((from, changes));
                if from == range.from {
                    self.on_working(from);
                }
            }
            ReplicaMessage::FetchRecords { number, slots, .. } => {
                acceptor.send_records(cx, out, store, (from, number), &slots);
                self.on_working(from);
            }
            ReplicaMessage::Working => {
                // A request for records proves no progress, because it is repeated until they arrive.
                self.departure.has_progressed |= peers.is_live_member(from);
                self.on_working(from);
            }
            ReplicaMessage::Recover { number, members, forced, emptied } => {
                if is_member && (from == cx.id || !peers.is_gone(from)) {
                    claimant.recovery.on_turn(
                        cx.now,
                        number,
                        Recovered { members, forced, emptied: emptied.unwrap_or(0) },
                    );
                    claimant.on_recovery(out);
                }
            }
            ReplicaMessage::Changes { number, changes, until, is_last, horizons } => {
                let extent = Extent::Changes { until, is_last };
                self.on_page(cx, peers, (from, number), Page { listed: changes, extent, horizons });
            }
            ReplicaMessage::Surveyed { number, head, parts, listed, horizons } => {
                let extent = Extent::Surveyed { head, parts };
                self.on_page(cx, peers, (from, number), Page { listed, extent, horizons });
            }
            ReplicaMessage::Records { number, records, count, window } => {
                self.on_records(cx, (from, number), Fetched { records, count, window });
            }
        }
    }

    fn on_records(&mut self, cx: &mut Cx<'_>, reply @ (from, _): (NodeId, u64), fetched: Fetched) {
        let Fetched { records, count, .. } = &fetched;
        let Self { store, owner, acceptor, intake, pacing, .. } = self;
        for (slot, record) in records {
            store.repair(*slot, record);
        }
        let Some(range) = acceptor.transfers.requested_range(reply) else { return };
        cx.counts.transferred += records.len() as u64;
        if (records.len() as u64) < *count {
            cx.counts.marks.hit(Mark::Vanished);
        }
        acceptor.copies.on_mixed(range);
        let now = cx.now;
        let bytes = records.iter().map(|(_, record)| record.size()).sum();
        let absorb = |store: &mut Store, slot, record| {
            intake.absorb(cx, store, owner.as_mut(), slot, record).is_ok()
        };
        if acceptor.transfers.on_records(now, store, reply, fetched, absorb) {
            if pacing.on_page(bytes, store.head()) {
                acceptor.disk.request_save(cx, store);
            }
            self.on_transferred(cx, from);
        }
    }

    fn on_page(
        &mut self,
        cx: &mut Cx<'_>,
        peers: &Peers,
        reply @ (from, _): (NodeId, u64),
        page: Page,
    ) {
        // Horizons can remove records. Without them, a page would pass for one of a node that has purged nothing.
        if page.horizons.is_some() && !peers.is_live_member(from) && self.claimant.claim.is_none() {
            return;
        }
        if self.acceptor.transfers.on_changes(cx.now, &self.store, reply, page) {
            self.on_transferred(cx, from);
        }
    }

    fn on_ack(&mut self, cx: &Cx<'_>, from: NodeId, number: RoundNumber, epoch: Epoch, ack: Ack) {
        let Some(owner) = self.owner.as_mut().filter(|it| it.epoch() == epoch) else { return };
        let before = owner.lease.range;
        if owner.on_ack(cx, &mut self.answers, from, number, ack) {
            self.claimant.is_due |= owner.is_outdated
                || owner.lease.range != before
                || owner.behind().any(|id| id == from);
        } else {
            self.resign(cx.id);
            self.claimant.is_due = true;
        }
    }
}
