//! Copies of a key in its four other slots. They restore a range of which all replicas have failed,
//! and legacy peers read them. They cost no messages while nothing changes.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use rs2p_base::Time;

use super::losses::{Loss, Losses};
use super::store::Store;
use crate::context::{Cx, Timer};
use crate::error::Refusal;
use crate::route::{Answer, Caller, Calls, Op};
use crate::space::{Range, Slot};

#[derive(Debug, Default)]
pub(super) struct Mirrors {
    /// Slots that need a record, and the slot of this node that has it.
    queue: BTreeMap<Slot, Slot>,
    /// The queue is served round the ring, and continues here.
    cursor: Option<Slot>,
    /// Offers that a full or failing node has refused: those whose turn it is, and later ones.
    refused: [BTreeMap<Slot, Slot>; 2],
    /// Offers in progress, with their bytes.
    offers: BTreeMap<u64, (Slot, usize)>,
    bytes: usize,
    /// When the current period ends, and the offers that were started in it.
    period: (Time, usize),
    /// Ranges whose owner has failed, perhaps before it had updated all mirrors.
    inherited: Vec<Range>,
    pub(super) lost: Losses,
    /// How far the records of this node have been checked against both.
    scan: Option<(Range, Option<Slot>)>,
    needs_scan: bool,
    /// Scans in a row, and the ticks until the next may begin. Any node can announce lost ranges.
    scans: u32,
    pause: u32,
    /// Home slots in lost ranges whose mirrors have been requested.
    recoveries: BTreeMap<Slot, Recovery>,
    fetches: BTreeMap<u64, Slot>,
}

#[derive(Debug, Default)]
struct Recovery {
    open: u8,
    answered: u8,
    has_record: bool,
}

impl Mirrors {
    pub(super) fn is_scanning(&self) -> bool {
        self.needs_scan || self.scan.is_some()
    }

    /// Whether mirrors still need records of this node.
    pub(super) fn is_busy(&self) -> bool {
        !self.queue.is_empty()
    }

    /// The home slot of a key has changed.
    pub(super) fn on_written(&mut self, home: Slot, key: &[u8]) {
        self.queue.extend(home.siblings(key).map(|mirror| (mirror, home)));
    }

    /// This node has a new lease, with these ranges of failed owners in it.
    pub(super) fn on_lease(&mut self, inherited: impl Iterator<Item = Range>) {
        self.inherited.extend(inherited);
        self.needs_scan |= !self.inherited.is_empty() || !self.lost.is_empty();
    }

    pub(super) fn on_lost(&mut self, cx: &mut Cx<'_>, losses: Vec<Loss>) {
        self.needs_scan |= self.lost.insert(cx, losses);
    }

    /// Whether an operation has to wait, because the mirrors of its key may have a later record.
    pub(super) fn is_recovering(
        &mut self,
        cx: &Cx<'_>,
        calls: &mut Calls,
        home: Slot,
        key: &Bytes,
    ) -> bool {
        if !self.lost.contains(home.point()) {
            return false;
        }
        if self.recoveries.len() >= MAX_RECOVERIES {
            self.recoveries.retain(|_, recovery| recovery.open > 0);
        }
        let recovery = self.recoveries.entry(home).or_default();
        // Other mirrors can be in lost ranges as well, so only all of them prove that a key is absent.
        let is_done = recovery.answered == 4
            || recovery.has_record && (recovery.open == 0 || recovery.answered == 3);
        if !is_done && recovery.open == 0 && self.fetches.len() < MAX_FETCHES {
            *recovery = Recovery { open: 4, ..Recovery::default() };
            for slot in home.siblings(key) {
                self.fetches.insert(
                    calls.start(cx, Caller::Replica, Op::Fetch { slot }, FETCH_TIMEOUT),
                    home,
                );
            }
        }
        !is_done
    }

    /// A mirror has answered with or without a record, or not at all. Returns the home slot.
    pub(super) fn on_fetched(&mut self, number: u64, has_record: Option<bool>) -> Option<Slot> {
        let home = self.fetches.remove(&number)?;
        let recovery = self.recoveries.get_mut(&home)?;
        recovery.open -= 1;
        recovery.answered += u8::from(has_record.is_some());
        recovery.has_record |= has_record == Some(true);
        Some(home)
    }

    pub(super) fn on_offered(&mut self, number: u64, mirror: Slot, answer: Option<&Answer>) {
        let Some((source, bytes)) = self.offers.remove(&number) else { return };
        self.bytes -= bytes;
        match answer {
            None => drop(self.queue.insert(mirror, source)),
            Some(Answer::Refused { reason: Refusal::Full | Refusal::Unsaved }) => {
                self.refused[1].insert(mirror, source);
            }
            // A repetition has succeeded, so others probably will.
            Some(_) if self.refused[1].remove(&mirror).is_some() => self.retry_refused(),
            Some(_) => {}
        }
    }

