//! Serves operations while this node has a lease.

mod owned;

use std::borrow::Cow;
use std::collections::VecDeque;

use bytes::Bytes;
use rs2p_base::NodeId;

pub(crate) use self::owned::Owned;
use super::execute;
use super::message::{Ack, Outbox};
use super::owner::{Answers, Owner, Waiting};
use super::results::Results;
use super::tombstones::Tombstones;
use crate::config::Partition;
use crate::context::Cx;
use crate::error::Refusal;
use crate::limits;
use crate::ring::Peers;
use crate::route::{Answer, Op, Route};
use crate::space::{Permission, Range, Record, Signed, Slot, Version, ceiling};
use crate::storage::{Held, Store};

#[derive(Debug, Default)]
pub(super) struct Server {
    owner: Option<Owner>,
    tombstones: Tombstones,
    pub(super) results: Results,
    pub(super) answers: Answers,
    pub(super) written: Option<Vec<Written>>,
    /// Slots that the replicas lack since the lease began. Nothing is served until they are in a round.
    owed: Vec<Slot>,
    pub(super) notices: VecDeque<Notice>,
    /// Without them, [spare](Record::is_spare) records are not replicated.
    pub(super) has_legacy_peers: bool,
}

/// Something that concerns the other slots of keys.
#[derive(Debug)]
pub(crate) enum Notice {
    /// A home of this node has a new record, other than by a write of a legacy peer.
    Written { home: Slot, key: Bytes, replaces_legacy: bool },
    /// This node has a new lease. The owners of some parts have failed, or all of their replicas.
    Leased { inherited: Vec<Range>, lost: Vec<Range> },
}

/// A new record of a home, and what it replaces.
#[derive(Debug)]
pub(crate) struct Written {
    pub(crate) slot: Slot,
    pub(crate) record: Record,
    pub(crate) before: Version,
    pub(crate) had_value: bool,
}

impl Server {
    pub(super) fn owner(&self) -> Option<&Owner> {
        self.owner.as_ref()
    }

    pub(super) fn needs_ticks(&self) -> bool {
        self.owner().is_some_and(Owner::has_sent_rounds)
    }

    /// Begins to serve. The replicas have the changes of the store up to `head`.
    pub(super) fn begin(&mut self, mut owner: Owner, store: &Store, head: u64) {
        let range = owner.lease.range;
        let changed = store.changes_after(head).map(|(_, slot)| slot);
        let is_owed = |slot: &Slot| {
            range.contains(slot.point())
                && store.get(*slot).is_some_and(|it| self.has_legacy_peers || !it.is_spare(*slot))
        };
        self.owed = changed.filter(is_owed).collect();
        replicate_owed(&mut self.owed, &mut owner, store);
        owner.renew();
        self.owner = Some(owner);
    }

    /// All changes of the store within the lease are in rounds before this one.
    pub(super) fn next_round(&self) -> Option<u64> {
        self.owner().map(|owner| if self.owed.is_empty() { owner.end() } else { u64::MAX })
    }

    /// These replicas lack the records with which the lease has begun.
    pub(super) fn leave_behind(&mut self, replicas: impl Iterator<Item = NodeId>) {
        if let Some(owner) = &mut self.owner {
            replicas.for_each(|id| owner.leave_behind(id));
        }
    }

    /// Ends the lease from the beginning of a range on.
    pub(super) fn hand_over(&mut self, range: Range) {
        let Some(owner) = &mut self.owner else { return };
        let owned = owner.lease.range;
        match owned.before(range.from).filter(|_| !range.contains(owned.from)) {
            Some(rest) => owner.lease.range = rest,
            None => {
                owner.reject_waiting(&mut self.answers);
                self.owner = None;
            }
        }
    }

