//! This node as the owner of a range: it sends writes to the replicas in numbered rounds, and holds
//! back each answer until the round on which it depends is complete.
//!
//! - **Batches.** While a round is in flight, the next one collects operations until it is full,
//!   for at most 10 ms. With `consistency`, a round goes at once to the majority that completed the
//!   last one, and to the other replicas within 25 ms. These never receive an empty round that is
//!   complete by then, except that of a heartbeat.
//! - **Failing disks.** See [`Volatile`] for a round that no replica could save.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem;

use rs2p_base::{NodeId, Time};

use super::availability::volatile::Volatile;
use super::backlog::Backlog;
use super::message::{Ack, Batch, Outbox};
use super::numbers::{Epoch, RoundNumber};
use super::promises::Group;
use crate::context::{Cx, Timer};
use crate::error::Refusal;
use crate::ring::Peers;
use crate::route::{Answer, Route};
use crate::space::{Lease, Permission, Record, Slot, Version};
use crate::storage::Store;
use crate::timeouts::{COLLECT, LATE, LONG_DELAY, ROUND_TIMEOUT};

/// Answers that may be sent.
pub(super) type Answers = VecDeque<(Route, Answer)>;

#[derive(Debug)]
pub(super) struct Owner {
    pub(super) lease: Lease,
    pub(super) group: Group,
    /// Whether the range needs a new epoch, even with the same replicas.
    pub(super) is_outdated: bool,
    /// Whether only a minority of the replicas has begun the lease with the records.
    pub(super) is_thin: bool,
    /// The change of the store with which the lease began.
    pub(super) first_change: u64,
    /// The incomplete rounds: first those in flight, then unsent ones.
    rounds: VecDeque<Round>,
    backlog: Backlog,
    /// Slots that the replicas lack since the lease began. Nothing is served until they are in a round.
    owed: Vec<Slot>,
    pace: Pace,
    /// The ticks that the round of the last write has taken.
    last_write: u32,
    /// If no majority has saved the last write: the heartbeats for which that counts.
    unsaved: u8,
    /// The requests whose answers wait in a round.
    pending: BTreeSet<(u64, Option<NodeId>)>,
    /// The round with the last write of each slot, until it is complete.
    dirty: BTreeMap<Slot, RoundNumber>,
    pub(super) volatile: Volatile,
    /// The other replicas that are full, one bit each.
    full: u8,
}

/// How the rounds in flight get on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Pace {
    /// A large message is on its way to a replica.
    Moving,
    /// None has completed for so many ticks.
    Waiting(u32),
}

#[derive(Debug, Default)]
struct Round {
    /// The backlog takes it when the round is sent.
    batch: Batch,
    bytes: usize,
    waiting: Vec<Waiting>,
    /// Where the lease ended when the first of them was determined.
    lease_end: Option<NodeId>,
    /// The slots among its records that were volatile.
    volatile: Vec<Slot>,
    /// Otherwise it waits for the next write or heartbeat.
    is_urgent: bool,
    /// When it was first sent, and the ticks since then.
    sent: Time,
    ticks: u32,
    /// Replicas that have it, and that have it on disk, one bit each.
    stored: u8,
    saved: u8,
}

/// An answer that has been determined, but not sent.
#[derive(Debug)]
pub(super) struct Waiting {
    pub(super) point: NodeId,
    pub(super) route: Route,
    pub(super) answer: Answer,
    /// The slot of a read, which must not show a write that a restart could take back.
    pub(super) read: Option<Slot>,
}

