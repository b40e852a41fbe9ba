//! Locks on sockets: translates the state of a request into a [`LockGuard`].

use std::pin::Pin;
use std::time::{Duration, Instant};

use bytes::Bytes;
use rs2p_base::net::Stopped;
use rs2p_base::{RequestId, Time};
use rs2p_mesh::{HeldLock, LockGuard, MeshError};
use thiserror::Error;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::lock_state::{LockRefusal, LockState};
use crate::replica::Replica;
use crate::socket::{SyncError, SyncSocket};

/// How long `LockGuard::release` waits for peers that do not answer.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);

impl SyncSocket {
    /// Waits until this node has the lock of a key, and holds it until the guard is dropped. The lock is granted when
    /// the other nodes have agreed. Waiters are served in the order of their calls, on this node and across nodes.
    ///
    /// The holder has the lease of the key, and renews it in the background. If its node crashes or stops, the lock
    /// ends after `lease`, which counts in whole seconds from one second to one day. A key that does not exist is created for
    /// the lock, and deleted afterwards.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # async fn back_up(_token: u64) {}
    /// # async fn example(node: rs2p_sync::SyncSocket) -> Result<(), rs2p_sync::LockError> {
    /// let guard = node.lock("backup", Duration::from_secs(30)).await?;
    /// tokio::select! {
    ///     () = back_up(guard.token()) => {}
    ///     () = guard.lost() => println!("the lock is lost"),
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// In a partitioned network, each side can have a holder. After the partition, one of them loses the lock. Their
    /// [tokens](LockGuard::token) differ, but only their clocks order them. Cancel safe: the call leaves the queue.
    ///
    /// # Errors
    /// The network has no leases; the node [cannot join](Self::ready); the key cannot be written; too many calls wait;
    /// the lease is too short for the links; the node has stopped.
    pub async fn lock(
        &self,
        key: impl AsRef<[u8]>,
        lease: Duration,
    ) -> Result<LockGuard, LockError> {
        loop {
            if let Some(guard) = self.acquire(key.as_ref(), lease, None).await? {
                return Ok(guard);
            }
        }
    }

    /// As [`lock`](Self::lock), but returns `None` if another has the lock, or the lease of the key. It still waits
    /// for the answers of the other nodes.
    ///
    /// # Errors
    /// As [`lock`](Self::lock).
    pub async fn try_lock(
        &self,
        key: impl AsRef<[u8]>,
        lease: Duration,
    ) -> Result<Option<LockGuard>, LockError> {
        self.lock_within(key, lease, Duration::ZERO).await
    }

    /// As [`lock`](Self::lock), but returns `None` once others have had the lock for `wait`. The time in which nodes
    /// agree does not count, so a free lock is granted over any link.
    ///
    /// # Errors
    /// As [`lock`](Self::lock).
    pub async fn lock_within(
        &self,
        key: impl AsRef<[u8]>,
        lease: Duration,
        wait: Duration,
    ) -> Result<Option<LockGuard>, LockError> {
        self.acquire(key.as_ref(), lease, Some(wait)).await
    }

    async fn acquire(
        &self,
        key: &[u8],
        lease: Duration,
        wait: Option<Duration>,
    ) -> Result<Option<LockGuard>, LockError> {
        self.sync.read(Replica::check_leases)??;
        // A joining node has not received the leases of other nodes yet.
        self.ready().await.map_err(|error| match error {
            MeshError::Stopped(stopped) => LockError::Stopped(stopped),
            error => LockError::NotJoined(error),
        })?;
        loop {
            let id = self.sync.with(|sync, cx| sync.lock(cx, key, lease, wait))??;
            let request = Request { socket: self.clone(), id };
            let token = match self.next_lock_state(id, &LockState::Waiting).await? {
                LockState::Held { token, .. } => token,
                LockState::Busy => return Ok(None),
                LockState::Refused(refusal) => return Err(refusal.into()),
                _ => continue,
            };
            // Otherwise the lock was lost while this task was suspended, before any caller used it.
            if let Some((state, deadline, change)) = self.confirmation(id) {
                self.saved(change).wait().await?;
                let (sender, deadline) = watch::channel(deadline);
                tokio::spawn(self.clone().follow_lock(id, state, sender));
                let guard = LockGuard::new(Bytes::copy_from_slice(key), token, deadline, request);
                if guard.is_held() {
                    return Ok(Some(guard));
                }
            }
        }
    }

