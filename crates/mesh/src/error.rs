//! What can go wrong for a caller.

#[cfg(feature = "plain")]
use rs2p_base::EndpointError;
#[cfg(feature = "plain")]
use rs2p_base::VersionMismatch;
#[cfg(feature = "plain")]
use rs2p_base::net::Stopped;
use rs2p_base::{CloseReason, DialError, Endpoint, NodeId, QueueFull};
use rs2p_wire::{EncodeError, MessageError};
use thiserror::Error;

/// Why a message was not sent. Nothing was sent to anyone.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum SendError {
    /// There is nobody to send to: connect first.
    #[error("there are no peers: connect to one first")]
    NoPeers,
    /// The message is over a limit.
    #[error(transparent)]
    Message(#[from] EncodeError),
    /// The message is larger than other nodes accept from each other: split it, send it to single nodes,
    /// or raise [`max_broadcast`](crate::MeshConfig::max_broadcast) on every node.
    #[error(
        "the broadcast takes {length} bytes, the limit is {limit}: split it, or send it to single nodes"
    )]
    BroadcastTooLarge {
        /// Size of the message, in bytes.
        length: usize,
        /// The limit, in bytes.
        limit: usize,
    },
    /// Some nodes cannot decode the message: give each map distinct keys that are no arrays or
    /// maps themselves, and each timestamp (extension -1) a date up to the year 9999.
    #[error("the message cannot be decoded by all peers: {0}")]
    Unreadable(MessageError),
    /// A peer has enough to read. Wait, or try later; a peer that stays behind loses its link.
    #[error(transparent)]
    QueueFull(#[from] QueueFull),
    /// As many replies as are allowed wait for an address already.
    #[error("{limit} messages wait for their receiver's address already: wait for some to end")]
    TooManyDeferred {
        /// How many are allowed.
        limit: usize,
    },
    /// The sender of the message to reply to is not a node.
    #[error("the sender of that message is no node id, so it cannot be answered")]
    NoSender,
}

/// Another node runs with this node's id, and the other nodes refuse this one: the file of a node was
/// copied, or its machine cloned. Stop one of the two, or start this one with a new, empty file, which
/// gives it an id of its own. When the other one has stopped, this one continues by itself.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error(
    "another node{} runs with this node's id, so its peers refuse this one: stop one of them, or give \
     this one a new id (an empty store)",
    .other.as_ref().map(|other| format!(" (at {other})")).unwrap_or_default()
)]
#[non_exhaustive]
pub struct DuplicateId {
    /// Where the other node is found, as far as is known.
    pub other: Option<Endpoint>,
}

/// Why a connection came to nothing.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum ConnectError {
    /// Nobody answers at the address.
    #[error(transparent)]
    Dial(#[from] DialError),
    /// Somebody answers, but is no peer for this node.
    #[error("not connected: {reason}{}", advice(.0), reason = .0)]
    Closed(CloseReason),
}

/// Nodes with a network key, and those with another transport, close the link without an answer.
fn advice(reason: &CloseReason) -> &'static str {
    match reason {
        CloseReason::PeerClosed => {
            " before its handshake (does its network have a key, or another transport?)"
        }
        _ => "",
    }
}

/// Why a message to a node without a link was not delivered.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum DeliverError {
    /// No neighbour knew the node's address, or nobody answered there in time.
    #[error("could not reach {to} within {seconds} s: its address is unknown, or it is offline")]
    NotFound {
        /// Which node.
        to: NodeId,
        /// How long it was searched for.
        seconds: u64,
    },
    /// The message could not be sent once the node was reached.
    #[error(transparent)]
    Send(#[from] SendError),
}

/// Why an operation on a [`MeshSocket`](crate::MeshSocket) failed.
#[cfg(feature = "plain")]
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum MeshError {
    /// The address is none.
    #[error(transparent)]
    Address(#[from] EndpointError),
    /// The value cannot be sent.
    #[cfg(feature = "serde")]
    #[error(transparent)]
    Convert(#[from] crate::typed::ConvertError),
    /// The message was not sent.
    #[error(transparent)]
    Send(#[from] SendError),
    /// There is no connection.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// The message did not reach its receiver.
    #[error(transparent)]
    Deliver(#[from] DeliverError),
    /// The node has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

#[cfg(feature = "plain")]
impl MeshError {
    /// Whether a connection failed because the node there belongs to another network.
    #[must_use]
    pub fn is_other_network(&self) -> bool {
        matches!(self, Self::Connect(ConnectError::Closed(CloseReason::OtherNetwork { .. })))
    }

    /// Both versions, if a connection failed because the node there speaks another one.
    #[must_use]
    pub fn version_mismatch(&self) -> Option<&VersionMismatch> {
        match self {
            Self::Connect(ConnectError::Closed(CloseReason::OtherVersion(mismatch))) => {
                Some(mismatch)
            }
            _ => None,
        }
    }

    /// The failed dial, if that is what it was.
    #[must_use]
    pub fn dial_error(&self) -> Option<&DialError> {
        match self {
            Self::Connect(ConnectError::Dial(error)) => Some(error),
            _ => None,
        }
    }
}