    /// Executes an operation. Returns its route if this node cannot answer it now.
    pub(super) fn serve(
        &mut self,
        cx: &mut Cx<'_>,
        peers: &Peers,
        store: &mut Store,
        route: Route,
        op: Op,
    ) -> Result<(), Route> {
        let Some(owner) = &self.owner else { return Err(route) };
        let (point, lease) = (op.point(), owner.lease);
        if let Some(answer) =
            matches!(op, Op::Inquire { .. }).then(|| owner.progress(&route)).flatten()
        {
            self.answers.push_back((route, answer));
            return Ok(());
        }
        let Some(permission) = self.admit(cx, peers, point) else { return Err(route) };
        cx.counts.served += 1;
        let is_replica = route.hops.first().is_some_and(|id| owner.group.contains(*id));
        let (slot, answer) = match op {
            Op::Find { .. }
            | Op::Adopt { .. }
            | Op::Flush { .. }
            | Op::Lock { .. }
            | Op::Watch { .. } => {
                return Err(route);
            }
            Op::Inquire { attempt, .. } => {
                self.answers.push_back((route, Answer::Missing { attempt }));
                return Ok(());
            }
            // This answer promises nothing, so it needs no round.
            Op::Check { slot, .. } if store.get(slot).is_some_and(|it| !it.is_tombstone()) => {
                self.answers.push_back((route, Answer::Checked { has_value: true }));
                return Ok(());
            }
            Op::Check { slot, .. } => {
                if self.confirm(cx, store, slot, lease.epoch).is_err() {
                    return Err(route);
                }
                (Some(slot), Answer::Checked { has_value: false })
            }
            Op::Get { slot, key } => {
                if self.confirm(cx, store, slot, lease.epoch).is_err() {
                    return Err(route);
                }
                let Ok(held) = store.load(slot) else { return Err(route) };
                (Some(slot), execute::get(held.as_deref(), key.as_deref()))
            }
            Op::Fetch { slot } => {
                if self.confirm(cx, store, slot, lease.epoch).is_err() {
                    return Err(route);
                }
                let Ok(held) = store.load(slot) else { return Err(route) };
                (Some(slot), Answer::Record { record: held.map(Cow::into_owned) })
            }
            Op::List { from } => (None, execute::list(store, from, lease.range.to, &[], false)),
            Op::Scan { from, prefix, counts } => {
                (None, execute::list(store, from, lease.range.to, &prefix, counts))
            }
            Op::Write { slot, key, id, change } => {
                let Ok(held) = store.load(slot) else { return Err(route) };
                let mut record = held.map(Cow::into_owned).unwrap_or_default();
                let rank_before = store.get(slot).map(|held| held.rank());
                let is_versioned = slot.is_home() && key.is_some();
                record.key = record.key.or(key);
                let mut answer = execute::write(
                    cx,
                    &self.results,
                    owner.base_version(),
                    is_versioned,
                    &mut record,
                    id,
                    &change,
                );
                let is_written = matches!(answer, Answer::Written { .. });
                if is_written && rank_before == Some(record.rank()) {
                    self.repeat(cx, slot, record, Waiting { point, route, answer });
                    return Ok(());
                }
                if is_written && let Err(reason) = self.write(cx, store, slot, record) {
                    answer = Answer::Refused { reason };
                }
                (Some(slot), answer)
            }
            Op::Offer { slot, record } if record.is_spare(slot) && !self.has_legacy_peers => {
                let is_replica = route.hops.first() == Some(&cx.id);
                let answer = accepted(self.accept(cx, store, slot, record), is_replica);
                self.answers.push_back((route, answer));
                return Ok(());
            }
            // The owner may have it as a single copy, which `write` replicates.
            Op::Offer { slot, record } if record.is_spare(slot) => {
                (Some(slot), accepted(self.write(cx, store, slot, record), is_replica))
            }
            Op::Offer { slot, record } => {
                (Some(slot), accepted(self.accept(cx, store, slot, record), is_replica))
            }
            Op::Supersede { .. } if is_replica => (None, Answer::Accepted { is_replica }),
            Op::Supersede { epoch, .. } => {
                let Some(answer) = self.supersede(cx, store, epoch) else { return Err(route) };
                (None, answer)
            }
        };
        let Some(owner) = &mut self.owner else { return Err(route) };
        owner.answer(cx.now, &mut self.answers, permission, slot, Waiting { point, route, answer });
        Ok(())
    }

