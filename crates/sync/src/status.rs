//! How a node is doing.

use rs2p_base::Time;

use crate::difference::Difference;

/// How a node of a replicated dictionary is doing.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SyncStatus {
    /// Keys that have a value.
    pub keys: usize,
    /// Deletions that are remembered, and expired values.
    pub tombstones: usize,
    /// Bytes of all keys and values, as MessagePack.
    pub bytes: usize,
    /// Legacy peers that are still receiving the dictionary.
    pub handing_over: usize,
    /// rs2p peers with which this node is comparing its replica.
    pub exchanging: usize,
    /// When the replica was last equal to that of a peer, by the network's time.
    pub same_as_peer: Option<Time>,
    /// Old records that this node sends to no peer: see [`Replica::withheld`](crate::Replica::withheld).
    pub withheld: usize,
    /// Whether a limit would refuse a new key of the average size.
    pub is_full: bool,
    /// The peers whose replicas keep differing from this one, and why.
    pub differences: Vec<Difference>,
    /// Counters since the start.
    pub counts: SyncCounts,
}

/// Counters since the start of the node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SyncCounts {
    /// Writes of this node's user.
    pub written: u64,
    /// Writes of other nodes that were accepted.
    pub taken: u64,
    /// Writes of other nodes that were dropped because the stored write wins.
    pub lost: u64,
    /// Writes of other nodes that were rejected because they exceed a limit of [`SyncConfig`](crate::SyncConfig).
    pub no_room: u64,
    /// Writes of other nodes that were rejected because they are dated too far in the future.
    pub ahead: u64,
    /// Old records that were rejected because the network may have deleted them.
    pub forgotten: u64,
    /// Invalid messages.
    pub malformed: u64,
    /// Records that were received in a comparison and accepted.
    pub repaired: u64,
    /// Records that their owner has not signed, in a network that requires it.
    pub unsigned: u64,
    /// Comparisons with peers that found no difference.
    pub same: u64,
    /// Comparisons with peers that found differences.
    pub different: u64,
    /// Writes of this node that have lost a [conflict](crate::SyncEvent::Conflict), or may have.
    pub conflicts: u64,
}
