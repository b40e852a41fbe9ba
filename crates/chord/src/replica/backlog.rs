//! The rounds that some replica of a range still lacks, and their way to each replica.
//!
//! A round is sent once per link. A replica that does not acknowledge it is *polled*: it answers
//! after the rounds that it has received, so those that remain unacknowledged were dropped.
//!
//! Polls follow every 250 ms for 6 s, then every 2 s. A replica that rejects rounds is polled less
//! often from the start.
//!
//! - **Backlog.** The owner keeps 16 MiB of rounds that a replica lacks. From 8 MiB on, it waits
//!   for a replica that keeps acknowledging, but never for a silent one. A replica that has missed
//!   more still stores new rounds, and the next claim brings it the rest.

use std::collections::VecDeque;

use rs2p_base::{LinkId, NodeId, Time};

use super::message::{Batch, Outbox, REPLICA, ReplicaMessage};
use super::numbers::{Epoch, RoundNumber};
use super::replica_set::ReplicaSet;
use crate::context::{Cx, LARGE, Timer};
use crate::ring::{Peers, Reach};
use crate::space::Lease;
use crate::timeouts::{COLLECT_FOR_OTHERS, LATE, LONGEST_PAUSE, STALLED, SUSPECT};

/// The rounds that have been sent, and the progress of each replica, in the order of the group.
///
/// ```text
/// first                       incomplete        end
///   │ complete, but still lacked │   in flight   │
/// ```
#[derive(Debug, Default)]
pub(super) struct Backlog {
    entries: VecDeque<Entry>,
    bytes: usize,
    /// The numbers of the first entry and of the first incomplete round.
    first: RoundNumber,
    incomplete: RoundNumber,
    /// The number of the next round at the last two heartbeats, the earlier one first.
    checkpoints: [Option<RoundNumber>; 2],
    /// See [`Batch::after`].
    after: RoundNumber,
    replicas: Vec<Progress>,
    /// The replicas that receive a round at once. The others receive several rounds together.
    preferred: ReplicaSet,
    polls: u64,
}

#[derive(Debug)]
struct Entry {
    batch: Batch,
    bytes: usize,
    added: Time,
    /// The replicas that still need this round.
    lacking: ReplicaSet,
}

/// What the owner knows about one replica.
#[derive(Debug)]
struct Progress {
    id: NodeId,
    link: Option<LinkId>,
    /// The first round that has not been sent on this link.
    next: RoundNumber,
    /// The number of the unanswered poll, and `next` at its time.
    poll: Option<(u64, RoundNumber)>,
    /// The first round that the replica lacks, and for how many ticks that has been so.
    oldest: Option<RoundNumber>,
    waited: u32,
    /// Ticks since its last acknowledgement, while it lacks a round.
    silent: u32,
    /// Ticks for which it has lacked the same complete round, although it answers pings.
    lagging: Option<u32>,
    /// Whether it has had a round since the last heartbeat.
    is_renewed: bool,
    last_ack: Option<Receipt>,
    /// Whether it lacks records that are in no entry: it began the epoch without them, has restarted,
    /// or has missed too many rounds.
    is_behind: bool,
    /// Whether its last reply was that it does not know the epoch. It would reject records, so it gets only empty rounds.
    lacks_epoch: bool,
}

/// What a replica has done with a round that it has acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Receipt {
    Stored,
    Rejected,
}

impl Backlog {
    pub(super) fn new(replicas: impl Iterator<Item = NodeId>) -> Self {
        Self {
            replicas: replicas.map(Progress::new).collect(),
            preferred: ReplicaSet::ALL,
            ..Self::default()
        }
    }

    /// The number of the first incomplete round.
    pub(super) fn incomplete(&self) -> RoundNumber {
        self.incomplete
    }