impl Owner {
    /// `behind`: the replicas that lack the records with which the lease begins.
    pub(super) fn new(
        lease: Lease,
        group: Group,
        behind: impl IntoIterator<Item = NodeId>,
        first_change: u64,
        owed: Vec<Slot>,
        volatile: Volatile,
    ) -> Self {
        let mut backlog = Backlog::new(group.ids());
        for id in behind {
            backlog.leave_behind(id);
        }
        Self {
            lease,
            is_thin: group.replicas.len() - backlog.behind().count() < group.majority(),
            group,
            is_outdated: false,
            first_change,
            rounds: VecDeque::from([Round { is_urgent: true, ..Round::default() }]),
            backlog,
            owed,
            pace: Pace::Waiting(0),
            last_write: 0,
            unsaved: 0,
            pending: BTreeSet::new(),
            dirty: BTreeMap::new(),
            volatile,
            full: 0,
        }
    }

    /// Whether this node can take another request for a point.
    pub(super) fn may_answer(&self, cx: &Cx<'_>, point: NodeId) -> Permission {
        if self.is_busy() || !self.owed.is_empty() {
            return Permission::Denied;
        }
        self.lease.may_answer(point, cx.now, cx.config.partition)
    }

    pub(super) fn epoch(&self) -> Epoch {
        Epoch::new(self.lease.epoch)
    }

    /// All changes of the store within the lease are in rounds before this one.
    pub(super) fn next_round(&self) -> RoundNumber {
        if self.owed.is_empty() { self.end() } else { RoundNumber::MAX }
    }

    /// Whether a replica is full, and those that have room and answer are no majority.
    pub(super) fn lacks_room(&self, is_owner_full: bool) -> bool {
        let full = if is_owner_full { self.full | OWNER } else { self.full };
        let lacking = (full | self.backlog.silent()).count_ones() as usize;
        full != 0 && self.group.replicas.len() - lacking < self.group.majority()
    }

    /// Whether rounds are in flight, and none has been completed for some ticks.
    pub(super) fn is_stalled(&self) -> bool {
        self.pace >= Pace::Waiting(STALLED_ROUND)
    }

    /// Whether the last write was not late.
    pub(super) fn writes_promptly(&self) -> bool {
        self.last_write < STALLED_ROUND
    }

    /// Whether the last write has taken so long that a few in a row would time out.
    pub(super) fn writes_slowly(&self) -> bool {
        self.last_write >= SLOW_WRITE
    }

    /// Whether operations fail, because rounds take too long or are not saved.
    pub(super) fn is_overdue(&self) -> bool {
        let is_old = self.rounds.front().is_some_and(|round| round.ticks >= ROUND_TIMEOUT);
        is_old && self.is_stalled() || self.unsaved > 0
    }

    /// See [`Backlog::is_complete`].
    pub(super) fn is_complete(&self) -> bool {
        self.backlog.is_complete()
    }

    /// The replicas that lack records which no round will bring. They count as complete again after a copy and a claim.
    pub(super) fn behind(&self) -> impl Iterator<Item = NodeId> {
        self.backlog.behind()
    }

    pub(super) fn has_sent_rounds(&self) -> bool {
        !self.backlog.is_empty()
    }

    /// Adds a record to the next round.
    pub(super) fn replicate(&mut self, slot: Slot, record: Record) {
        let volatile = self.volatile.0.get(&slot).copied();
        let round = self.open_round(record.size());
        round.batch.records.push((slot, record));
        round.volatile.extend(volatile);
        self.dirty.insert(slot, self.end().previous());
    }

    /// If the last write of a slot may be only in memory, lets the next round try to save it.
    pub(super) fn save_again(&mut self, slot: Slot, record: Option<Record>) {
        match record {
            Some(record) if self.volatile.0.contains(&slot) => self.replicate(slot, record),
            Some(_) => {}
            None => _ = self.volatile.0.remove(&slot),
        }
    }

    /// Adds the owed records to a round whose values are in memory, and requests the others.
    pub(super) fn replicate_owed(&mut self, store: &Store) {
        for slot in mem::take(&mut self.owed) {
            match store.load(slot) {
                Ok(record) => {
                    if let Some(record) = record {
                        self.replicate(slot, record);
                    }
                    self.renew();
                }
                Err(_) => self.owed.push(slot),
            }
        }
    }

    pub(super) fn renew(&mut self) {
        self.open_round(0).is_urgent = true;
    }

