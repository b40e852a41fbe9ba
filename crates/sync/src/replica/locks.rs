//! The operations by which users take and release locks.

use std::time::Duration;

use rs2p_base::RequestId;
use rs2p_mesh::Context;

use crate::lock_state::{LockRefusal, LockState};
use crate::replica::Replica;
use crate::write::Writer;

impl Replica {
    /// Requests the lock of a key: see `SyncSocket::lock`. [`SyncEvent::Lock`](crate::SyncEvent::Lock) reports each
    /// change of the request. It becomes [`Busy`](LockState::Busy) once others have had the lock for `wait`.
    ///
    /// End every request with [`unlock`](Self::unlock) or [`abandon_lock`](Self::abandon_lock), whatever its state. A
    /// driver with a disk saves the node's changes before it acts on [`Held`](LockState::Held).
    ///
    /// # Errors
    /// The network has no leases, or too many requests are open.
    pub fn lock(
        &mut self,
        cx: &mut Context<'_, Self>,
        key: impl AsRef<[u8]>,
        lease: Duration,
        wait: Option<Duration>,
    ) -> Result<RequestId, LockRefusal> {
        self.check_leases()?;
        self.store.send_batch(cx);
        self.locks.request(cx, key.as_ref(), lease, wait)
    }

    /// The state of a request for a lock.
    #[must_use]
    pub fn lock_state(&self, request: RequestId) -> LockState {
        self.locks.state(request)
    }

    /// Ends a request: releases its lock, or leaves the queue.
    pub fn unlock(&mut self, cx: &mut Context<'_, Self>, request: RequestId) {
        self.store.send_batch(cx);
        let mut writer = Writer { store: &mut self.store, legacy: &mut self.legacy };
        self.locks.unlock(cx, &mut writer, request);
    }

    /// Ends a request, but lets the lease of its lock run out. No node gets the lock before.
    pub fn abandon_lock(&mut self, cx: &mut Context<'_, Self>, request: RequestId) {
        if !self.locks.abandon(cx, request) {
            self.unlock(cx, request);
        }
    }

    /// Announces that this node is about to stop, so that other nodes wait neither for its answers nor for its waiters.
    /// Locks that it holds stay until their leases end. If the node keeps running, its waiters queue again.
    pub fn announce_stop(&mut self, cx: &mut Context<'_, Self>) {
        self.store.send_batch(cx);
        self.locks.announce_stop(cx);
    }

    pub(crate) fn check_leases(&self) -> Result<(), LockRefusal> {
        if self.store.config.leasing { Ok(()) } else { Err(LockRefusal::NoLeases) }
    }
}
