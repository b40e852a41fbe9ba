//! One link, from the handshake until it closes: see `docs/protocol/handshake.md`.

pub(crate) mod handshake;
pub(crate) mod key_kind;
pub(crate) mod links;
pub(crate) mod local_node;
pub(crate) mod out_frame;
pub(crate) mod version;
pub(crate) mod window;

use std::collections::VecDeque;
use std::sync::Arc;

use rs2p_wire::{Compression, IdEncoding, MainFlag, Message, SubFlag, Value};
use thiserror::Error;

use crate::endpoint::Endpoint;
use crate::link::handshake::Handshake;
use crate::link::local_node::LocalNode;
use crate::link::out_frame::{Fanout, OutFrame};
use crate::link::skew::ConfirmedSkew;
use crate::link::window::Window;
use crate::machine::CloseReason;
use crate::node_id::NodeId;
use rs2p_machine::Time;
use rs2p_machine::{LinkId, Origin};

mod greeting;
mod skew;
mod timing;

/// The state machine of a link to one peer. The layer above owns one for each link.
///
/// It exchanges handshakes, negotiates compression, answers link-level messages, and enforces its
/// timeouts. It returns all other messages to the layer above.
///
/// # Order of handshakes
///
/// py2p and js2p encode ids differently, and each fails on the other's encoding. Both send their
/// handshake immediately. An accepting node therefore waits for the peer's handshake, and answers
/// in the same encoding. A dialling node first sends an *opening* handshake, which legacy peers
/// ignore and rs2p nodes answer, and then does the same. Two rs2p nodes thus need one handshake
/// each, and no timeout.
#[derive(Debug)]
pub struct Link {
    id: LinkId,
    local: Arc<LocalNode>,
    last_heard: Time,
    peer: Option<Arc<Handshake>>,
    queued: usize,
    /// Whether the peer has been sent a handshake that it understands, whatever it is.
    greeted: bool,
    /// Whether this node's address has changed while the link waited for the peer's handshake.
    has_moved: bool,
    closing: bool,
    /// Whether the peer has announced that it is an rs2p node.
    is_rs2p: bool,
    /// How the peer writes ids, as far as is known.
    encoding: IdEncoding,
    /// The method used towards the peer.
    compression: Option<Compression>,
    /// Whether the peer was asked for a sign of life, and has not been heard since.
    is_pinged: bool,
    /// By how many seconds the peer's clock is ahead of this node's.
    clock_skew: Option<i32>,
    /// The same without late messages, if the layer above has asked for it.
    confirmed_skew: Option<ConfirmedSkew>,
    /// Whether the send queue is full.
    was_full: bool,
    /// Whether there is a window.
    has_window: bool,
    /// How many peers lists have been requested and have not arrived. A handshake is a request, too.
    lists_due: u8,
    cold: Box<ColdState>,
}

/// What most messages on a link do without: the rest lies close together, for nodes with many links
/// and simulations of many nodes.
#[derive(Debug)]
struct ColdState {
    origin: Origin,
    remote: Endpoint,
    opened: Time,
    /// What came before the handshake.
    early: Vec<Message>,
    /// When the peer was last asked for a sign of life.
    pinged: Time,
    /// Since when the send queue has been full, if it is.
    full_since: Time,
    /// Bytes that have left since then.
    left_since: usize,
    /// When the last of them left.
    left_at: Time,
    /// For a py2p peer: what it cannot be sent yet.
    window: Option<Box<Window>>,
    /// The last frame, which a legacy peer can request again.
    last_sent: Option<Box<Message>>,
    output: VecDeque<LinkOutput>,
}

/// An output of a [`Link`], for the layer that owns it.
#[derive(Clone, Debug)]
pub enum LinkOutput {
    /// Send this frame.
    Send(OutFrame),
    /// The handshake is complete: [`Link::peer`] returns it.
    Established,
    /// The peer repeated its handshake. Legacy peers do so to change their compression methods, and
    /// in chord when they begin to store data. py2p expects the same response as to its first
    /// handshake.
    Repeated,
    /// A message that arrived before the handshake and was buffered.
    Message(Message),
    /// Close the link.
    Close(CloseReason),
}