    /// Whether this node can answer for a point.
    pub(super) fn admit(&self, cx: &Cx<'_>, peers: &Peers, point: NodeId) -> Option<Permission> {
        let lease = self.owner().filter(|owner| !owner.is_busy() && self.owed.is_empty())?.lease;
        // A node that was alone first merges with the ring that it has just met.
        let is_merging = lease.range.from == lease.range.to && peers.has_strangers();
        let permission = lease.may_answer(point, cx.now, cx.config.partition);
        (permission != Permission::Denied && !is_merging).then_some(permission)
    }

    /// Sends an answer when all writes so far are complete.
    pub(super) fn answer(&mut self, cx: &mut Cx<'_>, permission: Permission, waiting: Waiting) {
        let Some(owner) = &mut self.owner else { return };
        cx.counts.served += 1;
        owner.answer(cx.now, &mut self.answers, permission, None, waiting);
    }

    /// Stores a record if it wins. Within the lease, it is replicated before any answer shows it.
    pub(super) fn absorb(
        &mut self,
        cx: &mut Cx<'_>,
        store: &mut Store,
        slot: Slot,
        record: Record,
    ) -> Result<bool, Refusal> {
        // Legacy peers write the mirrors themselves, and may have written them again by now.
        let needs_mirrors =
            slot.is_home() && !record.is_legacy_write(store.get(slot).map(Held::rank));
        let replaces_legacy = store.get(slot).is_some_and(|held| !held.is_native());
        let is_single = record.is_spare(slot) && !self.has_legacy_peers && !replaces_legacy;
        let written = (self.written.is_some() && slot.is_home()).then(|| Written {
            slot,
            record: record.clone(),
            before: store.get(slot).map(Held::version).unwrap_or_default(),
            had_value: store.get(slot).is_some_and(|it| it.key().is_some() && !it.is_tombstone()),
        });
        let is_new = store.merge(cx, slot, record.clone())?;
        if is_new {
            self.results.note(&record);
        }
        if is_new
            && !is_single
            && let Some(owner) =
                self.owner.as_mut().filter(|it| it.lease.range.contains(slot.point()))
        {
            if needs_mirrors {
                // It comes from the other side of a partition, and later writes have to be above it.
                owner.is_outdated |= record.version.epoch > owner.lease.epoch;
                let written = |key| Notice::Written { home: slot, key, replaces_legacy };
                self.notices.extend(record.key.clone().map(written));
            }
            if let Some(all) = &mut self.written {
                all.extend(written);
            }
            owner.replicate(slot, record);
        }
        Ok(is_new)
    }

    /// Answers a repeated attempt of a write that the record contains.
    fn repeat(&mut self, cx: &Cx<'_>, slot: Slot, record: Record, waiting: Waiting) {
        let Some(owner) = &mut self.owner else { return };
        let Some(waiting) = owner.join_round(slot, waiting) else { return };
        if cx.config.partition == Partition::Availability {
            // Its round was complete also if no replica could save it.
            owner.replicate(slot, record);
        }
        owner.answer(cx.now, &mut self.answers, Permission::AfterRenewal, Some(slot), waiting);
    }

    /// `None` until this node has a lease above the epoch.
    fn supersede(&mut self, cx: &mut Cx<'_>, store: &mut Store, epoch: u64) -> Option<Answer> {
        let owner = self.owner.as_mut()?;
        if epoch < owner.lease.epoch {
            return Some(Answer::Superseded { end: owner.lease.range.to });
        }
        if epoch > ceiling(cx.now) {
            cx.counts.refused += 1;
            return Some(Answer::Refused { reason: Refusal::Invalid });
        }
        store.note_epoch(epoch);
        owner.is_outdated = true;
        None
    }

    /// With consistency, makes a record final before a read shows it: see [`execute::needs_epoch`].
    fn confirm(
        &mut self,
        cx: &mut Cx<'_>,
        store: &mut Store,
        slot: Slot,
        epoch: u64,
    ) -> Result<(), Refusal> {
        if cx.config.partition == Partition::Consistency
            && slot.is_home()
            && let Ok(Some(held)) = store.load(slot)
            && execute::needs_epoch(cx, epoch, &held)
        {
            let record = Record { version: Version { epoch, ..held.version }, ..held.into_owned() };
            self.absorb(cx, store, slot, record)?;
        }
        Ok(())
    }