    /// Passes new deadlines to a guard, until the lock has ended.
    async fn follow_lock(self, id: RequestId, mut known: LockState, guard: watch::Sender<Instant>) {
        while self.next_lock_state(id, &known).await.is_ok()
            && let Some((state, deadline, change)) = self.confirmation(id)
        {
            // A deadline counts once a restarted node would respect it. A failed disk does not end the lock.
            let _ = self.saved(change).wait().await;
            if monotonic_now() >= *guard.borrow() {
                return;
            }
            guard.send_replace(deadline);
            known = state;
        }
    }

    async fn next_lock_state(
        &self,
        id: RequestId,
        known: &LockState,
    ) -> Result<LockState, Stopped> {
        self.wait_for(|sync| Some(sync.lock_state(id)).filter(|state| state != known)).await
    }

    /// The state of a lock that is held, its deadline, and the number of changes that include its lease.
    fn confirmation(&self, id: RequestId) -> Option<(LockState, Instant, u64)> {
        // Read before the node's clock, so that a pause in between makes the deadline earlier.
        let before = monotonic_now();
        let confirmed = self.sync.with(|sync, cx| {
            let state = sync.lock_state(id);
            let left = time_left(&state, cx.now())?;
            Some((state, before + left, sync.change_count()))
        });
        confirmed.ok().flatten()
    }
}

/// A request in the state machine. Dropping it leaves the queue, or releases the lock.
struct Request {
    socket: SyncSocket,
    id: RequestId,
}

impl HeldLock for Request {
    fn is_held(&self) -> bool {
        let left = self.socket.sync.with(|sync, cx| time_left(&sync.lock_state(self.id), cx.now()));
        matches!(left, Ok(Some(_)))
    }

    fn release(self: Box<Self>) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        let (socket, id) = (self.socket.clone(), self.id);
        drop(self);
        Box::pin(async move {
            // If the release does not reach the peers or the disk, the lease runs out.
            let _ =
                timeout(RELEASE_TIMEOUT, socket.next_lock_state(id, &LockState::Releasing)).await;
            if let Ok(change) = socket.sync.read(Replica::change_count) {
                let _ = socket.saved(change).wait().await;
            }
        })
    }

    fn abandon(self: Box<Self>) {
        let _ = self.socket.sync.with(|sync, cx| sync.abandon_lock(cx, self.id));
    }
}

impl Drop for Request {
    fn drop(&mut self) {
        // A node that has stopped keeps the lock until its lease ends.
        let _ = self.socket.sync.with(|sync, cx| sync.unlock(cx, self.id));
    }
}

fn time_left(state: &LockState, now: Time) -> Option<Duration> {
    match state {
        LockState::Held { until, .. } if *until > now => Some(until.since(now)),
        _ => None,
    }
}

#[expect(clippy::disallowed_methods, reason = "drivers make the time")]
fn monotonic_now() -> Instant {
    Instant::now()
}

/// Why a lock was not taken.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum LockError {
    /// The network has no leases.
    #[error("{}", LockRefusal::NoLeases)]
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
    /// Too many calls of this node wait for locks, or hold them.
    #[error("{}", LockRefusal::TooManyWaiters)]
    TooManyWaiters,
    /// The lease ends before peers can confirm it.
    #[error("{}", LockRefusal::LeaseTooShort)]
    LeaseTooShort,
}

impl From<LockRefusal> for LockError {
    fn from(refusal: LockRefusal) -> Self {
        match refusal {
            LockRefusal::NoLeases => Self::NoLeases,
            LockRefusal::TooManyWaiters => Self::TooManyWaiters,
            LockRefusal::LeaseTooShort => Self::LeaseTooShort,
            LockRefusal::Write(error) => Self::Write(error.into()),
        }
    }
}
