//! What a mesh node tells.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rs2p_base::{
    CloseReason, Endpoint, Handshake, Link, LinkId, NodeId, RequestId, VersionMismatch,
};
use rs2p_wire::{Limits, MainFlag, Message, MessageId, SubFlag, Value};

use crate::custom_messages::PeerKind;
use crate::error::{ConnectError, DeliverError};
use crate::protocol::PROTOCOL;

/// What a [`Mesh`](crate::Mesh) tells its user, or the layer above.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum MeshEvent {
    /// A node has become a peer.
    Connected(PeerInfo),
    /// A peer is gone.
    Disconnected {
        /// Who.
        peer: NodeId,
        /// Why.
        reason: CloseReason,
    },
    /// A user's message that no handler took.
    Message(Received),
    /// A message that a handler takes, for the task that runs the handler.
    Taken {
        /// Which handler.
        handler: RequestId,
        /// The message.
        message: Received,
    },
    /// A message that neither the mesh nor a handler knows: for a layer above.
    Custom(Received),
    /// A peer has told of a node that was not known.
    PeerFound {
        /// Who.
        id: NodeId,
        /// Where.
        address: Endpoint,
    },
    /// Another node runs with this node's id: its file was copied, or its machine cloned. Each of
    /// the two keeps the peers that it had first. Told once, and again when the other one was gone
    /// for a quarter of an hour and is back.
    DuplicateId {
        /// Where the other one is found, as far as is known.
        other: Option<Endpoint>,
    },
    /// A node was refused for the version of a protocol. Reported once for each node that enters
    /// [`incompatible_nodes`](crate::Mesh::incompatible_nodes) while that list has room.
    Incompatible(Box<VersionMismatch>),
    /// This node has had no peer for five seconds, although it had some before or knows where others
    /// should be. It tries again, and [`Reconnected`](Self::Reconnected) follows.
    Isolated,
    /// This node is no longer [isolated](Self::Isolated).
    Reconnected {
        /// How long it was.
        after: Duration,
    },
    /// [`connect`](crate::Mesh::connect) has ended.
    ConnectResult {
        /// Which call.
        request: RequestId,
        /// The peer there, or why there is none.
        result: Result<NodeId, ConnectError>,
    },
    /// [`reply`](crate::Mesh::reply) or [`send_to`](crate::Mesh::send_to) has ended.
    Delivered {
        /// Which call.
        request: RequestId,
        /// The message sent, or why none was.
        result: Result<MessageId, DeliverError>,
    },
}

impl MeshEvent {
    /// What a message says that came under this sub-flag of a layer above, the sub-flag left out.
    /// Nothing when the event is another one.
    #[must_use]
    pub fn unclaimed(&self, sub_flag: SubFlag) -> Vec<Value> {
        match self {
            Self::Custom(received) if received.sub_flag() == Some(sub_flag) => received.packets(),
            _ => Vec::new(),
        }
    }
}

/// A peer, as it is now.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PeerInfo {
    /// Who.
    pub id: NodeId,
    /// Where it can be dialled; where it cannot be, the other end of its link.
    pub address: Endpoint,
    /// Whether this node opened the link.
    pub outgoing: bool,
    /// The link.
    pub link: LinkId,
    /// Which implementation it runs.
    pub kind: PeerKind,
    /// Bytes that wait to be sent to it.
    pub queued: usize,
    /// By how many seconds its clock is ahead of this node's, as it claims; `None` as long as it has
    /// written nothing.
    pub clock_ahead: Option<i64>,
    /// Points against it when it last got some: see [`Mesh::penalize`](crate::Mesh::penalize).
    pub penalty: u32,
}

impl PeerInfo {
    /// The node at the other end of a link, once its handshake is completed.
    pub(crate) fn of(link: &Link) -> Option<Self> {
        let peer = link.peer()?;
        Some(Self {
            id: peer.id,
            address: peer.address.clone().unwrap_or_else(|| link.remote().clone()),
            outgoing: link.origin().is_outgoing(),
            link: link.id(),
            kind: PeerKind::of(link),
            queued: link.queued(),
            clock_ahead: link.clock_skew(),
            penalty: 0,
        })
    }
}

