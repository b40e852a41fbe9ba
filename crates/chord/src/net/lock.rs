//! Locks on sockets.

use std::time::Duration;

use rs2p_base::RequestId;
use rs2p_mesh::{Context, LockGuard, LockPhase, LockProtocol, Stopped};

use crate::event::ChordEvent;
use crate::lock_state::{LockHolder, LockState};
use crate::net::error::ChordError;
use crate::net::socket::ChordSocket;
use crate::node::Chord;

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
    /// last answer of the owner, so a free lock is granted over any connection.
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

    /// Returns the holder of a key's lock, or `None` if the lock is free. The result has the consistency of a
    /// [read](Self::get). A crashed holder keeps the lock until its lease ends. Cancel safe.
    ///
    /// # Errors
    /// As [`get`](Self::get).
    pub async fn lock_holder(
        &self,
        key: impl AsRef<[u8]>,
    ) -> Result<Option<LockHolder>, ChordError> {
        let key = key.as_ref();
        match self.request(|chord, cx| chord.lock_holder(cx, key)).await? {
            ChordEvent::Holder { result, .. } => Ok(result?),
            _ => Err(Stopped.into()),
        }
    }

    async fn acquire(
        &self,
        key: &[u8],
        lease: Duration,
        wait: Option<Duration>,
    ) -> Result<Option<LockGuard>, ChordError> {
        self.chord.acquire_lock(key, |chord, cx| Ok(chord.lock(cx, key, lease, wait)?)).await
    }
}

impl LockProtocol for Chord {
    type Error = ChordError;

    const RELEASE_TIMEOUT: Duration = Duration::from_secs(3);

    fn lock_phase(&self, request: RequestId) -> Result<LockPhase, ChordError> {
        Ok(match self.lock_state(request) {
            LockState::Waiting => LockPhase::Waiting,
            LockState::Held { token, until } => LockPhase::Held { token, until },
            LockState::Busy => LockPhase::Busy,
            LockState::Failed(error) => return Err(error.into()),
            LockState::Releasing => LockPhase::Releasing,
            LockState::Lost | LockState::Ended => LockPhase::Ended,
        })
    }

    fn release_request(&mut self, cx: &mut Context<'_, Self>, request: RequestId) {
        self.unlock(cx, request);
    }

    fn abandon_request(&mut self, cx: &mut Context<'_, Self>, request: RequestId) {
        self.abandon_lock(cx, request);
    }
}
