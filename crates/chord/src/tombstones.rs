//! Finds the tombstones that an owner and its replicas can forget.
//!
//! Their age is counted in heartbeats, so a clock that jumps ahead does not expire them. Only for
//! those from before the start does the time of their deletion count as well.

use std::collections::VecDeque;

use rs2p_base::Time;

use crate::context::Cx;
use crate::replica::Replica;
use crate::space::{Slot, Version};

#[derive(Debug, Default)]
pub(crate) struct Tombstones {
    heartbeats: u64,
    /// The last change of the store at some earlier heartbeats.
    marks: VecDeque<(u64, u64)>,
    /// Changes up to this one are old enough, and have been checked up to the cursor.
    expired: u64,
    cursor: u64,
    /// The last change of the store at the first heartbeat.
    restored: u64,
    /// The network time, but it advances by at most one interval per heartbeat.
    clock: Option<Time>,
}

impl Tombstones {
    /// Returns some tombstones in the owned range that are older than `tombstone_age`.
    pub(crate) fn on_heartbeat(&mut self, cx: &Cx<'_>, replica: &Replica) -> Vec<(Slot, Version)> {
        let (store, Some(lease)) = (replica.store(), replica.lease()) else { return Vec::new() };
        let (now, interval) = (cx.mesh.network_time(cx.now), cx.config.stabilise());
        let age = cx.config.tombstone_age.div_duration_f64(interval) as u64;
        if self.clock.is_none() {
            self.restored = store.head();
        }
        let clock = *self.clock.insert(self.clock.map_or(now, |it| now.min(it + interval)));
        self.heartbeats += 1;
        if store.tombstones() == 0 {
            return Vec::new();
        }
        if self.marks.back().is_none_or(|(at, _)| self.heartbeats - at > age / MARKS) {
            self.marks.push_back((self.heartbeats, store.head()));
        }
        while let Some((_, head)) = self.marks.pop_front_if(|(at, _)| self.heartbeats - *at > age) {
            self.expired = head;
        }
        let old = store
            .changes_after(std::mem::take(&mut self.cursor))
            .take_while(|(it, _)| *it <= self.expired.max(self.restored));
        let mut found = Vec::new();
        for (change, slot) in old.take(MAX_SCANNED) {
            self.cursor = change;
            if let Some(held) = store.get(slot).filter(|it| it.is_tombstone())
                && lease.range.contains(slot.point())
                && (change <= self.expired
                    || held.deleted().is_some_and(|at| clock.since(at) > cx.config.tombstone_age))
            {
                found.push((slot, held.version()));
            }
        }
        found
    }
}

const MARKS: u64 = 16;
const MAX_SCANNED: usize = 4_096;