    /// Sends an answer at once, if the lease permits that and the replicas have the slot that it shows.
    /// Otherwise it waits for the next round, which is complete after all earlier ones.
    pub(super) fn answer(
        &mut self,
        now: Time,
        answers: &mut Answers,
        permission: Permission,
        slot: Option<Slot>,
        waiting: Waiting,
    ) {
        let is_dirty = slot.map_or(!self.dirty.is_empty(), |slot| self.dirty.contains_key(&slot));
        if permission == Permission::Now && !is_dirty {
            answers.push_back((waiting.route, waiting.answer));
            if self.backlog.in_flight() == 0 && self.lease.until.since(now) < Lease::DURATION / 2 {
                self.renew();
            }
        } else {
            self.pending.insert(request_of(&waiting.route));
            let lease_end = self.lease.range.to;
            let round = self.open_round(own_bytes(&waiting.answer));
            round.lease_end.get_or_insert(lease_end);
            round.is_urgent = true;
            round.waiting.push(waiting);
        }
    }

    /// Lets the answer to a repeated write wait for the round that has its record. Returns the answer
    /// if there is none.
    pub(super) fn join_round(&mut self, slot: Slot, waiting: Waiting) -> Option<Waiting> {
        let index =
            self.dirty.get(&slot).map(|number| (*number - self.backlog.incomplete()) as usize);
        match index.map(|index| &mut self.rounds[index]) {
            Some(round) if round.waiting.len() < 2 * MAX_ITEMS => {
                self.pending.insert(request_of(&waiting.route));
                round.is_urgent = true;
                round.waiting.push(waiting);
                None
            }
            _ => Some(waiting),
        }
    }

    /// The answer to an inquiry, if the answer to its request waits in a round.
    pub(super) fn progress(&self, route: &Route) -> Option<Answer> {
        let is_moving = self.pace == Pace::Moving;
        self.pending.contains(&request_of(route)).then_some(Answer::Pending { is_moving })
    }

    /// Sends rounds. While one is in flight, the next collects writes until it is full or has waited
    /// briefly. Under load, many writes therefore share their messages and their syncs of the disks.
    pub(super) fn flush(&mut self, cx: &mut Cx<'_>, out: &mut Outbox) {
        while self.backlog.in_flight() < self.rounds.len().min(WINDOW) && self.backlog.has_room() {
            let index = self.backlog.in_flight();
            if index + 1 == self.rounds.len() {
                if !self.rounds[index].is_urgent {
                    break;
                }
                let waited = index.checked_sub(1).map(|it| cx.now.since(self.rounds[it].sent));
                if let Some(waited) = waited.filter(|waited| *waited < COLLECT) {
                    cx.wake(Timer::Rounds, COLLECT.saturating_sub(waited));
                    break;
                }
            }
            let round = &mut self.rounds[index];
            round.sent = cx.now;
            self.backlog.push(cx.now, mem::take(&mut round.batch), round.bytes);
        }
        self.backlog.flush(cx, out, &self.lease);
    }

    /// Returns `false` if the lease has ended.
    pub(super) fn on_ack(
        &mut self,
        cx: &Cx<'_>,
        answers: &mut Answers,
        from: NodeId,
        number: RoundNumber,
        ack: Ack,
    ) -> bool {
        let Some(index) = self.group.ids().position(|id| id == from) else { return true };
        match ack {
            Ack::Superseded => return false,
            Ack::Unknown => self.backlog.on_unknown(index),
            Ack::Stored { end, is_saved, is_full } if self.backlog.contains(number) => {
                self.lease.range = self.lease.range.before(end).unwrap_or(self.lease.range);
                if is_full && from != cx.id {
                    self.full |= 1 << index;
                } else {
                    self.full &= !(1 << index);
                }
                let position = number.since(self.backlog.incomplete());
                if let Some(round) = position.map(|it| &mut self.rounds[it as usize]) {
                    round.stored |= 1 << index;
                    round.saved |= u8::from(is_saved) << index;
                }
                let has_stored =
                    is_saved || position.is_none() || cx.config.partition.has_volatile_writes();
                self.backlog.on_ack(index, number, has_stored);
                self.complete_rounds(cx, answers);
            }
            Ack::Stored { .. } => {}
        }
        true
    }

