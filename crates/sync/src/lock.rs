//! Locks on sockets.

use std::time::Duration;

use rs2p_base::RequestId;
use rs2p_base::net::Stopped;
use rs2p_mesh::{Context, Handle, LockGuard, LockPhase, LockProtocol, MeshError};
use thiserror::Error;

use crate::lock_state::{LockRefusal, LockState};
use crate::replica::Replica;
use crate::socket::{JOINING, Saved, SyncError, SyncSocket};

impl SyncSocket {
    /// Waits until this node has the lock of a key, and holds it until the guard is dropped. The lock is granted when
    /// the other nodes have agreed. Waiters are served in the order of their calls, on this node and across nodes,
    /// but a node that has the lease of the key goes first.
    ///
    /// The holder has the lease of the key, and renews it in the background. If its node crashes or stops, the lock
    /// ends after `lease`, which counts in whole seconds from one second to one day. The holder can set and
    /// delete the key, and what it leaves there stays.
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
    /// - **The key.** The holder can set and delete the locked key, and what it leaves there stays.
    ///   While the key has no value, it exists only for the lock: `entry` names the holder as its
    ///   owner, and all other reads, listings and events leave it out. Legacy peers see a text there.
    /// - **Its value.** A lock renews the lease of a value: the holder becomes its owner, its
    ///   expiry restarts, and events repeat it. Releasing the lock ends that lease, and `release`
    ///   of the key ends the lock. A write that another node makes before it has heard of the lock
    ///   stays, and the lock is lost. After a partition, a locked value counts as written when it
    ///   was last renewed.
    ///
    /// # Errors
    /// The network has no leases; the node [cannot join](Self::ready); the key cannot be written; too many calls wait;
    /// the lease is too short for the connections; the node has stopped.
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
    /// As [`lock_within`](Self::lock_within).
    pub async fn try_lock(
        &self,
        key: impl AsRef<[u8]>,
        lease: Duration,
    ) -> Result<Option<LockGuard>, LockError> {
        self.lock_within(key, lease, Duration::ZERO).await
    }

    /// As [`lock`](Self::lock), but returns `None` once others have had the lock for `wait`. The time in which nodes
    /// agree does not count, so a free lock is granted over any connection.
    ///
    /// # Errors
    /// As [`lock`](Self::lock). The node has no peer after `wait`, or after five seconds if that is longer. Whatever
    /// else it waits for, the call ends 35 s after `wait`.
    pub async fn lock_within(
        &self,
        key: impl AsRef<[u8]>,
        lease: Duration,
        wait: Duration,
    ) -> Result<Option<LockGuard>, LockError> {
        self.sync.read(Replica::check_leases)??;
        let (node, joining) = (self.mesh().node(), wait.max(JOINING));
        let acquire = async {
            let joined = node.within(joining, self.mesh().ready()).await;
            joined.ok_or(LockError::NoPeers { after: joining })?.map_err(not_joined)?;
            self.acquire(key.as_ref(), lease, Some(wait)).await
        };
        let after = wait.saturating_add(AGREEMENT);
        node.within(after, acquire).await.unwrap_or(Err(LockError::TimedOut { after }))
    }

    async fn acquire(
        &self,
        key: &[u8],
        lease: Duration,
        wait: Option<Duration>,
    ) -> Result<Option<LockGuard>, LockError> {
        self.sync.read(Replica::check_leases)??;
        // A joining node has not received the leases of other nodes yet.
        self.ready().await.map_err(not_joined)?;
        self.sync.acquire_lock(key, |sync, cx| Ok(sync.lock(cx, key, lease, wait)?)).await
    }
}

/// A little more than a peer that does not answer can delay a lock.
const AGREEMENT: Duration = Duration::from_secs(35);

fn not_joined(error: MeshError) -> LockError {
    match error {
        MeshError::Stopped(stopped) => LockError::Stopped(stopped),
        error => LockError::NotJoined(error),
    }
}

impl LockProtocol for Replica {
    type Error = LockError;

    const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);
    const COMPLETES_PHASES: bool = true;

    fn lock_phase(&self, request: RequestId) -> Result<LockPhase, LockError> {
        Ok(match self.lock_state(request) {
            LockState::Waiting => LockPhase::Waiting,
            LockState::Held { token, until } => LockPhase::Held { token, until },
            LockState::Busy => LockPhase::Busy,
            LockState::Refused(refusal) => return Err(refusal.into()),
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

    async fn leases_saved(node: &Handle<Self>) -> Result<(), LockError> {
        let saved = Saved::new(node, node.read(Self::change_count)?);
        Ok(saved.wait().await?)
    }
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
    /// The node has reached none of its seeds, so it does not know the leases of other nodes.
    #[error("this node has reached no peer within {} s: check that its seeds run, and try again", .after.as_secs_f64())]
    #[non_exhaustive]
    NoPeers {
        /// How long the call has waited.
        after: Duration,
    },
    /// The node has not caught up, its peers have not agreed, or its disk has not saved the lease in time.
    #[error("the lock was not decided within {} s: check the peers and the disk of this node, and try again", .after.as_secs_f64())]
    #[non_exhaustive]
    TimedOut {
        /// How long the call has waited.
        after: Duration,
    },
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