    fn write(
        &mut self,
        cx: &mut Cx<'_>,
        store: &mut Store,
        slot: Slot,
        record: Record,
    ) -> Result<(), Refusal> {
        let sequence = |it: &Record| Signed::sequence(it.key.as_ref()?, it.value.as_ref()?);
        // The write has loaded it.
        let held = store.load(slot).ok().flatten();
        match (held.as_deref(), &mut self.owner) {
            // A repeated attempt finds out which replicas have the write by now.
            (Some(held), Some(owner)) if *held == record => owner.replicate(slot, record),
            (Some(held), _)
                if sequence(held).is_some()
                    && sequence(held) >= sequence(&record)
                    && held.value != record.value =>
            {
                cx.counts.refused += 1;
                return Err(Refusal::Invalid);
            }
            _ => self.accept(cx, store, slot, record)?,
        }
        Ok(())
    }

    /// As [`absorb`](Self::absorb), if all replicas have room for the record.
    fn accept(
        &mut self,
        cx: &mut Cx<'_>,
        store: &mut Store,
        slot: Slot,
        record: Record,
    ) -> Result<(), Refusal> {
        if (store.is_full(cx) || self.owner().is_some_and(Owner::is_any_replica_full))
            && store.grows_by(slot, &record)
        {
            cx.refuse(&limits::FULL, None);
            return Err(Refusal::Full);
        }
        self.absorb(cx, store, slot, record).map(drop)
    }

    /// Returns whether this node may need a new lease.
    pub(super) fn on_ack(
        &mut self,
        cx: &Cx<'_>,
        from: NodeId,
        number: u64,
        epoch: u64,
        ack: Ack,
    ) -> bool {
        let Some(owner) = self.owner.as_mut().filter(|it| it.lease.epoch == epoch) else {
            return false;
        };
        let before = owner.lease.range;
        if owner.on_ack(cx, &mut self.answers, from, number, ack) {
            return owner.is_outdated
                || owner.lease.range != before
                || owner.behind().any(|id| id == from);
        }
        self.hand_over(Range::WHOLE);
        true
    }

    pub(super) fn on_polled(&mut self, from: NodeId, number: u64, epoch: u64) {
        if let Some(owner) = self.owner.as_mut().filter(|it| it.lease.epoch == epoch) {
            owner.on_polled(from, number);
        }
    }

    /// See [`Owner::on_tick`].
    pub(super) fn on_tick(
        &mut self,
        cx: &Cx<'_>,
        peers: &Peers,
        out: &mut Outbox,
    ) -> Vec<(NodeId, u32)> {
        let Some(owner) = &mut self.owner else { return Vec::new() };
        owner.on_tick(cx, peers, out, &mut self.answers)
    }

    pub(super) fn on_heartbeat(&mut self, cx: &Cx<'_>, store: &Store) {
        let Some(owner) = &mut self.owner else { return };
        let expired = self.tombstones.on_heartbeat(cx, store, owner.lease.range);
        // A replica that has missed a deletion would bring the key back.
        if !owner.on_heartbeat() || owner.is_busy() {
            return;
        }
        for (slot, version) in expired {
            owner.purge(slot, version);
        }
    }

    pub(super) fn flush(&mut self, cx: &mut Cx<'_>, out: &mut Outbox, store: &Store) {
        if let Some(owner) = &mut self.owner {
            replicate_owed(&mut self.owed, owner, store);
            owner.flush(cx, out);
        }
    }
}

fn accepted(result: Result<(), Refusal>, is_replica: bool) -> Answer {
    result.map_or_else(|reason| Answer::Refused { reason }, |()| Answer::Accepted { is_replica })
}

/// Adds the records to a round whose values are in memory, and requests the others.
fn replicate_owed(owed: &mut Vec<Slot>, owner: &mut Owner, store: &Store) {
    owed.retain(|slot| {
        let Ok(record) = store.load(*slot) else { return true };
        record.into_iter().for_each(|record| owner.replicate(*slot, record.into_owned()));
        owner.renew();
        false
    });
}
