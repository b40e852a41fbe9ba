//! Ends all leases of a node.

use std::time::Duration;

use super::SyncSocket;
use crate::context::check_peers_read;
use crate::leases;
use crate::messages::MAX_LEASES;

/// How long a peer that reads nothing can delay the others.
const STALLED: Duration = Duration::from_secs(2);

impl SyncSocket {
    /// Ends all leases of this node, except those of locks that are in use. The values stay.
    /// [`close`](Self::close) does this.
    ///
    /// It sends as fast as peers read. If one reads nothing for two seconds, the remaining leases end here, and peers
    /// receive that in their next comparison with this node. A node that has stopped releases nothing.
    pub async fn release_all(&self) {
        let keys = self.sync.with(|sync, cx| sync.own_leases(cx)).unwrap_or_default();
        for keys in keys.chunks(MAX_LEASES) {
            let release = self.sync.retry_when_flushed(|sync, cx| {
                check_peers_read(cx).ok()?;
                leases::release_unlocked(&mut sync.writer(), cx, keys);
                Some(())
            });
            if self.mesh().node().within(STALLED, release).await.is_none() {
                let _ = self.sync.with(|sync, cx| sync.release_all(cx));
                return;
            }
        }
    }
}