    /// How many rounds have been added, and are not complete.
    pub(super) fn in_flight(&self) -> usize {
        (self.end() - self.incomplete) as usize
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(super) fn contains(&self, number: RoundNumber) -> bool {
        (self.first..self.end()).contains(&number)
    }

    /// The replicas that lack records which are in no entry.
    pub(super) fn behind(&self) -> impl Iterator<Item = NodeId> {
        self.replicas.iter().filter(|progress| progress.is_behind).map(|progress| progress.id)
    }

    /// The replicas that have not acknowledged a round for so long that they are suspect.
    pub(super) fn silent(&self) -> ReplicaSet {
        self.select(|progress| progress.silent >= SUSPECT)
    }

    pub(super) fn leave_behind(&mut self, replica: NodeId) {
        for progress in &mut self.replicas {
            if progress.id == replica {
                progress.is_behind = true;
            }
        }
    }

    /// Whether another round may be added. A replica that keeps answering slows the owner down before
    /// it would lose rounds; a silent one does not.
    pub(super) fn has_room(&self) -> bool {
        if self.bytes < MAX_BYTES / 2 {
            return true;
        }
        let Some(oldest) = self.entries.front() else { return true };
        let answering = self.select(|progress| progress.silent < LATE && !progress.is_behind);
        oldest.lacking.intersection(answering).is_empty()
    }

    /// Adds the next round, which has so many bytes of keys and values.
    pub(super) fn push(&mut self, now: Time, mut batch: Batch, bytes: usize) {
        batch.after = self.after;
        if !batch.is_empty() {
            self.after = self.end().next();
        }
        let bytes = bytes + ITEM_BYTES * (1 + batch.records.len() + batch.purged.len());
        let lacking = ReplicaSet::from_iter(0..self.replicas.len());
        self.bytes += bytes;
        self.entries.push_back(Entry { batch, bytes, added: now, lacking });
    }

    /// Sends each replica the rounds that are due, as far as its link has room.
    pub(super) fn flush(&mut self, cx: &mut Cx<'_>, out: &mut Outbox, lease: &Lease) {
        if self.entries.is_empty() {
            return;
        }
        for index in 0..self.replicas.len() {
            self.send_rounds(cx, out, lease, index);
        }
    }

    fn send_rounds(&mut self, cx: &mut Cx<'_>, out: &mut Outbox, lease: &Lease, index: usize) {
        let progress = &mut self.replicas[index];
        let is_local = progress.id == cx.id;
        if !is_local && !progress.follow_link(cx) {
            return;
        }
        progress.next = progress.next.max(self.first);
        // Any other replica waits until its oldest round is due, and then gets all of them.
        let mut is_due = is_local || self.preferred.contains(index) || !progress.is_renewed;
        while let Some(entry) = self.entries.get((progress.next - self.first) as usize) {
            let would_reject = progress.lacks_epoch && !entry.batch.is_empty();
            if !entry.lacking.contains(index) || would_reject {
                progress.next = progress.next.next();
                continue;
            }
            let age = cx.now.since(entry.added);
            if !is_due && age < COLLECT_FOR_OTHERS {
                cx.wake(Timer::Rounds, COLLECT_FOR_OTHERS.saturating_sub(age));
                return;
            }
            if cx.queued(progress.id) >= MAX_QUEUED {
                return;
            }

            let message = ReplicaMessage::Replicate {
                number: progress.next,
                end: lease.range.to,
                epoch: Epoch::new(lease.epoch),
                batch: entry.batch.clone(),
            };
            if is_local {
                out.push_back((progress.id, message));
            } else {
                cx.send(progress.id, REPLICA, &message);
            }
            is_due = true;
            progress.is_renewed = true;
            progress.next = progress.next.next();
        }
    }

    /// A replica has acknowledged a round. Unless it `has_stored` it, it needs the round again.
    pub(super) fn on_ack(&mut self, index: usize, number: RoundNumber, has_stored: bool) {
        if has_stored && let Some(entry) = self.entry(number) {
            entry.lacking.remove(index);
        }
        self.trim();
        let progress = &mut self.replicas[index];
        progress.last_ack = Some(if has_stored { Receipt::Stored } else { Receipt::Rejected });
        progress.silent = 0;
        progress.lacks_epoch = false;
    }

    /// A replica has restarted, or was not a voter of the claim.
    pub(super) fn on_unknown(&mut self, index: usize) {
        let progress = &mut self.replicas[index];
        progress.is_behind = true;
        progress.lacks_epoch = true;
    }

    /// The next round is complete, and these replicas have received it.
    pub(super) fn on_complete(&mut self, received: ReplicaSet) {
        let number = self.incomplete;
        debug_assert!(self.contains(number), "a round completes only after it was sent");
        let sent = self.select(|progress| progress.next > number);
        if let Some(entry) = self.entry(number) {
            entry.lacking = entry.lacking.difference(received);
            // An empty round only renews the lease, and has done that. It is not sent to further replicas.
            if entry.batch.is_empty() {
                entry.lacking = entry.lacking.intersection(sent);
            }
        }
        self.incomplete = self.incomplete.next();
        self.trim();
    }

    /// From now on, these replicas receive each round at once.
    pub(super) fn prefer(&mut self, replicas: ReplicaSet) {
        self.preferred = replicas;
    }

    /// A replica has replied to all rounds that it had received before a poll. If it still lacks one
    /// that was sent by then, the sending begins again.
    pub(super) fn on_polled(&mut self, from: NodeId, number: u64) {
        let Some(index) = self.replicas.iter().position(|progress| progress.id == from) else {
            return;
        };
        let progress = &mut self.replicas[index];
        let Some((_, next)) = progress.poll.take_if(|(poll, _)| *poll == number) else { return };
        let sent_before_poll = next.since(self.first).unwrap_or(0) as usize;
        if self.entries.iter().take(sent_before_poll).any(|entry| entry.lacking.contains(index)) {
            progress.next = self.first;
        }
    }

    /// Polls the replicas that are late. Returns those that should be replaced. Time does not count
    /// while a large message is on its way to a replica.
    pub(super) fn on_tick(
        &mut self,
        cx: &mut Cx<'_>,
        peers: &mut Peers,
        out: &mut Outbox,
        epoch: Epoch,
    ) -> Vec<NodeId> {
        let mut stalled = Vec::new();
        for (index, progress) in self.replicas.iter_mut().enumerate() {
            let position = self.entries.iter().position(|entry| entry.lacking.contains(index));
            let Some(position) = position else {
                progress.on_caught_up();
                continue;
            };
            let oldest = self.first + position as u64;
            progress.on_lacking(oldest);

            if progress.waited > 0 && self.entries[position].bytes >= LARGE {
                peers.watch_line(cx, progress.id);
            }
            let is_receiving =
                progress.waited >= LATE && peers.is_transferring(cx.now, progress.id);
            if !is_receiving {
                progress.waited = progress.waited.saturating_add(1);
                if progress.is_poll_due() {
                    self.polls += 1;
                    let (number, _) = *progress.poll.get_or_insert((self.polls, progress.next));
                    out.push_back((progress.id, ReplicaMessage::Poll { number, epoch }));
                }
            }

            progress.count_lag(cx, peers, oldest < self.incomplete);
            if progress.lagging.is_some_and(|ticks| ticks >= STALLED) {
                stalled.push(progress.id);
            }
        }
        stalled
    }

    /// Makes the next round go to all replicas at once.
    pub(super) fn on_heartbeat(&mut self) {
        self.checkpoints =
            [Some(self.checkpoints[1].unwrap_or(RoundNumber::FIRST)), Some(self.end())];
        for progress in &mut self.replicas {
            progress.is_renewed = false;
        }
    }

    /// Whether all replicas have every record from before the previous heartbeat.
    pub(super) fn is_complete(&self) -> bool {
        self.checkpoints[0].is_some_and(|round| round <= self.first)
            && self
                .replicas
                .iter()
                .all(|progress| progress.last_ack.is_some() && !progress.is_behind)
    }

    fn end(&self) -> RoundNumber {
        self.first + self.entries.len() as u64
    }

    /// The replicas whose progress meets a condition.
    fn select(&self, condition: impl Fn(&Progress) -> bool) -> ReplicaSet {
        (0..self.replicas.len()).filter(|index| condition(&self.replicas[*index])).collect()
    }

    fn entry(&mut self, number: RoundNumber) -> Option<&mut Entry> {
        self.entries.get_mut(usize::try_from(number.since(self.first)?).ok()?)
    }

    /// Drops the complete rounds that all replicas have, or that exceed the limit.
    fn trim(&mut self) {
        while self.first < self.incomplete
            && let Some(entry) = self
                .entries
                .pop_front_if(|entry| entry.lacking.is_empty() || self.bytes > MAX_BYTES)
        {
            self.first = self.first.next();
            self.bytes -= entry.bytes;
            for (index, progress) in self.replicas.iter_mut().enumerate() {
                if entry.lacking.contains(index) {
                    progress.is_behind = true;
                }
            }
        }
        debug_assert!(
            self.first <= self.incomplete && self.incomplete <= self.end(),
            "the backlog keeps each round until it is complete"
        );
        debug_assert_eq!(self.entries.is_empty(), self.bytes == 0, "`bytes` counts the entries");
    }
}

impl Progress {
    fn new(id: NodeId) -> Self {
        Self {
            id,
            link: None,
            next: RoundNumber::FIRST,
            poll: None,
            oldest: None,
            waited: 0,
            silent: 0,
            lagging: None,
            is_renewed: false,
            last_ack: None,
            is_behind: false,
            lacks_epoch: false,
        }
    }

