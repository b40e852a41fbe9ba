//! Copies of a key in its four other slots. They restore a range of which all replicas have failed,
//! and legacy peers read them. They cost no messages while nothing changes.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use rs2p_base::Time;

use super::losses::{Loss, Losses};
use super::offers::Offers;
use super::store::Store;
use crate::context::Cx;
use crate::route::{Caller, Calls, Op};
use crate::space::{Range, Slot};

#[derive(Debug, Default)]
pub(super) struct Mirrors {
    pub(super) offers: Offers,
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

    /// The home slot of a key has changed.
    pub(super) fn on_written(&mut self, home: Slot, key: &[u8]) {
        home.siblings(key).for_each(|mirror| self.offers.push(mirror, home));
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
                self.offers.push(other, slot);
            }
            self.scan = (scanned == MAX_SCANNED).then_some((range, Some(slot)));
        }
        if !self.is_scanning() {
            self.inherited.clear();
        }
    }

    pub(super) fn on_heartbeat(&mut self, now: Time) {
        self.offers.on_heartbeat();
        if self.scan.is_none() {
            self.lost.expire(now);
        }
        if self.lost.is_empty() && self.fetches.is_empty() {
            self.recoveries.clear();
            (self.scans, self.pause) = (0, 0);
        }
    }
}

/// Records per tick.
const MAX_SCANNED: usize = 4_096;
/// In ticks.
const MAX_PAUSE: u32 = 160;
const MAX_RECOVERIES: usize = 65_536;
const MAX_FETCHES: usize = 4_096;
const FETCH_TIMEOUT: Duration = Duration::from_secs(2);
