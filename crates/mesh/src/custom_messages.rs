//! Low-level sending for protocols that talk to legacy peers: incremental encoding, and filters for
//! the receivers.

use rs2p_base::{Fanout, Link, LinkId, NodeId, QueueFull, Time};
use rs2p_wire::{IdEncoding, MainFlag, Message, MessageWriter, SubFlag, Value};

use crate::error::SendError;
use crate::event::{Receipt, Received};
use crate::exchange::is_js;
use crate::machine::Mesh;
use crate::messages::payload;

/// Which implementation a peer runs, as its handshake shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerKind {
    /// rs2p.
    Rs2p,
    /// py2p, or another that writes ids as binary.
    Py2p,
    /// js2p, or another that writes ids as text.
    Js2p,
}

impl PeerKind {
    /// How a legacy node writes ids.
    pub(crate) fn legacy_encoding(self) -> Option<IdEncoding> {
        match self {
            Self::Rs2p => None,
            Self::Py2p => Some(IdEncoding::Bin),
            Self::Js2p => Some(IdEncoding::Str),
        }
    }

    pub(crate) fn of(link: &Link) -> Self {
        match link.encoding() {
            _ if link.is_rs2p() => Self::Rs2p,
            IdEncoding::Str if is_js(link) => Self::Js2p,
            _ => Self::Py2p,
        }
    }
}

impl Mesh {
    /// Broadcasts a message with a custom sub-flag. Receivers report it as
    /// [`Custom`](crate::MeshEvent::Custom). Applications use sub-flags outside
    /// [`RESERVED`](rs2p_wire::RESERVED).
    ///
    /// # Errors
    /// As [`broadcast`](Self::broadcast).
    pub fn broadcast_as(
        &mut self,
        now: Time,
        sub_flag: SubFlag,
        packets: impl IntoIterator<Item = Value>,
    ) -> Result<Receipt, SendError> {
        self.broadcast_payload(now, MainFlag::Broadcast, &payload(sub_flag, packets))
    }

    /// Begins a broadcast whose payload has `elements` elements and about `bytes` bytes. The first
    /// element is the sub-flag. `time` is in seconds since the Unix epoch, usually from
    /// [`network_time`](Self::network_time).
    #[must_use]
    pub fn begin_broadcast(&self, time: u64, elements: usize, bytes: usize) -> MessageWriter {
        let (kind, encoding) = (MainFlag::Broadcast, self.broadcast_encoding);
        MessageWriter::with_room(bytes, kind, encoding, self.local().id_text(), time, elements)
    }

    /// The current encoding of this node's id in broadcasts: text if all peers run js2p, else
    /// binary.
    #[must_use]
    pub fn broadcast_encoding(&self) -> IdEncoding {
        self.broadcast_encoding
    }

    /// Sends a broadcast from [`begin_broadcast`](Self::begin_broadcast) to the peers for which
    /// `may` returns `true`. The caller should call [`check_room`](Self::check_room) first. Without
    /// peers, nothing is sent. Returns the final message, with its signature.
    ///
    /// # Errors
    /// The message exceeds a limit, or some nodes could not decode it. Nothing was sent.
    pub fn finish_broadcast(
        &mut self,
        now: Time,
        writer: MessageWriter,
        may: impl Fn(NodeId, PeerKind) -> bool,
    ) -> Result<Message, SendError> {
        let limits = self.local().config().limits;
        let message = writer.finish(&limits)?;
        message.validate(&limits).map_err(SendError::Unreadable)?;
        self.check_broadcast_size(&message)?;
        let message = self.distinct(now, message)?;
        self.flood_where(now, message.clone(), None, may);
        self.counts.sent += 1;
        self.drain(now);
        Ok(message)
    }

    /// Relays a broadcast whose sub-flag the configuration [leaves to the layer
    /// above](crate::MeshConfig::relayed_above), to the peers for which `may` returns `true`. It
    /// skips the peer that delivered the message, and a legacy peer that is its author. It ignores
    /// messages that are not broadcasts.
    pub fn relay_where(
        &mut self,
        now: Time,
        received: &Received,
        may: impl Fn(NodeId, PeerKind) -> bool,
    ) {
        // An author does not relay itself: see `on_own_broadcast`.
        let is_in_own_name = received.sender() == self.local().id_text().as_bytes();
        if received.kind() == MainFlag::Broadcast && !is_in_own_name {
            self.counts.relayed += 1;
            let from = Some(received.neighbour());
            self.flood_where(now, received.message().clone(), from, may);
            self.drain(now);
        }
    }

