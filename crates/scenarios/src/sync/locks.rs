//! The locks of the dictionary, for the users of the harness.

use std::time::Duration;

use rs2p_base::{RequestId, Time};
use rs2p_sync::{LockState, SyncNode};

use crate::harness::locks::Locking;

impl Locking for SyncNode {
    fn lock(&mut self, now: Time, key: String, lease: Duration) -> Option<RequestId> {
        self.with(now, |sync, cx| sync.lock(cx, key, lease, None)).ok()
    }

    fn unlock(&mut self, now: Time, request: RequestId) {
        self.with(now, |sync, cx| sync.unlock(cx, request));
    }
}

/// The token of a lock that is held, and the end of its lease.
pub(super) fn held(state: &LockState) -> Option<(u64, Time)> {
    match *state {
        LockState::Held { token, until } => Some((token, until)),
        _ => None,
    }
}
