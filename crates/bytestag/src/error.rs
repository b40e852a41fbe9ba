//! The errors of operations.

use std::io;
use std::net::SocketAddr;

use rs2p_base::Endpoint;
use rs2p_kad::Key;
use thiserror::Error;

use crate::codec::packet::{Contact, Decline};
use crate::codec::value::ValueId;
use crate::config::MAX_VALUE;

/// An error from a ping or a join.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ReachError {
    /// No address responded to either of two attempts.
    #[error("no node answers at {}: is one running there, and do datagrams get through?", list(.0))]
    Silent(Vec<SocketAddr>),
    /// None of the names can be resolved.
    #[error("{} cannot be resolved: is the name right, and this machine online?", names(.0))]
    Unresolved(Vec<Endpoint>),
    /// No address was given.
    #[error("no address to join by: name a node that is in the network")]
    NoAddress,
    /// The node has no socket for this IP version, or none that reaches other machines.
    #[error("{} cannot be reached from where this node listens: listen on [::]:0, for IPv4 and IPv6", list(.0))]
    IpVersion(Vec<SocketAddr>),
    /// Too many operations are in progress. Retry after some have finished.
    #[error("{0} operations are under way, as many as are allowed: wait for some to end")]
    Busy(usize),
}

/// An error from an operation with one chosen node.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum AskError {
    /// The node does not respond, or the request cannot be sent.
    #[error(transparent)]
    Reach(#[from] ReachError),
    /// A node with another id responds at the address.
    #[error("the node at {} has the id {}, not the expected one: ping the address for its current contact", .0.address, .0.id)]
    OtherNode(Contact),
    /// The response has neither a valid list of nodes, nor one of values.
    #[error("the node at {0} sent an invalid response: ask another node")]
    Invalid(SocketAddr),
    /// The node does not have the value, or cannot read it.
    #[error("the node does not have {0}: locate its holders")]
    Absent(ValueId),
    /// The offset lies beyond the end of the value.
    #[error("offset {offset} is past the end of the value, which has {size} bytes")]
    PastEnd {
        /// The requested offset.
        offset: u64,
        /// The size of the value, as the node reports it.
        size: u64,
    },
    /// The node sent bytes with another SHA-1 hash, or of another length than it had reported.
    #[error("the node sent wrong bytes for {0}: ask another holder")]
    WrongBytes(ValueId),
    /// The node responded at first, but the transfer timed out, or the value did not arrive.
    #[error("the transfer with the node at {0} did not complete: try again")]
    Lost(SocketAddr),
    /// The node rejected the value. Without a reason, that is [`Unpublished::Refused`].
    #[error("the node refused the value: {}", refusal(*.0))]
    Refused(Unpublished),
    /// The value is too large. Nothing was sent.
    #[error("a value of {0} bytes, where {MAX_VALUE} are the most: share it as a file")]
    TooLong(usize),
}

/// An error fetching a value.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum GetError {
    /// The node has no responsive contacts. Join a network first.
    #[error("no node is known: join a network first")]
    Alone,
    /// None of the nodes closest to the key has the value.
    #[error("no value under {key}: the nearest nodes have none ({asked} answered)")]
    Absent {
        /// The requested key.
        key: Key,
        /// The number of nodes that responded.
        asked: usize,
    },
    /// The value was part of a shared file that has changed, and no other node has it.
    #[error("{id} was part of a file that has changed at the node that shares it")]
    Changed {
        /// The id of the value.
        id: ValueId,
    },
    /// Some nodes list the value, but none sent a complete and correct copy.
    #[error(
        "{id} is said to be at {sources} nodes, but {wrong} of them sent something else and the others nothing"
    )]
    Unavailable {
        /// The id of the value.
        id: ValueId,
        /// The number of nodes that listed the value.
        sources: usize,
        /// The number of nodes that were given up after they transferred data with the wrong SHA-1 hash.
        wrong: usize,
    },
    /// Too many operations are in progress. Retry after some have finished.
    #[error("{0} operations are under way, as many as are allowed: wait for some to end")]
    Busy(usize),
    /// The value is part of a shared file that is missing or unreadable, and no other node has it.
    #[error("it is unavailable, because the node that shares it cannot read the file")]
    #[non_exhaustive]
    Unreadable {
        /// The id of the value.
        id: ValueId,
    },
}

