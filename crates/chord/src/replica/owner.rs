//! This node as the owner of a range: it sends writes to the replicas in numbered rounds, and holds
//! back each answer until the round on which it depends is complete.

use std::collections::{BTreeMap, VecDeque};
use std::mem;

use rs2p_base::{NodeId, Time};

use super::message::{Ack, Batch, Outbox, ReplicaMessage};
use super::promises::Group;
use crate::config::Partition;
use crate::context::Cx;
use crate::error::Refusal;
use crate::route::{Answer, Route};
use crate::space::{Lease, Permission, Record, Slot, Version};

/// Answers that may be sent.
pub(super) type Answers = VecDeque<(Route, Answer)>;

#[derive(Debug)]
pub(super) struct Owner {
    pub(super) lease: Lease,
    pub(super) group: Group,
    /// Whether the range needs a new epoch, even with the same replicas.
    pub(super) is_outdated: bool,
    /// First the complete rounds that a replica still lacks, then those in flight, then unsent ones.
    rounds: VecDeque<Round>,
    /// The numbers of the first round, the first incomplete one, and the first unsent one.
    first: u64,
    incomplete: u64,
    unsent: u64,
    /// The round with the last write of each slot, until it is complete.
    dirty: BTreeMap<Slot, u64>,
    /// Replicas that are full, one bit each.
    full: u8,
    /// The highest counter of a tombstone that was purged in this epoch.
    purged: u64,
}

#[derive(Debug, Default)]
struct Round {
    batch: Batch,
    bytes: usize,
    waiting: Vec<Waiting>,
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
}

impl Owner {
    pub(super) fn new(lease: Lease, group: Group) -> Self {
        let (rounds, dirty) = Default::default();
        Self {
            lease,
            group,
            is_outdated: false,
            rounds,
            first: 0,
            incomplete: 0,
            unsent: 0,
            dirty,
            full: 0,
            purged: 0,
        }
    }

    pub(super) fn is_any_replica_full(&self) -> bool {
        self.full != 0
    }

    /// Whether too much waits for the replicas to accept more requests.
    pub(super) fn is_busy(&self) -> bool {
        self.end() - self.incomplete >= MAX_INCOMPLETE || self.rounds.len() >= MAX_ROUNDS
    }

    pub(super) fn has_sent_rounds(&self) -> bool {
        self.first < self.unsent
    }

    /// Adds a record to the next round.
    pub(super) fn replicate(&mut self, slot: Slot, record: Record) {
        self.open_round(record.size()).batch.records.push((slot, record));
        self.dirty.insert(slot, self.end() - 1);
    }

    /// The version after which a new key begins. Its mirrors can still have an earlier tombstone.
    pub(super) fn base_version(&self) -> Version {
        Version { epoch: self.lease.epoch, counter: self.purged }
    }