    pub(super) fn on_polled(&mut self, from: NodeId, number: u64) {
        self.backlog.on_polled(from, number);
    }

    /// See [`Backlog::on_tick`].
    pub(super) fn on_tick(
        &mut self,
        cx: &mut Cx<'_>,
        peers: &mut Peers,
        out: &mut Outbox,
        answers: &mut Answers,
    ) -> Vec<NodeId> {
        let in_flight = self.backlog.in_flight();
        for round in self.rounds.iter_mut().take(in_flight) {
            round.ticks += 1;
        }
        let is_moving = |id| peers.is_transferring(cx.now, id);
        let is_moving = self.rounds.front().is_some_and(|round| {
            let stored = |index: usize| round.stored & 1 << index != 0;
            let expected =
                self.group.ids().enumerate().filter(|(it, id)| stored(*it) || is_moving(*id));
            let count = expected.count();
            count >= self.group.majority() && count > round.stored.count_ones() as usize
        });
        self.pace = match self.pace {
            _ if is_moving => Pace::Moving,
            _ if in_flight == 0 => Pace::Waiting(0),
            Pace::Moving => Pace::Waiting(1),
            Pace::Waiting(ticks) => Pace::Waiting(ticks.saturating_add(1)),
        };
        self.complete_rounds(cx, answers);
        if self.pace >= Pace::Waiting(ROUND_TIMEOUT) {
            self.reject_waiting(answers);
        }
        self.backlog.on_tick(cx, peers, out, self.epoch())
    }

    /// Renews the lease with all replicas.
    pub(super) fn on_heartbeat(&mut self) {
        if !self.is_busy() {
            self.renew();
        }
        self.backlog.on_heartbeat();
        self.unsaved = self.unsaved.saturating_sub(1);
    }

    pub(super) fn purge(&mut self, tombstones: Vec<(Slot, Version)>) {
        for tombstone in tombstones {
            self.volatile.0.remove(&tombstone.0);
            let round = self.open_round(0);
            round.batch.purged.push(tombstone);
            round.is_urgent = true;
        }
    }

    pub(super) fn reject_waiting(&mut self, answers: &mut Answers) {
        self.pending.clear();
        let waiting = self.rounds.iter_mut().flat_map(|round| mem::take(&mut round.waiting));
        answers.extend(waiting.map(|waiting| (waiting.route, Answer::NotReady)));
    }

    /// Whether too much waits for the replicas to accept more requests.
    pub(super) fn is_busy(&self) -> bool {
        self.rounds.len() >= MAX_INCOMPLETE
    }