/// An error setting or reading a signed record.
///
/// After `Alone`, `TooFewNodes` and `Refused`, the node keeps a record that was set, and retries in
/// the background. After the others, nothing has changed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum SignedError {
    /// The value exceeds 1,000 bytes.
    #[error(
        "a record of {0} bytes, where 1000 are the most: put the value, and store its key in the record"
    )]
    TooLong(usize),
    /// The lifetime is shorter than a minute, or longer than a day.
    #[error(
        "the lifetime of a record must be between a minute and a day; its node renews it while it runs"
    )]
    Lifetime,
    /// The state machine has no [identity](crate::Dht::set_identity).
    #[error("this node has no identity to sign with: call `Dht::set_identity` first")]
    NoIdentity,
    /// The storage backend failed.
    #[error("the record cannot be kept here: {0}")]
    Contents(String),
    /// No other node responds.
    #[error("no other node answers: join a network first")]
    Alone,
    /// Too few of the closest nodes store records. A record that was not found may still exist.
    #[error(
        "only {capable} of the {closest} nodes closest to the key answer for signed records: add or upgrade rs2p nodes"
    )]
    #[non_exhaustive]
    TooFewNodes {
        /// The number of nodes that store records and have responded.
        capable: usize,
        /// The number of nodes that the lookup has found.
        closest: usize,
    },
    /// No node has accepted the record.
    #[error("no node took the record: {0}")]
    Refused(Unpublished),
    /// A concurrent write of the same author has replaced the record.
    #[error("a newer record of the same author has replaced this one")]
    Superseded,
    /// Too many operations are in progress. Retry after some have finished.
    #[error("{0} operations are under way, as many as are allowed: wait for some to end")]
    Busy(usize),
}

/// An error publishing a value.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum PutError {
    /// The value is too large. Nothing has changed; share it as a file instead.
    #[error("a value of {0} bytes, where {MAX_VALUE} are the most: share it as a file")]
    TooLong(usize),
    /// The value to republish is not on this node, or cannot be read.
    #[error("this node does not have {0}, or cannot read it: put the value instead")]
    Absent(ValueId),
    /// The storage backend failed. Nothing has changed.
    #[error("the value cannot be kept here: {0}")]
    Contents(String),
    /// No other node accepted the value. This node keeps it and retries in the background.
    /// [`Dht::why_unpublished`](crate::Dht::why_unpublished) returns the reason.
    #[error(
        "no node took the value: {refused} refused, {silent} were silent. It is kept here and tried again"
    )]
    Nowhere {
        /// The number of nodes that rejected the value.
        refused: usize,
        /// The number of nodes that timed out or lost the value in transfer.
        silent: usize,
    },
    /// Too many operations are in progress. Retry after some have finished.
    #[error("{0} operations are under way, as many as are allowed: wait for some to end")]
    Busy(usize),
}

/// The reason why no other node has accepted a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Unpublished {
    /// The node has no contacts.
    #[error("no other node is known")]
    Alone,
    /// The closest nodes timed out, or lost the value in transfer.
    #[error("the closest nodes do not answer")]
    Silent,
    /// The closest nodes have reached their capacity, or their limit of values under the key.
    #[error("the closest nodes have no room for it")]
    Full,
    /// The closest nodes receive too many values, or are fetching this one.
    #[error("the closest nodes are busy")]
    Busy,
    /// The closest nodes cannot write to their stores.
    #[error("the closest nodes cannot write to their disks")]
    Disk,
    /// By the clocks of the closest nodes, the value is from the future or has expired.
    #[error("the closest nodes reject its timestamp: check this machine's clock")]
    Clock,
    /// The key is neither the hash of the value, nor that of a file that it describes.
    #[error("the closest nodes reject it under this key")]
    Invalid,
    /// The closest nodes gave no reason, as legacy peers never do.
    #[error(
        "the closest nodes refuse it without a reason: they may be full, or this machine's clock may be wrong"
    )]
    Refused,
    /// This node cannot read the value: see [`DhtEvent::Failing`](crate::DhtEvent::Failing).
    #[error("this node cannot read it")]
    Unreadable,
}

impl From<Decline> for Unpublished {
    fn from(reason: Decline) -> Self {
        match reason {
            Decline::Full => Self::Full,
            Decline::Busy => Self::Busy,
            Decline::Disk => Self::Disk,
            Decline::Time => Self::Clock,
            Decline::Invalid => Self::Invalid,
        }
    }
}

/// An error reading or writing the bytes of a value.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ContentsError {
    /// An I/O operation failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The store failed.
    #[error("{0}")]
    Store(String),
    /// A shared file cannot be read.
    #[error("{0}")]
    Library(String),
    /// The key has reached its limit of values, in total or for one publisher.
    #[error("no more values are kept under this key")]
    Full,
}

/// The reason for which one node has refused a value.
const fn refusal(reason: Unpublished) -> &'static str {
    match reason {
        Unpublished::Full => "it has no room, so choose another node",
        Unpublished::Busy => "it is busy, so try again later",
        Unpublished::Disk => "it cannot write to its disk, so choose another node",
        Unpublished::Clock => "the timestamp has expired, or lies in the future",
        Unpublished::Invalid => "the key is neither its hash, nor that of a file that it describes",
        _ => "it may be full, or reject the key or the timestamp",
    }
}

fn names(names: &[Endpoint]) -> String {
    names.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

fn list(addresses: &[SocketAddr]) -> String {
    addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