/// A message that came. Cloning one copies no bytes.
#[derive(Clone)]
pub struct Received {
    pub(crate) message: Message,
    pub(crate) link: LinkId,
    pub(crate) neighbour: Arc<Handshake>,
    pub(crate) limits: Limits,
}

impl Received {
    /// Its id, the same on every node.
    #[must_use]
    pub fn id(&self) -> MessageId {
        self.message.id()
    }

    /// How it came: as a broadcast, a whisper, or under a type of the application's own.
    #[must_use]
    pub fn kind(&self) -> MainFlag {
        self.message.kind()
    }

    /// What it means. Nothing for an empty payload or one that does not begin with a number.
    #[must_use]
    pub fn sub_flag(&self) -> Option<SubFlag> {
        self.message.sub_flag()
    }

    /// The author's id as it stands in the message: base 58 text, if the author is honest. It is only proven
    /// in a network that [signs broadcasts](crate::MeshConfig::signer), as networks with a key do. Elsewhere,
    /// anyone can write any sender.
    #[must_use]
    pub fn sender(&self) -> &[u8] {
        self.message.sender()
    }

    /// The author's id, if it is one.
    #[must_use]
    pub fn sender_id(&self) -> Option<NodeId> {
        NodeId::from_text(self.sender()).ok()
    }

    /// When its author says it was written, in seconds since the Unix epoch.
    #[must_use]
    pub fn time(&self) -> u64 {
        self.message.time()
    }

    /// The peer it came from, which for a broadcast need not be its author.
    #[must_use]
    pub fn neighbour(&self) -> NodeId {
        self.neighbour.id
    }

    /// The link it came on.
    #[must_use]
    pub fn link(&self) -> LinkId {
        self.link
    }

    /// What it says, without the sub-flag, and without the name of its [protocol](crate::Protocol).
    #[must_use]
    pub fn packets(&self) -> Vec<Value> {
        let mut packets = self.payload();
        let marks = if self.sub_flag() == Some(PROTOCOL) { 2 } else { 1 };
        packets.drain(..marks.min(packets.len()));
        packets
    }

    /// The first packet, if it is text or bytes: what
    /// [`send_bytes`](crate::MeshSocket::send_bytes) has sent.
    #[must_use]
    pub fn bytes(&self) -> Option<Bytes> {
        match self.packets().into_iter().next()? {
            Value::Binary(bytes) => Some(bytes.into()),
            Value::String(text) => Some(text.into_bytes().into()),
            _ => None,
        }
    }

    /// Whether it belongs to the [protocol](crate::Protocol) of this name.
    #[must_use]
    pub fn is_of(&self, protocol: &str) -> bool {
        let name = || self.message.elements(&self.limits).ok()?.nth(1)?.text_bytes();
        self.sub_flag() == Some(PROTOCOL) && name() == Some(protocol.as_bytes())
    }

    /// The whole payload, beginning with the sub-flag.
    #[must_use]
    pub fn payload(&self) -> Vec<Value> {
        // The mesh has checked it against the same limits before it let it through.
        self.message.payload(&self.limits).unwrap_or_default()
    }

    /// The message as it stands on the wire.
    #[must_use]
    pub fn message(&self) -> &Message {
        &self.message
    }
}

impl fmt::Debug for Received {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Received")
            .field("message", &self.message)
            .field("neighbour", &self.neighbour.id)
            .field("link", &self.link)
            .finish()
    }
}

/// What became of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Receipt {
    /// The message's id.
    pub id: MessageId,
    /// How many peers it was sent to.
    pub peers: usize,
    /// How many peers it was not sent to, because they read too slowly. A broadcast can still reach them
    /// through others.
    pub skipped: usize,
}
