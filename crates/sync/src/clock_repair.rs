//! Records that were written while clocks were wrong.
//!
//! A clock that jumps ahead is corrected by what peers say, but not before they have said it. What the user writes
//! until then is dated in the future, and all other nodes reject it. Once the clock is right, the node makes these
//! writes again. A clock that is behind, as that of a board that has just started, makes the records of an earlier run
//! look the same. So the node waits for peers that agree with its clock. If it has never had any, it waits for a while.
//!
//! Records of other nodes can be from the future as well, if this node's clock was as wrong as theirs. Every node
//! can overwrite them. If nobody does, this node writes them again in its own name, with a lease of one second. For that, it
//! always waits for a while.
//!
//! A redated write ranks at the second in which it was really made. There are two exceptions:
//!
//! - If the node no longer knows when the write arrived, or its clock has stepped forward since, it
//!   takes the present second.
//! - A record that the node has started with can be from a backup, and may have been replaced
//!   since. It therefore ranks only above the latest credible time that the node had seen before.
//!   Such a write can replace a lease or an expiry that it has got since the backup.
//!
//! A node notices that it has dropped a value too early when its clock is corrected, or at its next
//! start. If no peer returns the value in time, the node's own record becomes a deletion with the
//! same stamp, which beats the replaced values but not a copy of the value. The node forgets a
//! record of another node, because it cannot sign that deletion.

use std::time::Duration;

use rand::RngExt as _;
use rs2p_base::Time;

use crate::context::{Cx, clock};
use crate::key::Key;
use crate::record::{Expired, Record};
use crate::store::Store;
use crate::version::Version;

/// How long a node at least waits for its clock to be set before it doubts what others wrote.
const CLOCK_IS_SET: Duration = Duration::from_secs(600);

/// How long peers get to return a value that was dropped too early.
const SEARCH: Duration = Duration::from_secs(60);

/// What the repair remembers of the clock.
#[derive(Debug, Default)]
pub(crate) struct ClockRepair {
    /// Until when the node waits before it repairs records of others.
    waits_until: Option<Time>,
    /// By how many milliseconds the mesh last corrected the clock.
    correction: u64,
    /// Whether there are expired records from an earlier run, whose clock may have been wrong.
    pub(crate) has_restored: bool,
    /// Until when the node looks for the values that it has dropped too early.
    searches_until: Option<Time>,
}

impl ClockRepair {
    /// Whether the mesh has corrected the clock since the last call.
    pub(crate) fn is_corrected(&mut self, cx: &Cx<'_>) -> bool {
        let correction = cx.network_time().as_millis().wrapping_sub(cx.now().as_millis());
        std::mem::replace(&mut self.correction, correction) != correction
    }

    /// Marks the expired values whose time has not come, so that the next comparison fetches them again. Their records
    /// stay meanwhile, or the values that they have replaced would return.
    pub(crate) fn revive(&mut self, cx: &mut Cx<'_>, store: &mut Store) {
        let clock = clock(cx);
        for key in store.table.keys_where(|record| record.is_early(clock)) {
            let Some(mut record) = store.table.get(&key) else { continue };
            if let Some(expired) = &mut record.expired {
                expired.digest = Expired::TOO_EARLY;
            }
            store.journal.note(&key);
            store.table.insert(key, record);
            self.searches_until = Some(cx.now() + SEARCH);
        }
        // The digests of these already differ from those with the values.
        let has_ended_early =
            |record: &Record| record.overlay.as_ref().is_some_and(|overlay| overlay.ended > clock);
        for key in store.table.keys_where(has_ended_early) {
            store.resolve_at(cx, &key, clock);
        }
        store.expire(cx);
    }

    /// Gives up the writes whose values no peer has. Peers reject their records, so the replicas would keep differing.
    /// An own write becomes a deletion, which beats the values that it has replaced, but not a copy that turns up later.
    pub(crate) fn end_search(&mut self, cx: &mut Cx<'_>, store: &mut Store) {
        let (now, clock) = (cx.now(), clock(cx));
        if self.searches_until.is_some() && !store.is_clock_confirmed(cx) {
            self.searches_until = Some(now + SEARCH);
        }
        if self.searches_until.take_if(|until| now >= *until).is_some() {
            let is_marked = |record: &Record| {
                record.expired.is_some_and(|expired| expired.digest == Expired::TOO_EARLY)
            };
            for key in store.table.keys_where(|record| is_marked(record) && record.is_early(clock))
            {
                let own = store
                    .table
                    .remove(&key)
                    .filter(|record| record.version.owner.node_id() == store.id);
                if let Some(mut deletion) = own.map(|record| record.to_deletion()) {
                    store.sign(cx, &key, &mut deletion);
                    store.table.insert(key.clone(), deletion);
                }
                store.journal.note(&key);
            }
        }
    }

    /// The keys whose records are to be redated now. In constant time if there are none.
    pub(crate) fn due(&mut self, cx: &mut Cx<'_>, store: &mut Store) -> Vec<Key> {
        let clock = clock(cx);
        let latest = store.latest(clock);
        if store.dates.latest <= latest {
            self.waits_until = None;
            store.dates.misdated_since = None;
            return Vec::new();
        }
        let me = store.me(cx);
        let (has_waited, is_confirmed) = (self.has_waited(cx), store.is_clock_confirmed(cx));
        let is_right = has_waited && (is_confirmed || !store.is_shared(cx));
        if is_right {
            store.dates.latest = clock;
        } else if !is_confirmed || store.dates.latest_own <= latest {
            return Vec::new();
        }
        store.dates.latest_own = clock;
        let is_due =
            |version: &Version| version.latest() > latest && (is_right || version.owner == me);
        store.table.keys_where(|record| record.latest() > latest && record.versions().any(is_due))
    }

    fn has_waited(&mut self, cx: &mut Cx<'_>) -> bool {
        let now = cx.now();
        // Not all nodes at the same time: what one has written again, the others need not.
        let draw = || now + CLOCK_IS_SET.mul_f64(cx.rng().random_range(1.0..2.0));
        now >= *self.waits_until.get_or_insert_with(draw)
    }
}
