//! What a replica reports about a request for a lock.

use rs2p_base::Time;
use thiserror::Error;

use crate::error::WriteError;

/// The state of a request of [`Replica::lock`](crate::Replica::lock).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LockState {
    /// The request waits for its turn, or for the answers of other nodes.
    Waiting,
    /// The request has the lock.
    Held {
        /// The fencing token.
        token: u64,
        /// The lock is lost at this time of the node's own clock, unless a renewal is confirmed before.
        until: Time,
    },
    /// Others have had the lock for as long as the request could wait.
    Busy,
    /// The lock cannot be granted.
    Refused(LockRefusal),
    /// No renewal was confirmed in time, or another write has replaced the lease.
    Lost,
    /// The lock is released, and other nodes have not confirmed that yet.
    Releasing,
    /// The request has ended, or never existed.
    Ended,
}

/// Why a request cannot get its lock.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum LockRefusal {
    /// The network has no leases.
    #[error("this network has no leases, so nothing can be locked: start its nodes with leasing")]
    NoLeases,
    /// Too many requests of this node wait for locks, or hold them.
    #[error("too many calls of this node hold or wait for locks: try again when some have ended")]
    TooManyWaiters,
    /// The lease ends before peers can confirm it.
    #[error("the lease of the lock ends before peers can confirm it: choose a longer lease")]
    LeaseTooShort,
    /// The key cannot be written.
    #[error(transparent)]
    Write(WriteError),
}
