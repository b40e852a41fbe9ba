//! Records that were written while clocks were wrong.
//!
//! A clock that jumps ahead is corrected by what peers say, but not before they have said it. What the user writes
//! until then is dated in the future, and all other nodes reject it. Once the clock is right, the node makes these
//! writes again.
//!
//! Records of other nodes can be from the future as well, if this node's clock was as wrong as theirs. Every node
//! can overwrite them. If nobody does, this node writes them again in its own name, with a lease of one second. But a clock
//! that is behind, as that of a board that has just started, makes every record look like that. So the node waits
//! for a while, and for a peer that agrees with its clock.

use std::time::Duration;

use rand::RngExt as _;
use rs2p_base::Time;
use rs2p_mesh::Context;

use crate::record::Record;
use crate::replica::{Replica, clock};
use crate::stamp::RELEASED;
use crate::write::Repetition;

/// How long a node at least waits for its clock to be set before it doubts what others wrote.
const CLOCK_IS_SET: Duration = Duration::from_secs(600);

/// Whether there are records from the future.
#[derive(Debug, Default)]
pub(crate) struct ClockRepair {
    /// The latest time of any record, in seconds.
    latest: u64,
    /// The latest time of a record of this node.
    latest_own: u64,
    /// Until when the node waits before it repairs records of others.
    waits_until: Option<Time>,
    /// By how many milliseconds the mesh last corrected the clock.
    correction: u64,
}

impl ClockRepair {
    pub(crate) fn note(&mut self, time: u64, is_own: bool) {
        self.latest = self.latest.max(time);
        if is_own {
            self.latest_own = self.latest_own.max(time);
        }
    }
}

impl Replica {
    /// Plans to write records from the future again. In constant time if there are none.
    pub(crate) fn repair_clocks(&mut self, cx: &mut Context<'_, Self>) {
        let correction = cx.network_time().as_millis().wrapping_sub(cx.now().as_millis());
        if std::mem::replace(&mut self.clock_repair.correction, correction) != correction {
            // Until now, this node has dropped writes of others as too old or too new.
            self.compare_with_all(cx);
        }
        let clock = clock(cx);
        let latest = self.latest(clock);
        if self.clock_repair.latest <= latest {
            self.clock_repair.waits_until = None;
            return;
        }
        let me = self.me(cx);
        if self.clock_repair.latest_own > latest {
            self.clock_repair.latest_own = clock;
            self.write_again(latest, |record| record.stamp.owner == me);
        }
        if self.is_clock_right(cx) {
            self.clock_repair.latest = clock;
            self.write_again(latest, |record| record.stamp.owner != me);
        }
    }

    fn write_again(&mut self, latest: u64, is_meant: impl Fn(&Record) -> bool) {
        let is_ahead = |record: &Record| record.stamp.time > latest && is_meant(record);
        for key in self.table.keys_where(is_ahead) {
            let Some(record) = self.table.get(&key) else { continue };
            let is_own = self.id == record.stamp.owner.node_id();
            let lease = record.stamp.lease;
            let lease = if is_own && lease != RELEASED { lease } else { lease.min(1) };
            let (value, ttl) = (record.value.clone(), record.stamp.ttl);
            let over = record.stamp.clone();
            self.repetitions.push(Repetition { key, value, lease, ttl, over });
        }
    }

    fn is_clock_right(&mut self, cx: &mut Context<'_, Self>) -> bool {
        let now = cx.now();
        let Some(until) = self.clock_repair.waits_until else {
            // Not all nodes at the same time: what one has written again, the others need not.
            let wait = CLOCK_IS_SET.mul_f64(self.rng.random_range(1.0..2.0));
            self.clock_repair.waits_until = Some(now + wait);
            return false;
        };
        let mesh = cx.mesh();
        let off = mesh.network_time(now).as_secs().cast_signed() - now.as_secs().cast_signed();
        let most = self.config.max_ahead.as_secs();
        let mut clocks = mesh.peers().filter_map(|peer| mesh.link(peer.link)?.clock_skew());
        (mesh.peer_count() == 0 || clocks.any(|ahead| ahead.abs_diff(off) <= most)) && now >= until
    }
}