    /// A tick finds that the replica lacks no round.
    fn on_caught_up(&mut self) {
        self.silent = 0;
        self.lagging = None;
        if self.oldest.take().is_some() {
            self.waited = 0;
        }
    }

    /// A tick finds that this is the first round that the replica lacks.
    fn on_lacking(&mut self, oldest: RoundNumber) {
        self.silent = self.silent.saturating_add(1);
        if self.oldest != Some(oldest) {
            self.oldest = Some(oldest);
            self.waited = 0;
        }
    }

    fn is_poll_due(&self) -> bool {
        if self.waited < LATE {
            return false;
        }
        // A repetition takes three messages, of which each can be dropped, so the first polls follow
        // with each tick. But a replica that rejects a round receives it again after each poll.
        let is_rejecting = self.last_ack == Some(Receipt::Rejected);
        if !is_rejecting && self.waited <= STALLED {
            return true;
        }
        self.waited.is_power_of_two() || self.waited.is_multiple_of(LONGEST_PAUSE)
    }

    /// Pings a replica that is late, and counts the ticks for which it answers but does not catch up.
    fn count_lag(&mut self, cx: &mut Cx<'_>, peers: &mut Peers, lacks_complete_round: bool) {
        // Each tick without a lag ends the count.
        let lagging = self.lagging.take();
        if self.waited < LATE && self.silent < LATE {
            return;
        }
        peers.expect_reply(cx, self.id);
        if peers.reach(self.id) != Reach::Live || self.is_behind {
            return;
        }
        self.lagging = match lagging {
            Some(ticks) if lacks_complete_round => Some((ticks + 1).min(self.waited)),
            _ => Some(0),
        };
    }

    /// Begins again if the link has changed. Returns whether there is one.
    fn follow_link(&mut self, cx: &Cx<'_>) -> bool {
        let link = cx.mesh.link_to(self.id);
        if link != self.link {
            self.link = link;
            self.next = RoundNumber::FIRST;
            self.poll = None;
        }
        link.is_some()
    }
}

const MAX_BYTES: usize = 16 << 20;
/// The memory of a record or a round, besides keys and values.
const ITEM_BYTES: usize = 256;
/// Bytes in the send queue of a link from which rounds wait here. Requests stop earlier, and pages of transfers later.
const MAX_QUEUED: usize = 512 << 10;