/// A link's send queue is full: wait until the peer has read some of it. Nothing was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("send queue of {link} is full ({queued} of {limit} bytes)")]
pub struct QueueFull {
    /// The link.
    pub link: LinkId,
    /// Bytes in the queue.
    pub queued: usize,
    /// The limit, in bytes.
    pub limit: usize,
}

impl Link {
    /// Maximum number and size of frames that are buffered before the handshake. Legacy peers send
    /// at most one short frame.
    const MAX_EARLY: usize = 8;
    const MAX_EARLY_BYTES: usize = 64 << 10;
    /// Bytes that may be held back from a py2p peer, where a driver does not see them: as many as
    /// a driver's queue takes by default.
    const MAX_HELD: usize = 16 << 20;
    /// Largest frame, in bytes, that is kept in order to be repeated.
    const MAX_REPEATED: usize = 64 << 10;

    /// Creates a link that has just opened. If the peer's id `encoding` is already known, the link
    /// sends its handshake immediately.
    #[must_use]
    pub fn open(
        now: Time,
        id: LinkId,
        origin: Origin,
        remote: Endpoint,
        local: Arc<LocalNode>,
        encoding: Option<IdEncoding>,
    ) -> Self {
        Self::open_for(now, id, (origin, remote), local, encoding, None)
    }

    /// As [`open`](Self::open), for one node alone.
    pub(crate) fn open_for(
        now: Time,
        id: LinkId,
        (origin, remote): (Origin, Endpoint),
        local: Arc<LocalNode>,
        encoding: Option<IdEncoding>,
        wanted: Option<NodeId>,
    ) -> Self {
        let known_encoding = encoding.or(local.known_encoding());
        let mut link = Self {
            id,
            encoding: local.default_encoding(),
            local,
            last_heard: now,
            peer: None,
            queued: 0,
            greeted: false,
            has_moved: false,
            closing: false,
            is_rs2p: false,
            compression: None,
            is_pinged: false,
            clock_skew: None,
            confirmed_skew: None,
            was_full: false,
            has_window: false,
            lists_due: 0,
            cold: Box::new(ColdState {
                origin,
                remote,
                opened: now,
                early: Vec::new(),
                pinged: now,
                full_since: now,
                left_since: 0,
                left_at: now,
                window: None,
                last_sent: None,
                output: VecDeque::new(),
            }),
        };
        match (known_encoding, origin) {
            (Some(encoding), _) => link.greet(now, encoding),
            (None, Origin::Dialled(_)) => {
                let opening = link.local.handshake(link.local.default_encoding(), true);
                link.send_handshake(now, &opening, wanted);
            }
            (None, Origin::Accepted) => {}
        }
        link
    }

    /// The id of the link.
    #[must_use]
    pub fn id(&self) -> LinkId {
        self.id
    }

    /// Which side opened the link.
    #[must_use]
    pub fn origin(&self) -> Origin {
        self.cold.origin
    }

    /// The remote address. For an accepted link, it usually cannot be dialled.
    #[must_use]
    pub fn remote(&self) -> &Endpoint {
        &self.cold.remote
    }

    /// When it was opened.
    #[must_use]
    pub fn opened(&self) -> Time {
        self.cold.opened
    }

    /// When data last arrived.
    #[must_use]
    pub fn last_heard(&self) -> Time {
        self.last_heard
    }

    /// The peer's latest handshake; `None` until the first one has arrived.
    #[must_use]
    pub fn peer(&self) -> Option<&Arc<Handshake>> {
        self.peer.as_ref()
    }

    pub(crate) fn into_peer(self) -> Option<Arc<Handshake>> {
        self.peer
    }

    /// The compression method used towards the peer.
    #[must_use]
    pub fn compression(&self) -> Option<Compression> {
        self.compression
    }

