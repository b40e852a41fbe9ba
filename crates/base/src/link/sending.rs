//! What a link sends: frames, the count of its send queue, and the window for py2p peers.
//!
//! The driver holds the queued frames. The link only counts their bytes: up for each frame that it
//! returns or emits, and down for each [`Link::handle_flushed`].

use rs2p_machine::Time;
use rs2p_wire::{IdEncoding, MainFlag, Message, SubFlag, Value};

use super::{Link, LinkOutput, QueueFull};
use crate::link::out_frame::{Fanout, Order, OutFrame};
use crate::machine::CloseReason;

impl Link {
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
    pub(crate) fn full_since(&self) -> Option<Time> {
        self.was_full.then_some(self.cold.full_since)
    }

    /// Since when the full send queue has made no progress; `None` if it has room. To keep a
    /// stalled peer from delaying others, close its link if this lasts while other peers read.
    #[must_use]
    pub fn stalled_since(&self) -> Option<Time> {
        self.was_full.then_some(self.cold.last_flushed)
    }

    /// Returns the frame of `fanout`'s message for this link, and counts it as queued. Returns
    /// `None` if the send window of a py2p peer is full: the link then emits the frame later, as
    /// [`LinkOutput::Send`].
    pub fn frame(&mut self, now: Time, fanout: &mut Fanout) -> Option<OutFrame> {
        debug_assert_eq!(
            self.has_window,
            self.cold.window.is_some(),
            "the flag follows the window"
        );
        fanout.add_digest();
        if self.may_request_resend() {
            self.keep_for_resend(fanout.message());
        }
        let frame = if self.is_js2p() {
            fanout.frame_for_js2p(self.compression)
        } else {
            fanout.frame(self.compression).with_order(self.order_of(fanout))
        };
        self.count_queued(now, frame.weight());
        if self.has_window { self.pass_window(now, frame) } else { Some(frame) }
    }

    /// Returns a frame for a py2p peer if its window has room, and otherwise holds it back.
    fn pass_window(&mut self, now: Time, frame: OutFrame) -> Option<OutFrame> {
        let Some(window) = &mut self.cold.window else { return Some(frame) };
        let frame = window.admit(now, frame);
        // The driver does not see the frames that are held back, so the link has to limit them.
        if frame.is_none() && self.queued > Self::MAX_HELD {
            let (queued, limit) = (self.queued, Self::MAX_HELD);
            self.end(CloseReason::SlowReader { queued, limit });
            return None;
        }
        self.request_window_ack(now);
        frame
    }

    /// As [`frame`](Self::frame), for the last receiver of a message.
    #[inline]
    pub(crate) fn last_frame(&mut self, now: Time, mut fanout: Fanout) -> Option<OutFrame> {
        // Legacy peers need the workarounds of the general path.
        if !self.is_rs2p() || self.has_window {
            return self.frame(now, &mut fanout);
        }
        if !fanout.message().frame().has_digest() && !self.omits_digests() {
            fanout.add_digest();
        }
        let order = self.order_of(&fanout);
        let frame = fanout.into_frame(self.compression).with_order(order);
        self.count_queued(now, frame.weight());
        Some(frame)
    }

    fn order_of(&self, fanout: &Fanout) -> Order {
        if fanout.is_urgent() && self.is_rs2p() {
            Order::Urgent
        } else if self.takes_pieces {
            Order::Divisible
        } else {
            Order::Whole
        }
    }

    /// Requests the peers list. For py2p, the response also acknowledges the send window. Responses
    /// carry no request id, so a py2p peer gets one request at a time.
    pub fn request_peers(&mut self, now: Time) {
        let is_open = self.peer.is_some() && !self.closing;
        let is_asked = self.cold.window.as_ref().is_some_and(|window| window.is_asked());
        if is_open && !is_asked {
            self.send_peers_request(now);
        }
    }

    /// Whether a peers list that has arrived was requested.
    pub(crate) fn take_requested_list(&mut self) -> bool {
        let is_due = self.lists_due > 0;
        self.lists_due = self.lists_due.saturating_sub(1);
        is_due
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
        self.cold.flushed_while_full = self.cold.flushed_while_full.saturating_add(bytes);
        self.cold.last_flushed = now;
        if self.cold.flushed_while_full >= self.local.config().soft_send_limit {
            self.cold.full_since = now;
            self.cold.flushed_while_full = 0;
        }
    }