    /// Begins a message to one peer, in that peer's id encoding: see
    /// [`begin_broadcast`](Self::begin_broadcast). Returns `None` if the link does not exist.
    #[must_use]
    pub fn begin_whisper(
        &self,
        now: Time,
        link: LinkId,
        elements: usize,
        bytes: usize,
    ) -> Option<MessageWriter> {
        let encoding = self.links.get(link).map(Link::encoding)?;
        Some(self.whisper_writer(now, encoding, elements, bytes))
    }

    /// Like [`begin_whisper`](Self::begin_whisper), but with another author and time. Use it to
    /// resend a message that a peer has missed.
    #[must_use]
    pub fn begin_repeat(
        &self,
        (author, encoding): (&str, IdEncoding),
        time: u64,
        elements: usize,
        bytes: usize,
    ) -> MessageWriter {
        MessageWriter::with_room(bytes, MainFlag::Whisper, encoding, author, time, elements)
    }

    /// Sends a message from [`begin_whisper`](Self::begin_whisper), even if the send queue is full:
    /// see [`room_on`](Self::room_on).
    ///
    /// # Errors
    /// The message exceeds a limit, or the receiver is a legacy peer that could not decode it.
    pub fn finish_whisper(
        &mut self,
        now: Time,
        link: LinkId,
        writer: MessageWriter,
    ) -> Result<(), SendError> {
        let limits = self.local().config().limits;
        let message = match self.links.get(link).is_some_and(Link::omits_digests) {
            true => writer.finish_without_digest(&limits)?,
            false => writer.finish(&limits)?,
        };
        if self.links.get(link).is_some_and(|link| !link.is_rs2p()) {
            message.validate(&limits).map_err(SendError::Unreadable)?;
        }
        self.links.send_last(now, link, Fanout::new(message), &mut self.output);
        self.drain(now);
        Ok(())
    }

    /// Sets a payload, beginning with its sub-flag, that this node whispers to each new peer
    /// between the handshake and the peers list. Some legacy peers need it before they read the
    /// list. An empty payload disables the greeting.
    pub fn set_greeting(&mut self, payload: Vec<Value>) {
        self.greeting = payload;
    }

    /// Sends the greeting to all current peers. Call it after the greeting has changed.
    pub fn greet_all(&mut self, now: Time) {
        let links: Vec<LinkId> = self.peers.values().map(|peer| peer.link).collect();
        for link in links {
            self.greet(now, link);
        }
        self.drain(now);
    }

    pub(crate) fn greet(&mut self, now: Time, link: LinkId) {
        let Some(encoding) = self.links.get(link).map(Link::encoding) else { return };
        if self.greeting.is_empty() {
            return;
        }
        match self.encode(now, MainFlag::Whisper, encoding, &self.greeting) {
            Ok(message) => self.links.send(now, link, &mut Fanout::new(message)),
            Err(error) => self.problems.note(now, error),
        }
    }

    /// Checks whether the send queue of a link has room.
    ///
    /// # Errors
    /// The queue is full. The driver reports [`Input::Flushed`](rs2p_base::Input::Flushed) when it
    /// has written part of it.
    pub fn room_on(&self, link: LinkId) -> Result<(), QueueFull> {
        self.links.get(link).map_or(Ok(()), Link::check_room)
    }

    fn flood_where(
        &mut self,
        now: Time,
        message: Message,
        from: Option<NodeId>,
        may: impl Fn(NodeId, PeerKind) -> bool,
    ) {
        let mut fanout = Fanout::new(message);
        for (id, peer) in self.peers.iter() {
            let kind = self.links.get(peer.link).map(PeerKind::of);
            let may = kind.is_some_and(|kind| may(*id, kind));
            let may = may && Some(*id) != from;
            if may && !self.is_legacy_author(*id, peer, fanout.message()) {
                self.links.send_by(now, peer.link, &mut fanout, &mut self.output);
            }
        }
    }
}
