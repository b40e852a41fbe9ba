//! Locks on sockets: translates the state of a request into a [`LockGuard`].

use std::pin::Pin;
use std::time::{Duration, Instant};

use bytes::Bytes;
use rs2p_base::RequestId;
use rs2p_base::net::Stopped;
use rs2p_mesh::{HeldLock, LockGuard};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::lock_state::LockState;
use crate::net::socket::{ChordError, ChordSocket};

/// How long `LockGuard::release` waits for an owner that does not answer. The node keeps trying afterwards.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(3);

impl ChordSocket {
    /// Waits until this node has the lock of a key, and holds it until the guard is dropped. Waiters are served in the
    /// order in which they reach the owner of the lock. The lock is independent of the key's value.
    ///
    /// The node renews the lock in the background. If it crashes, stops or is cut off, the lock ends after `lease`,
    /// which counts from one second to one day. Choose at least ten seconds to keep it while its owner is replaced.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # async fn back_up(_token: u64) {}
    /// # async fn example(node: rs2p_chord::ChordSocket) -> Result<(), rs2p_chord::ChordError> {
    /// let guard = node.lock("backup", Duration::from_secs(30)).await?;
    /// tokio::select! {
    ///     () = back_up(guard.token()) => {}
    ///     () = guard.lost() => println!("the lock is lost"),
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// With [consistency](crate::Partition::Consistency), the lock has one holder even in a partitioned network, and
    /// each holder gets a higher [token](LockGuard::token). With availability, each side of a partition can have a
    /// holder, and their tokens are in no order. Cancel safe: the call leaves the queue.
    ///
    /// # Errors
    /// See [`LockError`](crate::LockError). A call that has a place in the queue waits for an owner that stops
    /// answering.
    pub async fn lock(
        &self,
        key: impl AsRef<[u8]>,
        lease: Duration,
    ) -> Result<LockGuard, ChordError> {
        loop {
            if let Some(guard) = self.acquire(key.as_ref(), lease, None).await? {
                return Ok(guard);
            }
        }
    }

    /// As [`lock`](Self::lock), but returns `None` if another call has the lock, or waits for it.
    ///
    /// # Errors
    /// As [`lock`](Self::lock).
    pub async fn try_lock(
        &self,
        key: impl AsRef<[u8]>,
        lease: Duration,
    ) -> Result<Option<LockGuard>, ChordError> {
        self.lock_within(key, lease, Duration::ZERO).await
    }

    /// As [`lock`](Self::lock), but returns `None` once others have had the lock for `wait`. It still waits for the
    /// last answer of the owner, so a free lock is granted over any link.
    ///
    /// # Errors
    /// As [`lock`](Self::lock).
    pub async fn lock_within(
        &self,
        key: impl AsRef<[u8]>,
        lease: Duration,
        wait: Duration,
    ) -> Result<Option<LockGuard>, ChordError> {
        self.acquire(key.as_ref(), lease, Some(wait)).await
    }

    async fn acquire(
        &self,
        key: &[u8],
        lease: Duration,
        wait: Option<Duration>,
    ) -> Result<Option<LockGuard>, ChordError> {
        loop {
            let id = self.chord.with(|chord, cx| chord.lock(cx, key, lease, wait))??;
            let request = Request { socket: self.clone(), id };
            let token = match self.next_lock_state(id, &LockState::Waiting).await? {
                LockState::Held { token, .. } => token,
                LockState::Busy => return Ok(None),
                LockState::Failed(error) => return Err(error.into()),
                _ => continue,
            };
            // Otherwise the lock was lost while this task was suspended, before any caller used it.
            if let Some((state, deadline)) = self.lock_deadline(id) {
                let (sender, deadline) = watch::channel(deadline);
                self.mesh().node().runtime().spawn(self.clone().follow_lock(id, state, sender));
                let key = Bytes::copy_from_slice(key);
                return Ok(Some(LockGuard::new(key, token, deadline, request)));
            }
        }
    }

    /// Passes new deadlines to a guard, until the lock has ended.
    async fn follow_lock(self, id: RequestId, mut known: LockState, guard: watch::Sender<Instant>) {
        while self.next_lock_state(id, &known).await.is_ok()
            && let Some((state, deadline)) = self.lock_deadline(id)
            && monotonic_now() < *guard.borrow()
        {
            guard.send_replace(deadline);
            known = state;
        }
    }

    async fn next_lock_state(
        &self,
        id: RequestId,
        known: &LockState,
    ) -> Result<LockState, Stopped> {
        self.wait_for(|chord| Some(chord.lock_state(id)).filter(|state| state != known)).await
    }

    /// The state of a lock that is held, and its deadline.
    fn lock_deadline(&self, id: RequestId) -> Option<(LockState, Instant)> {
        // Read before the node's clock, so that a pause in between makes the deadline earlier.
        let before = monotonic_now();
        let (state, now) = self.chord.with(|chord, cx| (chord.lock_state(id), cx.now())).ok()?;
        let LockState::Held { until, .. } = state else { return None };
        (now < until).then(|| (state, before + until.since(now)))
    }
}

/// A request in the state machine. Dropping it leaves the queue, or releases the lock.
struct Request {
    socket: ChordSocket,
    id: RequestId,
}

impl HeldLock for Request {
    fn is_held(&self) -> bool {
        self.socket.lock_deadline(self.id).is_some()
    }

    fn release(self: Box<Self>) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        let (socket, id) = (self.socket.clone(), self.id);
        drop(self);
        Box::pin(async move {
            let ended = socket.next_lock_state(id, &LockState::Releasing);
            let _ = timeout(RELEASE_TIMEOUT, ended).await;
        })
    }

    fn abandon(self: Box<Self>) {
        let _ = self.socket.chord.with(|chord, cx| chord.abandon_lock(cx, self.id));
    }
}

impl Drop for Request {
    fn drop(&mut self) {
        // A node that has stopped keeps the lock until its lease ends.
        let _ = self.socket.chord.with(|chord, cx| chord.unlock(cx, self.id));
    }
}

#[expect(clippy::disallowed_methods, reason = "drivers make the time")]
fn monotonic_now() -> Instant {
    Instant::now()
}