    /// Sends a ping or a pong, which only rs2p nodes understand.
    pub(super) fn send_keepalive(&mut self, now: Time, kind: MainFlag) {
        self.send_control(now, kind, IdEncoding::Bin, &[]);
    }

    /// Encodes and sends a message about the link itself.
    fn send_control(&mut self, now: Time, kind: MainFlag, encoding: IdEncoding, payload: &[Value]) {
        let local = &self.local;
        let (id, limits) = (local.id_text(), &local.config().limits);
        match Message::encode(kind, encoding, id, now.as_secs(), payload, limits) {
            Ok(message) => self.send(now, message),
            Err(error) => self.end(CloseReason::Limits(error)),
        }
    }

    /// Emits a frame at once, even if the queue is full or the window holds others back.
    pub(super) fn send(&mut self, now: Time, message: Message) {
        let frame = if self.is_js2p() {
            Fanout::new(message).frame_for_js2p(self.compression)
        } else {
            message.into()
        };
        self.count_queued(now, frame.weight());
        self.cold.output.push_back(LinkOutput::Send(frame));
    }

    /// Reopens the window if a message of the py2p peer is the peers list that acknowledges it.
    pub(super) fn check_window_ack(&mut self, now: Time, message: &Message) {
        let Some(window) = &mut self.cold.window else { return };
        if window.is_answer(message.sub_flag()) {
            self.reopen_window(now);
        }
    }

    /// Sends the next frames to a py2p peer, which has read the earlier ones or has not answered in
    /// time.
    pub(super) fn reopen_window(&mut self, now: Time) {
        let Some(window) = &mut self.cold.window else { return };
        let released = window.on_read(now);
        self.cold.output.extend(released.into_iter().map(LinkOutput::Send));
        self.request_window_ack(now);
    }

    /// Requests the peers list if frames are held back. The answer proves that py2p has read all
    /// frames before the request.
    fn request_window_ack(&mut self, now: Time) {
        if self.cold.window.as_ref().is_some_and(|window| window.wants_to_ask()) {
            self.send_peers_request(now);
        }
    }

    fn send_peers_request(&mut self, now: Time) {
        self.lists_due = self.lists_due.saturating_add(1);
        if let Some(window) = &mut self.cold.window {
            window.on_asked(now);
        }
        // py2p understands the star only as binary.
        let payload = [SubFlag::Request.into(), self.encoding().value("*")];
        self.send_control(now, MainFlag::Whisper, self.encoding(), &payload);
    }

    /// Adds a frame to the count of the send queue, and notes when the queue becomes full.
    fn count_queued(&mut self, now: Time, weight: usize) {
        self.queued += weight;
        if self.is_full() && !self.was_full {
            self.was_full = true;
            self.cold.full_since = now;
            self.cold.flushed_while_full = 0;
            self.cold.last_flushed = now;
        }
    }

    /// An empty queue is never full, so it takes a frame of any size.
    fn is_full(&self) -> bool {
        self.queued > 0 && self.queued >= self.local.config().soft_send_limit
    }

    /// Keeps the last message for a legacy peer, which can request it again.
    fn keep_for_resend(&mut self, message: &Message) {
        // A message that is too large to keep still replaces the one before, because resending an
        // older frame could undo what the last one did.
        if message.frame().plain().len() > Self::MAX_RESENT {
            self.cold.last_sent = None;
            return;
        }
        // The link keeps a copy, so that the driver sees which frames only wait for this peer.
        let message = message.clone().detach();
        match &mut self.cold.last_sent {
            Some(last_sent) => **last_sent = message,
            None => self.cold.last_sent = Some(Box::new(message)),
        }
    }

    /// Whether the peer may ask to repeat the last frame.
    pub(super) fn may_request_resend(&self) -> bool {
        !self.is_rs2p()
    }

    /// js2p takes a plain frame for a zlib stream when its digest happens to begin like one, and
    /// unpacks it without checking: it drops the link then, or hangs.
    fn is_js2p(&self) -> bool {
        self.encoding() == IdEncoding::Str && !self.is_rs2p()
    }
}