    pub(super) fn purge(&mut self, slot: Slot, version: Version) {
        self.purged = self.purged.max(version.counter);
        self.open_round(0).batch.purged.push((slot, version));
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
            if self.incomplete == self.unsent && self.lease.until.since(now) < Lease::DURATION / 2 {
                self.renew();
            }
        } else {
            // Other answers share their bytes with a record.
            let round = self.open_round(match &waiting.answer {
                Answer::Listed { keys, .. } => size_of_val(&keys[..]),
                _ => 0,
            });
            round.is_urgent = true;
            round.waiting.push(waiting);
        }
    }

    /// Sends rounds while few are in flight. Under load, writes therefore share a round.
    pub(super) fn flush(&mut self, cx: &Cx<'_>, out: &mut Outbox) {
        while self.unsent < self.end() && self.unsent - self.incomplete < WINDOW {
            let is_last = self.unsent + 1 == self.end();
            let round = &mut self.rounds[(self.unsent - self.first) as usize];
            if is_last && !round.is_urgent {
                return;
            }
            round.sent = cx.now;
            out.extend(self.group.ids().map(|id| (id, round.message(self.unsent, &self.lease))));
            self.unsent += 1;
        }
    }

    /// Returns `false` if the lease has ended.
    pub(super) fn on_ack(
        &mut self,
        cx: &Cx<'_>,
        answers: &mut Answers,
        from: NodeId,
        number: u64,
        ack: Ack,
    ) -> bool {
        let Some(index) = self.group.ids().position(|id| id == from) else { return true };
        match ack {
            Ack::Superseded => return false,
            Ack::Unknown => self.is_outdated = true,
            Ack::Stored { end, is_saved, is_full }
                if (self.first..self.unsent).contains(&number) =>
            {
                self.lease.range = self.lease.range.before(end).unwrap_or(self.lease.range);
                let round = &mut self.rounds[(number - self.first) as usize];
                // With consistency, no answer may show a write that a restart could take back.
                let counts = is_saved
                    || cx.config.partition == Partition::Availability
                    || round.saved.count_ones() as usize >= self.group.majority();
                round.stored |= u8::from(counts) << index;
                round.saved |= u8::from(is_saved) << index;
                self.full = self.full & !(1 << index) | u8::from(is_full) << index;
                self.complete_rounds(answers);
            }
            Ack::Stored { .. } => {}
        }
        true
    }

    /// Repeats rounds. Returns the replicas that lack one, and by how many ticks each lags the majority.
    pub(super) fn on_tick(
        &mut self,
        cx: &Cx<'_>,
        out: &mut Outbox,
        answers: &mut Answers,
    ) -> Vec<(NodeId, u32)> {
        self.rounds
            .iter_mut()
            .take((self.unsent - self.first) as usize)
            .for_each(|round| round.ticks += 1);
        self.complete_rounds(answers);
        let mut late = Vec::new();
        for (index, id) in self.group.ids().enumerate() {
            let sent = (self.first..self.unsent).zip(&self.rounds);
            let mut lacking = sent
                .filter(|(_, round)| round.stored & 1 << index == 0 && round.ticks >= GRACE)
                .peekable();
            let Some(&(oldest, &Round { ticks, .. })) = lacking.peek() else { continue };
            late.push((id, if oldest < self.incomplete { ticks } else { 0 }));
            if ticks % 2 == 1 && cx.has_room(id) {
                out.extend(
                    lacking
                        .take(4 * WINDOW as usize)
                        .map(|(number, round)| (id, round.message(number, &self.lease))),
                );
            }
        }
        if self
            .rounds
            .get((self.incomplete - self.first) as usize)
            .is_some_and(|it| it.ticks >= STALLED)
        {
            self.reject_waiting(answers);
        }
        late
    }

    pub(super) fn reject_waiting(&mut self, answers: &mut Answers) {
        let waiting = self.rounds.iter_mut().flat_map(|round| mem::take(&mut round.waiting));
        answers.extend(waiting.map(|waiting| (waiting.route, Answer::NotReady)));
    }

    /// A round is complete when all replicas have it, or a majority if the others are late. A write
    /// so survives the failure of all replicas but one, unless they were failing already.
    fn complete_rounds(&mut self, answers: &mut Answers) {
        let (all, majority) = (self.group.replicas.len() as u32, self.group.majority() as u32);
        while self.incomplete < self.unsent {
            let round = &mut self.rounds[(self.incomplete - self.first) as usize];
            if round.stored.count_ones() < if round.ticks < GRACE { all } else { majority } {
                break;
            }
            self.lease.until = round.sent + Lease::DURATION;
            round.ticks = round.ticks.min(GRACE);
            for (slot, _) in &round.batch.records {
                if self.dirty.get(slot) == Some(&self.incomplete) {
                    self.dirty.remove(slot);
                }
            }
            let saved = round.saved.count_ones();
            for Waiting { point, route, mut answer } in mem::take(&mut round.waiting) {
                match &mut answer {
                    _ if !self.lease.range.contains(point) => answer = Answer::NotReady,
                    Answer::Written { .. } | Answer::Accepted { .. } if saved < majority => {
                        answer = Answer::Refused { reason: Refusal::Unsaved };
                    }
                    Answer::Written { replicas, .. } => *replicas = saved.into(),
                    _ => {}
                }
                answers.push_back((route, answer));
            }
            self.incomplete += 1;
        }
        while self.first < self.incomplete
            && self.rounds.pop_front_if(|it| it.stored.count_ones() == all).is_some()
        {
            self.first += 1;
        }
    }

    fn end(&self) -> u64 {
        self.first + self.rounds.len() as u64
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
        if self.unsent == self.end() || !self.rounds.back().is_some_and(has_room) {
            self.rounds.push_back(Round::default());
        }
        let last = self.rounds.len() - 1;
        self.rounds[last].bytes += bytes;
        &mut self.rounds[last]
    }
}

impl Round {
    fn message(&self, number: u64, lease: &Lease) -> ReplicaMessage {
        ReplicaMessage::Replicate {
            number,
            end: lease.range.to,
            epoch: lease.epoch,
            batch: self.batch.clone(),
        }
    }
}

/// Rounds in flight.
const WINDOW: u64 = 4;
const MAX_INCOMPLETE: u64 = 64;
const MAX_ROUNDS: usize = 256;
const MAX_ITEMS: usize = 256;
/// Bytes of keys and values in a round, unless a single record is larger.
const MAX_BYTES: usize = 128 << 10;
/// Ticks after which a majority is enough, and after which clients are asked to try again.
const GRACE: u32 = 2;
const STALLED: u32 = 16;
