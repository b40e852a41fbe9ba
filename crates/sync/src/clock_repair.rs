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

use crate::context::{Cx, clock};
use crate::record::{Expired, Record};
use crate::store::{Repetition, Store};

/// How long a node at least waits for its clock to be set before it doubts what others wrote.
const CLOCK_IS_SET: Duration = Duration::from_secs(600);

/// What the repair remembers of the clock.
#[derive(Debug, Default)]
pub(crate) struct ClockRepair {
    /// Until when the node waits before it repairs records of others.
    waits_until: Option<Time>,
    /// By how many milliseconds the mesh last corrected the clock.
    correction: u64,
    /// Whether there are expired records from an earlier run, whose clock may have been wrong.
    pub(crate) has_restored: bool,
}

impl ClockRepair {
    /// Whether the mesh has corrected the clock since the last call.
    pub(crate) fn is_corrected(&mut self, cx: &Cx<'_>) -> bool {
        let correction = cx.network_time().as_millis().wrapping_sub(cx.now().as_millis());
        std::mem::replace(&mut self.correction, correction) != correction
    }

    /// Plans to write records from the future again. In constant time if there are none.
    pub(crate) fn plan(&mut self, cx: &mut Cx<'_>, store: &mut Store) {
        let clock = clock(cx);
        let latest = store.latest(clock);
        if store.dates.latest <= latest {
            self.waits_until = None;
            return;
        }
        let me = store.me(cx);
        if store.dates.latest_own > latest {
            store.dates.latest_own = clock;
            write_again(store, latest, |record| record.stamp.owner == me);
        }
        if self.is_clock_right(cx, store) {
            store.dates.latest = clock;
            write_again(store, latest, |record| record.stamp.owner != me);
        }
    }

    fn is_clock_right(&mut self, cx: &mut Cx<'_>, store: &Store) -> bool {
        let now = cx.now();
        let Some(until) = self.waits_until else {
            // Not all nodes at the same time: what one has written again, the others need not.
            let wait = CLOCK_IS_SET.mul_f64(cx.rng().random_range(1.0..2.0));
            self.waits_until = Some(now + wait);
            return false;
        };
        let mesh = cx.mesh();
        let off = mesh.network_time(now).as_secs().cast_signed() - now.as_secs().cast_signed();
        let most = store.config.max_ahead.as_secs();
        let mut clocks = mesh.peers().filter_map(|peer| mesh.link(peer.link)?.clock_skew());
        (mesh.peer_count() == 0 || clocks.any(|ahead| ahead.abs_diff(off) <= most)) && now >= until
    }
}

/// Marks the expired values whose time has not come, so that the next comparison fetches them again. Their records
/// stay, or the values that they have replaced would return.
pub(crate) fn revive(cx: &mut Cx<'_>, store: &mut Store) {
    let clock = clock(cx);
    let is_early = |it: &Record| it.is_expired() && it.stamp.expiry().is_some_and(|at| at > clock);
    for key in store.table.keys_where(is_early) {
        let Some(mut record) = store.table.get(&key) else { continue };
        record.expired.iter_mut().for_each(|it| it.digest = Expired::TOO_EARLY);
        store.journal.note(&key);
        store.table.insert(key, record);
    }
    store.expire(cx);
}

fn write_again(store: &mut Store, latest: u64, is_meant: impl Fn(&Record) -> bool) {
    let is_ahead = |record: &Record| record.stamp.time > latest && is_meant(record);
    for key in store.table.keys_where(is_ahead) {
        let Some(mut record) = store.table.get(&key) else { continue };
        let over = record.stamp.clone();
        if store.id != over.owner.node_id() || record.is_released() {
            record.stamp.lease = over.lease.min(1);
        }
        store.repetitions.push(Repetition { key, record, over });
    }
}
