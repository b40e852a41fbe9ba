//! Locks: leases that are held for as long as a guard lives.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use rs2p_base::net::Stopped;
use rs2p_mesh::{Context, MeshError};
use thiserror::Error;
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};

use crate::config::SyncConfig;
use crate::replica::Replica;
use crate::replica::locks::Taken;
use crate::socket::{SyncError, SyncSocket};

/// How long two nodes may take to hear of each other's write.
const SETTLING: Duration = Duration::from_millis(500);
/// How often to look whether a lease has ended.
const AGAIN: Duration = Duration::from_millis(500);

/// The exclusive lease of a key: see [`SyncSocket::lock`]. Dropping it ends the lease.
pub struct LockGuard {
    socket: SyncSocket,
    key: Bytes,
    token: u64,
    /// Whether the key was created for the lock.
    is_created: bool,
    is_held: watch::Receiver<bool>,
    renewals: AbortHandle,
}

impl SyncSocket {
    /// Waits until this node can have the lease of a key, and holds it until the guard is dropped. The lease is
    /// renewed in the background. If the node crashes, it ends after `lease`.
    ///
    /// A key that does not exist is created for the lock, and deleted afterwards. All users of a lock have to use
    /// this method; also on one node, only one of them has the guard.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # async fn back_up(_token: u64) {}
    /// # async fn example(node: rs2p_sync::SyncSocket) -> Result<(), rs2p_sync::LockError> {
    /// let guard = node.lock("backup", Duration::from_secs(30)).await?;
    /// tokio::select! {
    ///     () = back_up(guard.token()) => {}
    ///     () = guard.lost() => println!("another node has the lock now"),
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// If the network is cut in two, each side can have a holder. After the partition, one of them loses the lock.
    /// Where that would do harm, pass the [token](LockGuard::token) along. Cancel safe: a lease that was taken
    /// ends.
    ///
    /// # Errors
    /// The network has no leases; the node [cannot join](Self::ready); the key cannot be written; the node has stopped.
    pub async fn lock(
        &self,
        key: impl AsRef<[u8]>,
        lease: Duration,
    ) -> Result<LockGuard, LockError> {
        if !self.sync.read(Replica::has_leases)? {
            return Err(LockError::NoLeases);
        }
        let key = Bytes::copy_from_slice(key.as_ref());
        let lease = lease.clamp(Duration::from_secs(1), SyncConfig::LONGEST_LEASE);
        // A joining node has not received the leases of other nodes yet.
        self.ready().await.map_err(|error| match error {
            MeshError::Stopped(stopped) => LockError::Stopped(stopped),
            error => LockError::NotJoined(error),
        })?;
        loop {
            let (taken, change) = self.make(|sync, cx| sync.take_lock(cx, &key, lease)).await?;
            if let Some(Taken { token, is_created }) = taken {
                // From now on, the lock ends with the guard, also if this future is dropped.
                let guard = self.guard(&key, token, is_created, lease);
                self.saved(change).wait().await?;
                if self.sync.with(|_, cx| cx.mesh().peer_count())? == 0 {
                    return Ok(guard);
                }
                // Of two nodes that take it at the same time, one keeps it.
                sleep(SETTLING).await;
                if self.sync.with(|sync, cx| sync.has_lock(cx, &key, token))? {
                    return Ok(guard);
                }
            }
            let is_gone = |sync: &Replica| (!sync.contains(&key)).then_some(());
            // Only a deletion is an event. A lease ends by itself.
            if let Ok(stopped) = timeout(AGAIN, self.wait_for(is_gone)).await {
                stopped?;
            }
        }
    }

    fn guard(&self, key: &Bytes, token: u64, is_created: bool, lease: Duration) -> LockGuard {
        let (held, is_held) = watch::channel(true);
        let (node, renewed) = (self.clone(), key.clone());
        let renewals = tokio::spawn(async move {
            loop {
                sleep(lease / 3).await;
                let renewal = node.write(|sync, cx| {
                    let has_lock = sync.has_lock(cx, &renewed, token);
                    if has_lock {
                        sync.renew(cx, &renewed, lease)?;
                    }
                    Ok(has_lock)
                });
                let has_lock = match timeout(lease / 3, renewal).await {
                    Ok(Ok(has_lock)) => has_lock,
                    // The disk may work again at the next renewal.
                    #[cfg(feature = "net")]
                    Ok(Err(SyncError::NotSaved(_))) => true,
                    Ok(Err(_)) => false,
                    // Peers do not read. The lease may still run.
                    Err(_) => node
                        .sync
                        .with(|sync, cx| sync.has_lock(cx, &renewed, token))
                        .unwrap_or(false),
                };
                if !has_lock {
                    held.send_replace(false);
                    return;
                }
            }
        });
        let (socket, key) = (self.clone(), key.clone());
        LockGuard { socket, key, token, is_created, is_held, renewals: renewals.abort_handle() }
    }
}

impl LockGuard {
    /// The key.
    #[must_use]
    pub fn key(&self) -> &Bytes {
        &self.key
    }

    /// A fencing token: each holder gets a higher one than those before it. A service that remembers the highest
    /// token it has seen can reject a holder that does not know yet that it has lost the lock.
    ///
    /// In a network that is cut in two, two holders can get the same token.
    #[must_use]
    pub fn token(&self) -> u64 {
        self.token
    }

    /// Whether this node still has the lock, as far as it knows.
    #[must_use]
    pub fn is_held(&self) -> bool {
        let has_lock = |sync: &mut Replica, cx: &mut Context<'_, Replica>| {
            sync.has_lock(cx, &self.key, self.token)
        };
        *self.is_held.borrow() && self.socket.sync.with(has_lock).unwrap_or(false)
    }

    /// Waits until the lock is lost, because this node could not renew the lease in time, another node has
    /// overridden it, or this node has stopped. Cancel safe.
    pub async fn lost(&self) {
        let mut is_held = self.is_held.clone();
        let watches_key = self.socket.wait_for(|sync| (!sync.owns(&self.key)).then_some(()));
        tokio::select! {
            _ = is_held.wait_for(|is_held| !is_held) => {}
            _ = watches_key => {}
        }
    }
}

impl Drop for LockGuard {
    fn drop(&mut self) {
        self.renewals.abort();
        let taken = Taken { token: self.token, is_created: self.is_created };
        // A node that has stopped has ended its leases, or keeps them until it returns.
        let _ = self.socket.sync.with(|sync, cx| sync.end_lock(cx, &self.key, &taken));
    }
}

impl fmt::Debug for LockGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LockGuard").field("key", &self.key).field("token", &self.token).finish()
    }
}

/// Why a lock was not taken.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum LockError {
    /// The network has no leases.
    #[error("this network has no leases, so nothing can be locked: start its nodes with leasing")]
    NoLeases,
    /// The node cannot join its network, so it does not know the leases of other nodes.
    #[error(transparent)]
    NotJoined(MeshError),
    /// The key cannot be written.
    #[error(transparent)]
    Write(#[from] SyncError),
    /// The node has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}