    /// The peer's id encoding.
    #[must_use]
    pub fn encoding(&self) -> IdEncoding {
        self.encoding
    }

    /// Whether the peer runs rs2p. Only then can several frames share one write.
    #[must_use]
    pub fn is_rs2p(&self) -> bool {
        self.is_rs2p
    }

    /// Bytes that wait to be sent, counted before compression.
    #[must_use]
    pub fn queued(&self) -> usize {
        self.queued
    }

    /// Whether the link is closing. It then sends and delivers no further messages.
    #[must_use]
    pub fn is_closing(&self) -> bool {
        self.closing
    }

    /// Checks whether the send queue has room for a message of this node.
    ///
    /// # Errors
    /// The send queue is full.
    pub fn check_room(&self) -> Result<(), QueueFull> {
        if !self.is_full() {
            return Ok(());
        }
        let limit = self.local.config().soft_send_limit;
        Err(QueueFull { link: self.id, queued: self.queued, limit })
    }

    /// Since when the send queue has been full; `None` if it has room. The time restarts whenever
    /// the peer has read a full queue's worth of bytes, because such a peer is slow but not
    /// stalled.
    #[must_use]
    pub fn full_since(&self) -> Option<Time> {
        self.was_full.then_some(self.cold.full_since)
    }

    /// Since when the full send queue has made no progress; `None` if it has room. To keep a
    /// stalled peer from delaying others, close its link if this lasts while other peers read.
    #[must_use]
    pub fn stalled_since(&self) -> Option<Time> {
        self.was_full.then_some(self.cold.left_at)
    }

    /// Returns the frame of `fanout`'s message for this link, and counts it as queued. Returns
    /// `None` if the send window of a py2p peer is full: the link then emits the frame later, as
    /// [`LinkOutput::Send`].
    pub fn frame(&mut self, now: Time, fanout: &mut Fanout) -> Option<OutFrame> {
        fanout.add_digest();
        if self.repeats() {
            self.keep_to_repeat(fanout.message());
        }
        let frame = if self.is_js2p() {
            fanout.frame_for_js2p(self.compression)
        } else {
            fanout.frame(self.compression)
        };
        self.queue(now, frame.weight());
        if !self.has_window {
            return Some(frame);
        }
        let Some(window) = &mut self.cold.window else { return Some(frame) };
        let frame = window.admit(now, frame);
        if frame.is_none() && self.queued > Self::MAX_HELD {
            let (queued, limit) = (self.queued, Self::MAX_HELD);
            self.end(CloseReason::SlowReader { queued, limit });
            return None;
        }
        self.ask_what_is_read(now);
        frame
    }

    /// As [`frame`](Self::frame), for the last receiver of a message.
    #[inline]
    pub(crate) fn last_frame(&mut self, now: Time, mut fanout: Fanout) -> Option<OutFrame> {
        if !self.is_rs2p() || self.repeats() || self.has_window {
            return self.frame(now, &mut fanout);
        }
        if !fanout.message().frame().has_digest() && !self.omits_digests() {
            fanout.add_digest();
        }
        let frame = fanout.into_frame(self.compression);
        self.queue(now, frame.weight());
        Some(frame)
    }

    /// When the peer was pinged, if it has sent nothing since.
    #[doc(hidden)]
    #[must_use]
    pub fn unanswered_since(&self) -> Option<Time> {
        self.is_pinged.then_some(self.cold.pinged)
    }

    /// Pings an rs2p peer now, without waiting for
    /// [`LinkConfig::keepalive_interval`](crate::LinkConfig::keepalive_interval). The peer responds
    /// with a [`Pong`](MainFlag::Pong).
    pub fn ping(&mut self, now: Time) {
        if self.is_rs2p() && !self.closing {
            self.is_pinged = true;
            self.cold.pinged = now;
            self.confirmed_skew.iter_mut().for_each(ConfirmedSkew::on_pinged);
            self.send_sign(now, MainFlag::Ping);
        }
    }