    fn retry_refused(&mut self) {
        let [due, later] = &mut self.refused;
        for (mirror, source) in std::iter::from_fn(|| due.pop_first()).take(RETRIES) {
            self.queue.entry(mirror).or_insert(source);
            later.insert(mirror, source);
        }
    }

    /// Starts offers, as many as may be in progress. A busy owner collects them for a moment, so that
    /// those for the same peer share a packet.
    pub(super) fn flush(&mut self, cx: &mut Cx<'_>, store: &Store, calls: &mut Calls) {
        if self.queue.is_empty() {
            return;
        }
        if cx.now >= self.period.0 {
            self.period = (cx.now + PERIOD, 0);
        } else if self.period.1 >= BURST && self.queue.len() < MAX_OFFERS / 2 {
            return cx.wake(Timer::Mirrors, self.period.0.since(cx.now));
        }
        while !self.queue.is_empty() && self.offers.len() < MAX_OFFERS && self.bytes < MAX_BYTES {
            let next = self.cursor.and_then(|cursor| self.queue.range(cursor..).next());
            let Some((&slot, &source)) = next.or(self.queue.first_key_value()) else { return };
            self.queue.remove(&slot);
            self.cursor = Some(slot);
            if let Some(record) = store.get(source) {
                // Replies that wait for a heartbeat must not fill the window.
                let is_urgent = self.offers.len() >= MAX_OFFERS / 2
                    || self.bytes + record.size() >= MAX_BYTES / 2;
                let op = Op::Offer { slot, record: record.clone(), is_urgent };
                self.offers.insert(
                    calls.start(cx, Caller::Replica, op, OFFER_TIMEOUT),
                    (source, record.size()),
                );
                self.bytes += record.size();
                self.period.1 += 1;
            } else if self.refused[1].remove(&slot).is_some() {
                // Its record is gone, and must not use up a repetition.
                self.retry_refused();
            }
        }
    }

    /// Checks some records of this node's range for slots that need them.
    pub(super) fn on_tick(&mut self, store: &Store, owned: Range) {
        self.pause = self.pause.saturating_sub(1);
        if self.scan.is_none() && self.pause == 0 && std::mem::take(&mut self.needs_scan) {
            self.scans = self.scans.saturating_add(1);
            self.pause = self.scans.saturating_mul(4).min(MAX_PAUSE);
            self.scan = Some((owned, None));
        }
        let Some((range, after)) = self.scan.take() else { return };
        for (scanned, (slot, record)) in (1..=MAX_SCANNED).zip(store.iter(range, after)) {
            let is_inherited =
                slot.is_home() && self.inherited.iter().any(|it| it.contains(slot.point()));
            let is_lost = |other: &Slot| self.lost.contains(other.point());
            let siblings = record
                .key
                .iter()
                .filter(|_| is_inherited || !self.lost.is_empty())
                .flat_map(|key| slot.siblings(key));
            for other in siblings.filter(|other| is_inherited || is_lost(other)) {
                self.queue.entry(other).or_insert(slot);
            }
            self.scan = (scanned == MAX_SCANNED).then_some((range, Some(slot)));
        }
        if !self.is_scanning() {
            self.inherited.clear();
        }
    }

    pub(super) fn on_heartbeat(&mut self, now: Time) {
        if self.refused[0].is_empty() {
            self.refused.swap(0, 1);
        }
        self.retry_refused();
        if self.scan.is_none() {
            self.lost.expire(now);
        }
        if self.lost.is_empty() && self.fetches.is_empty() {
            self.recoveries.clear();
            (self.scans, self.pause) = (0, 0);
        }
    }
}

const PERIOD: Duration = Duration::from_millis(50);
/// Offers per period that are sent without delay.
const BURST: usize = 16;
const MAX_OFFERS: usize = 256;
const MAX_BYTES: usize = 1 << 20;
const OFFER_TIMEOUT: Duration = Duration::from_secs(12);
/// Records per tick.
const MAX_SCANNED: usize = 4_096;
/// In ticks.
const MAX_PAUSE: u32 = 160;
/// Refused offers that are repeated per heartbeat, until one is accepted.
const RETRIES: usize = 4;
const MAX_RECOVERIES: usize = 65_536;
const MAX_FETCHES: usize = 4_096;
const FETCH_TIMEOUT: Duration = Duration::from_secs(2);
