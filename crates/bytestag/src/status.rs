//! The state and counters of a node.

use std::net::{IpAddr, SocketAddr};

use rs2p_base::{RequestId, Time};

use crate::codec::value::ValueId;

/// A snapshot of a node's state and counters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DhtStatus {
    /// The number of nodes in the routing table.
    pub contacts: usize,
    /// The time since which no node has responded, although there are seeds or former contacts.
    pub isolated_since: Option<Time>,
    /// This node's address as its contacts report it, if they have. A public address is preferred.
    pub seen_from: Option<IpAddr>,
    /// The address of another node with this node's id: see
    /// [`DhtEvent::SameId`](crate::DhtEvent::SameId).
    pub same_id: Option<SocketAddr>,
    /// The number of values published by this node, including parts of shared files.
    pub own_values: usize,
    /// The number of other nodes' values stored here.
    pub foreign_values: usize,
    /// The total size of other nodes' values in bytes.
    pub foreign_bytes: u64,
    /// The limit on `foreign_bytes`.
    pub capacity: u64,
    /// The number of values being sent.
    pub uploads: usize,
    /// The number of values being received.
    pub downloads: usize,
    /// The number of requests that await a response.
    pub questions: usize,
    /// The number of operations in progress, including background ones.
    pub operations: usize,
    /// The number of own values scheduled for publication.
    pub to_publish: usize,
    /// The number of own values that no other node is known to have.
    pub unpublished: usize,
    /// The number of signed records stored here. One that is also listed here counts twice.
    pub signed_records: usize,
    /// The datagram counters.
    pub counts: Counts,
}

/// The copies that other nodes have confirmed of some own values.
///
/// The node checks them every [hour](crate::DhtConfig::replicate). In between, it stops counting a
/// holder that leaves or fails to respond.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Availability {
    /// The copies of the value that has fewest; 0 if there are no values.
    pub copies: usize,
    /// When the first value expires if this node stops now; `None` if `copies` is 0.
    pub until: Option<Time>,
}

/// A value that a node is receiving.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Download {
    /// The id of the value.
    pub id: ValueId,
    /// The address of the sender.
    pub from: SocketAddr,
    /// The operation that requested the value, or `None` if the sender stores it on this node.
    pub request: Option<RequestId>,
    /// The bytes of this transfer that have arrived.
    pub received: u64,
    /// The bytes of this transfer in all, if the sender has announced them. A transfer from an
    /// offset has fewer than the value.
    pub size: Option<u64>,
}

/// Counters of datagrams since the node started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Counts {
    /// Datagrams sent.
    pub sent: u64,
    /// Datagrams received within the rate limit, including unreadable and unexpected ones.
    pub received: u64,
    /// Datagrams dropped because their source exceeded the rate limit.
    pub over_rate: u64,
    /// Datagrams dropped because they are not valid in this protocol.
    pub unreadable: u64,
    /// Datagrams dropped because they match no request or transfer, such as late responses.
    pub unexpected: u64,
    /// Requests whose receiver counts as gone: it has sent nothing recently, or another node has answered.
    pub silent: u64,
}