    /// Requests the peers list. For py2p, the response also acknowledges the send window. Responses
    /// carry no request id, so a py2p peer gets one request at a time.
    pub fn request_peers(&mut self, now: Time) {
        let is_open = self.peer.is_some() && !self.closing;
        let is_asked = self.cold.window.as_ref().is_some_and(|window| window.is_asked());
        if is_open && !is_asked {
            self.ask(now);
        }
    }

    /// Closes the link after its queued frames. It sends and delivers no further messages.
    ///
    /// The link sends its handshake first if it has not yet: py2p never recovers from a listed peer
    /// that closes before its handshake.
    pub fn close(&mut self, now: Time, reason: CloseReason) {
        self.refuse_in(now, self.encoding(), reason);
    }

    /// Records that the driver has written bytes from the send queue.
    ///
    /// A peer that has read a full queue's worth of bytes does not count as stalled, because a
    /// large frame can take long on a slow line.
    pub fn handle_flushed(&mut self, now: Time, bytes: usize) {
        self.queued = self.queued.saturating_sub(bytes);
        if !self.was_full {
            return;
        }
        self.was_full = self.is_full();
        self.cold.left_since = self.cold.left_since.saturating_add(bytes);
        self.cold.left_at = now;
        if self.cold.left_since >= self.local.config().soft_send_limit {
            self.cold.full_since = now;
            self.cold.left_since = 0;
        }
    }

    /// Handles a message, and returns it unless it concerns only the link. Before the handshake,
    /// the link buffers a few messages, and emits them afterwards as [`LinkOutput::Message`].
    #[must_use]
    pub fn handle_message(&mut self, now: Time, message: Message) -> Option<Message> {
        self.on_sign_of_life(now);
        if self.closing {
            return None;
        }
        self.read_clock(now, &message);
        match message.kind() {
            MainFlag::Renegotiate => {
                self.on_renegotiate(now, &message);
                return None;
            }
            MainFlag::Ping if self.is_rs2p() => {
                self.send_sign(now, MainFlag::Pong);
                return None;
            }
            MainFlag::Pong if self.is_rs2p() => return None,
            _ => {}
        }
        if message.sub_flag() == Some(SubFlag::Handshake) && Handshake::is_in(&message) {
            // A relayed handshake would assign this link to another node's id.
            if message.kind() == MainFlag::Whisper {
                self.on_handshake(now, &message);
            }
            return None;
        }
        if self.peer.is_some() {
            if self.has_window
                && self.cold.window.as_mut().is_some_and(|it| it.is_answer(message.sub_flag()))
            {
                self.on_read(now);
            }
            return Some(message);
        }
        let early = &mut self.cold.early;
        early.push(message);
        let bytes: usize = early.iter().map(|message| message.body().len()).sum();
        if early.len() > Self::MAX_EARLY || bytes > Self::MAX_EARLY_BYTES {
            self.close(now, CloseReason::TooEarly);
        }
        None
    }

    /// Records activity of the peer that produced no message, such as a partial frame.
    pub fn handle_heard(&mut self, now: Time) {
        self.on_sign_of_life(now);
    }

    /// Whether there is something to do or to tell besides a message that was handed back.
    pub(crate) fn has_more_to_do(&self) -> bool {
        // It can only be about what waits for a py2p peer, or the ping that checks a clock.
        (self.has_window || self.closing || self.is_pinged) && !self.cold.output.is_empty()
    }

    /// Returns the next output.
    #[must_use]
    pub fn poll_output(&mut self) -> Option<LinkOutput> {
        let output = self.cold.output.pop_front();
        if self.cold.output.is_empty() {
            self.cold.output = VecDeque::new();
        }
        output
    }

    fn on_sign_of_life(&mut self, now: Time) {
        self.last_heard = now;
        self.is_pinged = false;
    }

    /// A py2p peer has read what it was sent: sends what has waited for that.
    fn on_read(&mut self, now: Time) {
        let Some(window) = &mut self.cold.window else { return };
        let released = window.on_read(now);
        self.cold.output.extend(released.into_iter().map(LinkOutput::Send));
        self.ask_what_is_read(now);
    }

