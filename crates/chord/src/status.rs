//! The state and the counters of a node, for monitoring.

use rs2p_base::NodeId;

use crate::config::Partition;
use crate::space::Lease;

/// A node's state at one moment, that of its mesh not included.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ChordStatus {
    /// Whether the node stores.
    pub membership: Membership,
    /// What its range does without a majority.
    pub partition: Partition,
    /// The range for which it answers.
    pub lease: Option<Lease>,
    /// The nodes that store this range, beginning with this one.
    pub replicas: Vec<NodeId>,
    /// The member before this one.
    pub predecessor: Option<NodeId>,
    /// The next members, the nearest first.
    pub successors: Vec<NodeId>,
    /// Nodes at growing distances to which there are links.
    pub fingers: usize,
    /// Links to owners that lookups have found.
    pub shortcuts: usize,
    /// Peers that store.
    pub storing_peers: usize,
    /// Peers that have stopped answering.
    pub suspect_peers: usize,
    /// Records held, for this node and its neighbours; deletions count.
    pub records: usize,
    /// How many of them are deletions.
    pub tombstones: usize,
    /// Bytes of keys and values held. A value of 256 bytes or more counts once for all positions of its key.
    pub bytes: usize,
    /// The `bytes` from which the node is full: see [`follows_disk`](crate::ChordOptions::follows_disk).
    pub max_bytes: usize,
    /// The memory that the [cache](crate::ChordOptions::cache_bytes) uses.
    pub cached_bytes: usize,
    /// Operations of this node's user in progress.
    pub operations: usize,
    /// Counters since the start of the node.
    pub counts: ChordCounts,
}

/// The role of a node in the ring.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Membership {
    /// It uses the network and stores nothing.
    Leeching,
    /// It is looking for its place.
    Joining,
    /// It is in the ring, and is obtaining the records and the lease of its range.
    Syncing,
    /// It has a lease.
    Joined,
    /// It is handing over its records.
    Leaving,
}

/// Counters since the start of the node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ChordCounts {
    /// Requests executed as the owner.
    pub served: u64,
    /// Requests forwarded for other nodes.
    pub routed: u64,
    /// Messages dropped for lack of a route or of room.
    pub dropped: u64,
    /// Requests of this node's user that were answered.
    pub lookups: u64,
    /// The hops of those requests in total.
    pub hops: u64,
    /// The most hops that one of them took.
    pub most_hops: u64,
    /// Requests that were sent again.
    pub retried: u64,
    /// Leases obtained.
    pub leases: u64,
    /// Claims made without a majority of the replicas: see [`Partition::Availability`].
    pub forced: u64,
    /// Records fetched from other nodes.
    pub transferred: u64,
    /// Misplaced records handed to their owners.
    pub moved: u64,
    /// Records rejected as invalid, or for a limit.
    pub refused: u64,
    /// Values requested from the disk.
    pub disk_reads: u64,
    /// Those of them that were missing or damaged, or that the disk could not read.
    pub failed_reads: u64,
    /// Malformed messages.
    pub malformed: u64,
    /// How often a peer stopped answering.
    pub suspected: u64,
    /// Links of distant members that were closed to keep room for neighbours.
    pub displaced: u64,
}
