//! Sends records to mirrors until their owners have accepted them.
//!
//! A busy node collects them for a moment, and sends those for the same range in one request.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::RngExt as _;
use rs2p_base::{NodeId, Time};

use super::store::Store;
use crate::context::{Cx, Timer};
use crate::error::Refusal;
use crate::ring::Peers;
use crate::route::{Answer, Caller, Calls, Op};
use crate::space::{Range, Record, Slot};

#[derive(Debug, Default)]
pub(super) struct Offers {
    /// Whether something waits for the mirrors, so that records must not be collected.
    pub(super) is_awaited: bool,
    /// Slots that need a record, and the slot of this node that has it.
    queue: BTreeMap<Slot, Slot>,
    /// The queue is served round the ring, and continues here.
    cursor: Option<Slot>,
    /// Offers that a full or failing node has refused: those whose turn it is, and later ones.
    refused: [BTreeMap<Slot, Slot>; 2],
    /// Requests in progress with the source of each record, and their total [`cost`].
    running: BTreeMap<u64, Vec<Slot>>,
    cost: usize,
    pace: Pace,
    /// The ranges that owners have recently reported, by their first points.
    ranges: BTreeMap<NodeId, Range>,
}

/// Decides when records are collected.
#[derive(Debug, Default)]
struct Pace {
    period_end: Time,
    /// Records that were sent in this period.
    sent: usize,
    /// Whether the last attempt has left records in the queue.
    has_backlog: bool,
}

impl Pace {
    fn may_send(&mut self, cx: &mut Cx<'_>) -> bool {
        if cx.now >= self.period_end {
            // Nodes that send in step would delay the writes of users.
            self.period_end = cx.now + PERIOD.mul_f64(cx.rng.random_range(0.5..1.0));
            self.sent = 0;
        }
        self.sent < BURST || self.has_backlog
    }
}

impl Offers {
    /// Whether mirrors still need records of this node.
    pub(super) fn is_busy(&self) -> bool {
        !self.queue.is_empty()
    }

    /// A slot needs the record that this node has in another one. That of a home is the latest.
    pub(super) fn push(&mut self, slot: Slot, source: Slot) {
        let queued = self.queue.entry(slot).or_insert(source);
        if source.is_home() {
            *queued = source;
        }
    }

    /// Starts requests, as many as may be in progress.
    pub(super) fn flush(
        &mut self,
        cx: &mut Cx<'_>,
        peers: &Peers,
        store: &Store,
        calls: &mut Calls,
    ) {
        if self.queue.is_empty() {
            return;
        }
        if !self.pace.may_send(cx) && !self.is_awaited && self.queue.len() < MAX_COLLECTED {
            return cx.wake(Timer::Mirrors, self.pace.period_end.since(cx.now));
        }
        while !self.queue.is_empty() && self.running.len() < MAX_REQUESTS && self.cost < MAX_COST {
            let range = self.next().and_then(|(slot, _)| self.range_from(cx, peers, slot.point()));
            let (records, sources) = self.take_batch(store, range);
            if records.is_empty() {
                continue;
            }
            self.cost += cost(&records);
            self.pace.sent += records.len();
            // Replies that wait for a heartbeat must not fill the window.
            let is_urgent = self.running.len() >= MAX_REQUESTS / 2 || self.cost >= MAX_COST / 2;
            let op = Op::Mirror { records, is_urgent };
            self.running.insert(calls.start(cx, Caller::Replica, op, TIMEOUT), sources);
        }
        self.pace.has_backlog = !self.queue.is_empty();
    }