    fn ask_what_is_read(&mut self, now: Time) {
        if self.cold.window.as_ref().is_some_and(|window| window.wants_to_ask()) {
            self.ask(now);
        }
    }

    /// Whether a peers list that has arrived was requested.
    pub(crate) fn take_requested_list(&mut self) -> bool {
        let is_due = self.lists_due > 0;
        self.lists_due = self.lists_due.saturating_sub(1);
        is_due
    }

    fn ask(&mut self, now: Time) {
        self.lists_due = self.lists_due.saturating_add(1);
        if let Some(window) = &mut self.cold.window {
            window.on_asked(now);
        }
        // py2p understands the star only as binary.
        let payload = [SubFlag::Request.into(), self.encoding().value("*")];
        self.tell(now, MainFlag::Whisper, self.encoding(), &payload);
    }

    /// A sign of life, or the wish for one, between rs2p nodes.
    fn send_sign(&mut self, now: Time, kind: MainFlag) {
        self.tell(now, kind, IdEncoding::Bin, &[]);
    }

    /// Sends a message about the link itself, whatever waits.
    fn tell(&mut self, now: Time, kind: MainFlag, encoding: IdEncoding, payload: &[Value]) {
        let local = &self.local;
        let (id, limits) = (local.id_text(), &local.config().limits);
        match Message::encode(kind, encoding, id, now.as_secs(), payload, limits) {
            Ok(message) => self.send(now, message),
            Err(error) => self.end(CloseReason::Limits(error)),
        }
    }

    fn refuse_in(&mut self, now: Time, encoding: IdEncoding, reason: CloseReason) {
        if !self.greeted && !self.closing {
            self.greet(now, encoding);
        }
        self.end(reason);
    }

    fn end(&mut self, reason: CloseReason) {
        if !self.closing {
            self.closing = true;
            self.has_window = false;
            let ColdState { early, window, output, .. } = &mut *self.cold;
            *early = Vec::new();
            let held = window.take().map(|mut window| window.empty()).unwrap_or_default();
            output.extend(held.into_iter().map(LinkOutput::Send));
            output.push_back(LinkOutput::Close(reason));
        }
    }

    /// js2p takes a plain frame for a zlib stream when its digest happens to begin like one, and
    /// unpacks it without checking: it drops the link then, or hangs.
    fn is_js2p(&self) -> bool {
        self.encoding() == IdEncoding::Str && !self.is_rs2p()
    }

    fn send(&mut self, now: Time, message: Message) {
        let frame = if self.is_js2p() {
            Fanout::new(message).frame_for_js2p(self.compression)
        } else {
            message.into()
        };
        self.queue(now, frame.weight());
        self.cold.output.push_back(LinkOutput::Send(frame));
    }

    fn queue(&mut self, now: Time, weight: usize) {
        self.queued += weight;
        if self.is_full() && !self.was_full {
            self.was_full = true;
            self.cold.full_since = now;
            self.cold.left_since = 0;
            self.cold.left_at = now;
        }
    }

    /// A frame is taken whatever its size when nothing else waits.
    fn is_full(&self) -> bool {
        self.queued > 0 && self.queued >= self.local.config().soft_send_limit
    }

    fn keep_to_repeat(&mut self, message: &Message) {
        // One that is too large takes the place of the one before all the same: repeating an older
        // frame could undo what the last one did.
        if message.frame().plain().len() > Self::MAX_REPEATED {
            self.cold.last_sent = None;
            return;
        }
        // A copy, so that the driver sees which frames only wait for this peer.
        let message = message.clone().detach();
        match &mut self.cold.last_sent {
            Some(last_sent) => **last_sent = message,
            None => self.cold.last_sent = Some(Box::new(message)),
        }
    }

    /// Whether the peer may ask to repeat the last frame.
    fn repeats(&self) -> bool {
        !self.is_rs2p()
    }
}
