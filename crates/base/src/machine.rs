//! Machines whose links carry rs2p messages.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::BytesMut;
use rs2p_machine::{Arrival, Disconnect, Payload};
use rs2p_wire::{
    Compression, EncodeError, FrameError, Limits, Message, MessageError, MessageId, RawFrame,
};
use thiserror::Error;

use crate::endpoint::Endpoint;
use crate::handshake::HandshakeError;
use crate::out_frame::OutFrame;
use crate::version::VersionMismatch;

/// What a driver reports to a machine.
pub type Input = rs2p_machine::Input<OutFrame>;

/// What a machine tells its driver to do.
pub type Output<E> = rs2p_machine::Output<E, OutFrame>;

/// Why a dial failed.
pub type DialError = rs2p_machine::DialError<Endpoint>;

impl Payload for OutFrame {
    type Address = Endpoint;
    type Received = Message;
    type Error = MessageError;
    type CloseReason = CloseReason;
    type Id = MessageId;

    fn size(&self) -> usize {
        self.weight()
    }

    fn digest(&self) -> u64 {
        let id = self.message().id();
        id.as_bytes().first_chunk().map_or(0, |word| u64::from_le_bytes(*word))
    }

    fn id(&self) -> Option<MessageId> {
        Some(self.message().id())
    }

    fn arrive(self, encoded: bool) -> Result<Arrival<Self>, CloseReason> {
        if !encoded {
            return Ok(Ok(self.message().clone()));
        }
        let limits = Limits::default();
        let mut buffer = BytesMut::from(&self.bytes()[..]);
        let raw = RawFrame::split_from(&mut buffer, &limits)?;
        let raw = raw.ok_or(FrameError::Incomplete { bytes: buffer.len() })?;
        let frame = raw.verify(Compression::AVAILABLE, &limits)?;
        Ok(Message::parse(frame).and_then(|message| message.into_validated(&limits)))
    }

    fn socket_address(address: &Endpoint) -> Option<SocketAddr> {
        match address {
            Endpoint::Socket(address) => Some(*address),
            Endpoint::Name(..) => None,
        }
    }
}

impl From<Disconnect> for CloseReason {
    fn from(disconnect: Disconnect) -> Self {
        match disconnect {
            Disconnect::PeerClosed => Self::PeerClosed,
            Disconnect::Io(text) => Self::Io(text),
            Disconnect::SlowReader { queued, limit } => Self::SlowReader { queued, limit },
            _ => Self::Requested,
        }
    }
}

/// Why a link ended.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum CloseReason {
    /// This node's user, or a layer, wanted it so.
    #[error("closed by this node")]
    Requested,
    /// This node is shutting down.
    #[error("this node is shutting down")]
    Shutdown,
    /// The peer closed its end between two frames.
    #[error("closed by the peer")]
    PeerClosed,
    /// The peer closed its end within a frame.
    #[error("closed by the peer within a frame, {bytes} bytes into it")]
    PeerClosedInFrame {
        /// Bytes of the unfinished frame that came.
        bytes: usize,
    },
    /// The transport failed.
    #[error("connection lost: {0}")]
    Io(Arc<str>),
    /// The peer sent what is no frame.
    #[error("invalid frame: {0}")]
    Frame(#[from] FrameError),
    /// The first bytes of the peer are no frame.
    #[error("the peer uses another transport: it speaks {transport}")]
    OtherTransport {
        /// What it speaks, as far as the first bytes tell.
        transport: &'static str,
    },
    /// The peer began a frame and did not go on.
    #[error("timed out reading a frame after {seconds} s")]
    Stalled {
        /// How long nothing came.
        seconds: u64,
    },
    /// The peer reads slower than it is sent to, and the send queue is full.
    #[error("the peer reads too slowly: its send queue is full ({queued} of {limit} bytes)")]
    SlowReader {
        /// Bytes in the queue.
        queued: usize,
        /// The limit, in bytes.
        limit: usize,
    },
    /// No handshake came in time.
    #[error("no handshake within {seconds} s")]
    NoHandshake {
        /// How long it was waited for.
        seconds: u64,
    },
    /// The peer's handshake makes no sense.
    #[error("invalid handshake: {0}")]
    Handshake(#[from] HandshakeError),
    /// The peer belongs to another network.
    #[error(
        "the peer belongs to another network ({theirs}, not {ours}): subnet or transport differ"
    )]
    OtherNetwork {
        /// This node's protocol id.
        ours: Arc<str>,
        /// The peer's protocol id.
        theirs: Arc<str>,
    },
    /// The peer runs a protocol of this node in a version that this node does not speak.
    #[error("{0}")]
    OtherVersion(Box<VersionMismatch>),
    /// The peer is this node itself, dialled by way of one of its own addresses.
    #[error("connected to self")]
    Itself,
    /// Two nodes run with the same id, and this link would have been for the second one.
    #[error("two nodes run with the same id{}: was a node's file copied?", at(other.as_ref()))]
    DuplicateId {
        /// Where the other one is found, as far as is known.
        other: Option<Endpoint>,
    },
    /// The link was meant for another node than the one that has the address now.
    #[error("the address now belongs to another node")]
    OtherNode,
    /// The peer uses the id of another node. The transport has proof of that.
    #[error("the peer claims to be another node than it is")]
    Impersonation,
    /// The peer passed on a broadcast without the signature of its author, which this node requires.
    #[error(
        "the peer sent a broadcast that its author has not signed: the nodes of a network either all \
         require signatures or none does"
    )]
    Unsigned,
    /// The peer came with another id than before.
    #[error("the peer changed its id")]
    IdentityChanged,
    /// The peer sent more before its handshake than is accepted.
    #[error(
        "the peer sent more than 8 frames or 64 KiB, a frame over 16 KiB or a compressed frame before \
         its handshake"
    )]
    TooEarly,
    /// The peer sent no handshake while others were waiting for a link.
    #[error("closed to make room for another peer, as this one had sent no handshake")]
    Displaced,
    /// A few bytes of the peer decompress to many.
    #[error("the peer's frames decompress to more than 64 times the bytes received")]
    Decompression,
    /// This node's own limits are too tight for a handshake.
    #[error("this node's limits are too low for a handshake: {0}")]
    Limits(EncodeError),
    /// Nothing came for as long as the configuration allows.
    #[error("idle timeout after {seconds} s")]
    Idle {
        /// How long nothing came.
        seconds: u64,
    },
    /// There are peers enough.
    #[error("too many peers (a peer list was sent)")]
    Full,
    /// This node does not accept the other one: it is banned, not allowed, or has sent what it should not.
    #[error("refused by this node")]
    Refused,
    /// The administrator of the network has put this node on a [`RevocationList`](crate::RevocationList).
    #[error("the administrator of the network has excluded this node")]
    Revoked,
    /// The administrator of the network has put the peer on a [`RevocationList`](crate::RevocationList).
    #[error("the administrator of the network has excluded the peer")]
    PeerRevoked,
    /// There are links enough, and another node has taken this one's place.
    #[error("replaced by another peer")]
    Replaced,
    /// There is another link to the same node.
    #[error("duplicate connection")]
    DuplicateLink,
}

fn at(address: Option<&Endpoint>) -> String {
    address.map(|address| format!(", the other one at {address}")).unwrap_or_default()
}
