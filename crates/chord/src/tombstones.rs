//! Finds the tombstones that an owner and its replicas can purge: old ones, and all but the latest if there are many.
//!
//! Their age is counted in heartbeats, so a clock that jumps ahead does not expire them. Only for
//! those from before the start does the time of their deletion count as well.

use std::collections::VecDeque;
use std::time::Duration;

use rs2p_base::Time;

use crate::config::Partition;
use crate::context::{Cx, Timer};
use crate::mirrors::Mirrors;
use crate::replica::Replica;
use crate::space::FORCED_EPOCHS;
use crate::storage::Store;

#[derive(Debug, Default)]
pub(crate) struct Tombstones {
    heartbeats: u64,
    /// The last change of the store at some earlier heartbeats, and at each of the latest.
    marks: VecDeque<(u64, u64)>,
    latest: [u64; LEAST_AGE],
    /// Changes up to this one are old enough, and have been checked up to the cursor under the lease of this epoch.
    expired: u64,
    cursor: u64,
    epoch: u64,
    /// The last change of the store at the first heartbeat.
    restored: u64,
    /// The network time, but it advances by at most one interval per heartbeat.
    clock: Option<Time>,
}

impl Tombstones {
    pub(crate) fn on_heartbeat(
        &mut self,
        cx: &mut Cx<'_>,
        replica: &mut Replica,
        mirrors: &Mirrors,
    ) {
        let store = replica.store();
        let (now, interval) = (cx.mesh.network_time(cx.now), cx.config.stabilise());
        let age = cx.config.tombstone_age.div_duration_f64(interval) as u64;
        if self.clock.is_none() {
            self.restored = store.head();
        }
        self.clock = Some(self.clock.map_or(now, |clock| now.min(clock + interval)));
        self.heartbeats += 1;
        let index = (self.heartbeats % LEAST_AGE as u64) as usize;
        let settled = std::mem::replace(&mut self.latest[index], store.head());
        if store.tombstones() == 0 {
            return;
        }
        if self.marks.back().is_none_or(|(at, _)| self.heartbeats - at > age / MARKS) {
            self.marks.push_back((self.heartbeats, store.head()));
        }
        while let Some((_, head)) = self.marks.pop_front_if(|(at, _)| self.heartbeats - *at > age) {
            self.expired = self.expired.max(head);
        }
        if has_many(cx, store) {
            self.expired = self.expired.max(settled);
        }
        self.purge(cx, replica, mirrors);
    }

    /// Checks some tombstones, and continues soon if it has found any.
    pub(crate) fn purge(&mut self, cx: &mut Cx<'_>, replica: &mut Replica, mirrors: &Mirrors) {
        let (Some(lease), Some(first_change), Some(clock)) =
            (replica.lease(), replica.purgeable(), self.clock)
        else {
            return;
        };
        let now = cx.mesh.network_time(cx.now);
        let cursor = std::mem::take(&mut self.cursor);
        let cursor =
            if std::mem::replace(&mut self.epoch, lease.epoch) == lease.epoch { cursor } else { 0 };
        let old = replica.store().tombstones_after(cursor);
        let old = old.take_while(|(change, ..)| *change <= self.expired.max(self.restored));
        let (mut found, mut missed, mut needs_epoch) = (Vec::new(), Vec::new(), false);
        // A mirror that misses a tombstone keeps the value. But a full or absent member must not fill the others.
        let waits_for_mirrors = !has_many(cx, replica.store());
        let may_mirror_lack = mirrors.may_lack();
        for (scanned, (change, slot, held)) in (1..=MAX_SCANNED).zip(old) {
            let has_aged = change <= self.expired
                || held.deleted().is_some_and(|at| clock.since(at) > cx.config.tombstone_age);
            let is_closed = |epoch| replica.store().horizons().have_closed(slot.point(), epoch);
            let epoch = held.version().epoch;
            // The next claim closes the epoch of the lease, and those of a ring that has forced none.
            let is_open = cx.config.partition == Partition::Availability
                && epoch != lease.epoch
                && lease.epoch >= FORCED_EPOCHS
                && epoch > 0
                && !is_closed(epoch);
            // After a wrong clock, only the tombstone raises the next write above the older copies.
            let is_ahead = held.stamp().is_some_and(|stamp| stamp.is_after(now));
            let is_needed = slot.is_home()
                && (is_open
                    || is_ahead
                    || waits_for_mirrors && may_mirror_lack(slot)
                    || held
                        .replaced()
                        .is_some_and(|epochs| !is_closed(epochs.0) || !is_closed(epochs.1))
                    || replica
                        .history()
                        .is_some_and(|history| history.at(slot.point()).awaits_stores()));
            let is_old = has_aged && (!is_needed || replica.store().tombstones() > MANY);
            if is_old && lease.range.contains(slot.point()) {
                // A claim closes nothing if most replicas had new disks, but the next one does.
                let is_uncovered = cx.config.partition == Partition::Consistency
                    && slot.is_home()
                    && (1..lease.epoch).contains(&epoch)
                    && !is_closed(epoch);
                if change > first_change || is_uncovered {
                    needs_epoch = true;
                    break;
                }
                found.push((slot, held.version()));
            } else if is_old {
                missed.push((slot, held.version()));
            }
            self.cursor = if scanned == MAX_SCANNED { change } else { 0 };
        }
        if !found.is_empty() && self.cursor > 0 {
            cx.wake(Timer::Purge, PAUSE);
        }
        // The rounds of the last ones have to reach the replicas first.
        let needs_epoch = needs_epoch && found.is_empty();
        // A claim keeps the range out of service for several times as long as a write takes.
        let needs_epoch =
            needs_epoch && (replica.writes_promptly() || has_many(cx, replica.store()));
        replica.purge(found, needs_epoch);
        replica.repeat_purges(missed);
    }

    /// Continues after the claim that it has requested.
    pub(crate) fn flush(&mut self, cx: &mut Cx<'_>, replica: &Replica) {
        if self.epoch > 0 && replica.lease().is_some_and(|lease| lease.epoch != self.epoch) {
            self.epoch = 0;
            cx.wake(Timer::Purge, PAUSE);
        }
    }
}

/// A purge can need a new epoch, whose cost grows with the live records.
fn has_many(cx: &Cx<'_>, store: &Store) -> bool {
    let live = store.len() - store.tombstones();
    store.tombstones() > live.max((cx.config.max_records() / 4).min(FEW)).min(MANY)
}

const MARKS: u64 = 16;
/// In heartbeats: longer than the default timeout. A write that is repeated after its purge has an unknown outcome.
const LEAST_AGE: usize = 3;
/// Bounds for the number of tombstones from which they are purged early.
const FEW: usize = 1 << 16;
const MANY: usize = 1 << 19;
const MAX_SCANNED: usize = 4_096;
const PAUSE: Duration = Duration::from_millis(50);