    pub(super) fn on_completed(
        &mut self,
        number: u64,
        records: &[(Slot, Record)],
        answer: Option<Answer>,
    ) {
        let Some(sources) = self.running.remove(&number) else { return };
        self.cost -= cost(records);
        let has_first =
            |it: Range| records.first().is_some_and(|(slot, _)| it.contains(slot.point()));
        let refusals = match answer {
            Some(Answer::Mirrored { range, refusals }) if !refusals.is_empty() => {
                if has_first(range) {
                    self.remember(range);
                }
                refusals
            }
            // A faulty owner must not make this node repeat the request at once.
            Some(_) => vec![Some(Refusal::Unsaved); records.len()],
            None => {
                // The owner of the first record must not hold back those that have another owner by now.
                self.ranges.retain(|_, range| !has_first(*range));
                Vec::new()
            }
        };
        for (index, (&(slot, _), source)) in records.iter().zip(sources).enumerate() {
            match refusals.get(index) {
                None => self.push(slot, source),
                Some(Some(Refusal::Full | Refusal::Unsaved)) => {
                    self.refused[1].insert(slot, source);
                }
                Some(_) => self.on_done(slot),
            }
        }
    }

    pub(super) fn on_heartbeat(&mut self) {
        if self.refused[0].is_empty() {
            self.refused.swap(0, 1);
        }
        self.retry_refused();
        if self.queue.is_empty() && self.running.is_empty() {
            self.ranges.clear();
        }
    }

    /// Takes the next slot from the queue, and those after it that are in this range.
    /// Returns their records and sources.
    fn take_batch(
        &mut self,
        store: &Store,
        range: Option<Range>,
    ) -> (Vec<(Slot, Record)>, Vec<Slot>) {
        let (mut records, mut sources, mut bytes) = (Vec::new(), Vec::new(), 0);
        while let Some((slot, source)) = self.next() {
            let record = store.get(source);
            bytes += record.map_or(0, Record::size);
            let fits = range.is_some_and(|range| range.contains(slot.point()))
                && records.len() < Op::MAX_MIRRORED
                && bytes <= MAX_BATCH_BYTES;
            if !fits && !records.is_empty() {
                break;
            }
            self.queue.remove(&slot);
            self.cursor = Some(slot);
            let Some(record) = record else {
                self.on_done(slot);
                break;
            };
            records.push((slot, record.clone()));
            sources.push(source);
        }
        (records, sources)
    }

    fn next(&self) -> Option<(Slot, Slot)> {
        let next = self.cursor.and_then(|cursor| self.queue.range(cursor..).next());
        next.or_else(|| self.queue.first_key_value()).map(|(slot, source)| (*slot, *source))
    }

    /// The rest of the range that contains a point. Its owner cannot extend it beyond a known member.
    fn range_from(&self, cx: &Cx<'_>, peers: &Peers, point: NodeId) -> Option<Range> {
        let (_, range) =
            self.ranges.range(..=point).next_back().or(self.ranges.last_key_value())?;
        let rest = range.contains(point).then_some(Range { from: point, to: range.to })?;
        rest.before(cx.id)?.before(peers.member_after(point).unwrap_or(cx.id))
    }

    fn remember(&mut self, range: Range) {
        if self.ranges.get(&range.from) != Some(&range) {
            self.ranges.retain(|_, other| !other.overlaps(range));
            if self.ranges.len() < MAX_RANGES {
                self.ranges.insert(range.from, range);
            }
        }
    }

    /// A slot needs no further offer. If that was a repetition, others will probably succeed too.
    fn on_done(&mut self, slot: Slot) {
        if self.refused[1].remove(&slot).is_some() {
            self.retry_refused();
        }
    }

    fn retry_refused(&mut self) {
        for _ in 0..RETRIES {
            let Some((slot, source)) = self.refused[0].pop_first() else { return };
            self.push(slot, source);
            self.refused[1].insert(slot, source);
        }
    }
}

/// About the bytes of records in a message.
fn cost(records: &[(Slot, Record)]) -> usize {
    records.iter().map(|(_, record)| 100 + record.size()).sum()
}

const PERIOD: Duration = Duration::from_millis(250);
/// Records per period that are sent without delay.
const BURST: usize = 32;
const MAX_COLLECTED: usize = 1_024;
/// Bytes of keys and values in a request, unless a single record is larger.
const MAX_BATCH_BYTES: usize = 32 << 10;
const MAX_REQUESTS: usize = 256;
const MAX_COST: usize = 1 << 20;
const MAX_RANGES: usize = 256;
const TIMEOUT: Duration = Duration::from_secs(12);
/// Refused offers that are repeated per heartbeat, until one is accepted.
const RETRIES: usize = 4;
