//! The owner deletes the values whose time has come. Such a deletion is replicated like any other write, so no other
//! node compares an expiry with its clock.

use std::time::Duration;

use bytes::Bytes;
use rs2p_base::Time;

use crate::context::{Cx, Timer};
use crate::replica::Replica;
use crate::route::Op;
use crate::server::Owned;
use crate::space::{Expiry, Slot};

#[derive(Debug, Default)]
pub(crate) struct Expiries {
    /// Of the lease under which the cursor has moved.
    epoch: u64,
    /// Records before this place in the store's order of expiries are deleted, or belong to other owners.
    cursor: Option<(Expiry, u64)>,
    /// Whether the last pass has left records that are due.
    is_behind: bool,
}

impl Expiries {
    /// Deletes the value of an operation first if it is due, however far the timer is behind. Returns its key.
    pub(crate) fn before(cx: &mut Cx<'_>, replica: &mut Replica, op: &Op) -> Option<Bytes> {
        let (Op::Get { slot, .. } | Op::Write { slot, .. }) = op else { return None };
        let ((first, _), _) = replica.store().expiring(start()).next()?;
        let now = cx.mesh.network_time(cx.now);
        first.has_passed(now).then(|| expire(cx, replica, *slot, now))?
    }

    /// Returns the keys that have expired.
    pub(crate) fn on_timer(&mut self, cx: &mut Cx<'_>, replica: &mut Replica) -> Vec<Bytes> {
        let (now, Some(lease)) = (cx.mesh.network_time(cx.now), replica.lease()) else {
            return Vec::new();
        };
        let due = replica.store().expiring(self.cursor.unwrap_or_else(start));
        let due = Vec::from_iter(due.take_while(|((it, _), _)| it.has_passed(now)).take(BATCH));
        self.is_behind = due.len() == BATCH;
        let mut keys = Vec::new();
        for ((expiry, change), slot) in due {
            if lease.range.contains(slot.point()) {
                if Owned::of(cx, replica, slot).is_none() {
                    break;
                }
                keys.extend(expire(cx, replica, slot, now));
            }
            self.cursor = Some((expiry, change + 1));
        }
        keys
    }

    /// Finds the records that have arrived behind the cursor, because their time had passed already.
    pub(crate) fn on_heartbeat(&mut self) {
        self.cursor = self.cursor.filter(|_| self.is_behind);
    }

    pub(crate) fn flush(&mut self, cx: &mut Cx<'_>, replica: &Replica) {
        let Some(lease) = replica.lease() else { return };
        if self.epoch != lease.epoch {
            *self = Self { epoch: lease.epoch, ..Self::default() };
        }
        let next = replica.store().expiring(self.cursor.unwrap_or_else(start)).next();
        if let Some(time) = next.and_then(|((expiry, _), _)| expiry.time()) {
            cx.wake(Timer::Expiry, time.since(cx.mesh.network_time(cx.now)).max(PAUSE));
        }
    }
}

fn expire(cx: &mut Cx<'_>, replica: &mut Replica, slot: Slot, now: Time) -> Option<Bytes> {
    let mut owned = Owned::of(cx, replica, slot)?;
    owned.expiry().filter(|expiry| expiry.has_passed(now))?;
    owned.delete(cx).ok()?;
    owned.key().cloned()
}

fn start() -> (Expiry, u64) {
    (Expiry::at(Time::default()), 0)
}

/// Records of one pass, and the time until the next one. Their deletions share rounds.
const BATCH: usize = 1_024;
const PAUSE: Duration = Duration::from_millis(20);
