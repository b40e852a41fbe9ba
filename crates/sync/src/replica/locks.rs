//! The leases that guards of this node hold.

use std::time::Duration;

use bytes::Bytes;
use rs2p_mesh::Context;

use crate::context::{clock, is_revoked};
use crate::error::WriteError;
use crate::options::WriteOptions;
use crate::replica::Replica;

/// A lease that was just taken.
pub(crate) struct Taken {
    pub(crate) token: u64,
    pub(crate) is_created: bool,
}

impl Replica {
    pub(crate) fn has_leases(&self) -> bool {
        self.store.config.leasing
    }

    /// Whether the value of a key is this node's, and not released.
    pub(crate) fn owns(&self, key: &[u8]) -> bool {
        let held = self.store.table.get(key).filter(|it| it.live().is_some() && !it.is_released());
        held.is_some_and(|held| held.stamp.owner.node_id() == self.store.id)
    }

    /// Takes the lease of a key, if no other node and no other guard of this node has it.
    pub(crate) fn take_lock(
        &mut self,
        cx: &mut Context<'_, Self>,
        key: &Bytes,
        lease: Duration,
    ) -> Result<Option<Taken>, WriteError> {
        let (me, clock) = (self.store.me(cx), clock(cx));
        let held = self.store.table.get(key).filter(|held| !held.is_free(clock));
        let held = held.filter(|held| held.stamp.owner == me || !is_revoked(cx, &held.stamp.owner));
        if self.locks.contains(key) || held.as_ref().is_some_and(|held| held.stamp.owner != me) {
            return Ok(None);
        }
        if held.is_some() {
            // So that the token grows.
            self.release(cx, key)?;
        }
        let is_created = self.store.table.live(key).is_none();
        if is_created {
            let options = WriteOptions::new().lease(lease).expire_after(lease);
            self.set_with(cx, key, true, &options)?;
        } else {
            self.renew(cx, key, lease)?;
        }
        self.locks.insert(key.clone());
        let token = self.store.table.get(key).map_or(0, |held| held.stamp.term);
        Ok(Some(Taken { token, is_created }))
    }

    /// Whether this node still has the lease under which a token was issued.
    pub(crate) fn has_lock(&mut self, cx: &mut Context<'_, Self>, key: &[u8], token: u64) -> bool {
        let (me, clock) = (self.store.me(cx), clock(cx));
        let held = self.store.table.get(key).filter(|held| !held.is_free(clock));
        held.is_some_and(|held| held.stamp.owner == me && held.stamp.term >= token)
    }

    pub(crate) fn end_lock(&mut self, cx: &mut Context<'_, Self>, key: &Bytes, lock: &Taken) {
        self.locks.remove(key);
        if self.has_lock(cx, key, lock.token) {
            // If the send queues of peers are full, the lease ends by itself.
            let _ = if lock.is_created { self.del(cx, key) } else { self.release(cx, key) };
        }
    }
}