    fn complete_rounds(&mut self, cx: &Cx<'_>, answers: &mut Answers) {
        let (all, majority) = (self.group.replicas.len() as u32, self.group.majority() as u32);
        let is_complete = |round: &mut Round| {
            if cx.config.partition.has_volatile_writes() {
                // A write survives the failure of all replicas but one, unless they were failing already.
                round.stored.count_ones() >= if round.ticks < AWAIT_ALL { all } else { majority }
            } else {
                // No answer may show a write that a restart could take back.
                round.saved.count_ones() >= majority
            }
        };
        while let Some(round) = self.rounds.pop_front_if(is_complete) {
            debug_assert!(
                round.saved & !round.stored == 0 && round.stored.count_ones() >= majority
            );
            self.pace = self.pace.min(Pace::Waiting(0));
            self.backlog.on_complete(round.stored);
            if !cx.config.partition.has_volatile_writes() {
                self.backlog.prefer(round.saved);
            }
            self.lease.until = round.sent + Lease::DURATION;
            let saved = round.saved.count_ones();
            let failed = round.stored.count_ones() - saved;
            if saved == 0 {
                // A slot that has been written again since may have been in this round, too.
                self.volatile.0.extend(self.dirty.keys());
            } else {
                for slot in &round.volatile {
                    self.volatile.0.remove(slot);
                }
            }
            self.dirty.retain(|_, number| *number >= self.backlog.incomplete());
            let has_shrunk = round.lease_end != Some(self.lease.range.to);
            for Waiting { point, route, mut answer, read } in round.waiting {
                self.pending.remove(&request_of(&route));
                if matches!(answer, Answer::Written { .. }) {
                    self.last_write = round.ticks;
                    self.unsaved = if saved < majority { UNSAVED_HEARTBEATS } else { 0 };
                }
                match &mut answer {
                    _ if !self.lease.range.contains(point) => answer = Answer::NotReady,
                    // They show a range, and the round is not valid for all of it.
                    Answer::Listed { .. }
                    | Answer::Sorted { .. }
                    | Answer::Counted { .. }
                    | Answer::Changes { .. }
                    | Answer::Incomplete { .. }
                        if has_shrunk =>
                    {
                        answer = Answer::NotReady
                    }
                    Answer::Written { .. } | Answer::Accepted { .. } if failed >= majority => {
                        answer = Answer::Refused { reason: Refusal::Unsaved };
                    }
                    // The next attempt can count on a late replica, or on a group without the failing one.
                    Answer::Written { .. } | Answer::Accepted { .. } if saved < majority => {
                        answer = Answer::NotReady;
                    }
                    Answer::Written { replicas, .. } => *replicas = saved.into(),
                    _ => answer = self.volatile.qualify(answer, read, saved > 0),
                }
                answers.push_back((route, answer));
            }
        }
    }

    /// The number of the next round to be opened.
    fn end(&self) -> RoundNumber {
        self.backlog.incomplete() + self.rounds.len() as u64
    }

    /// An unsent round with room for so many bytes. The answer to a write joins the round of its record.
    fn open_round(&mut self, bytes: usize) -> &mut Round {
        let has_room = |round: &Round| {
            let items = round.batch.records.len() + round.batch.purged.len() + round.waiting.len();
            if bytes == 0 {
                items <= MAX_ITEMS
            } else {
                items < MAX_ITEMS && round.bytes + bytes <= MAX_BYTES
            }
        };
        if self.backlog.in_flight() == self.rounds.len()
            || !self.rounds.back().is_some_and(has_room)
        {
            self.rounds.push_back(Round::default());
        }
        let last = self.rounds.len() - 1;
        self.rounds[last].bytes += bytes;
        &mut self.rounds[last]
    }
}

/// Most answers share their bytes with a record.
fn own_bytes(answer: &Answer) -> usize {
    match answer {
        Answer::Listed { keys, .. } => size_of_val(&keys[..]),
        Answer::Changes { changes } => changes.size(),
        Answer::Incomplete { known: Some(known) } => own_bytes(known),
        _ => 0,
    }
}

fn request_of(route: &Route) -> (u64, Option<NodeId>) {
    (route.number, route.hops.first().copied())
}

/// The bit of the owner, which is the first replica.
const OWNER: u8 = 1;
/// Ticks without a complete round, from which the owner counts as stalled.
const STALLED_ROUND: u32 = LATE;
/// Ticks for which a round of an available ring waits for more than a majority.
const AWAIT_ALL: u32 = LATE;
/// Ticks of a write, from which slow disks make the owner unready.
const SLOW_WRITE: u32 = LONG_DELAY;
/// A write that was not saved counts for at least one whole interval between heartbeats.
const UNSAVED_HEARTBEATS: u8 = 2;
/// Rounds in flight.
const WINDOW: usize = 4;
const MAX_INCOMPLETE: usize = 64;
const MAX_ITEMS: usize = 256;
/// Bytes of keys and values in a round, unless a single record is larger.
const MAX_BYTES: usize = 128 << 10;
