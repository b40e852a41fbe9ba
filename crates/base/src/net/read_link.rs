//! The task that reads from a link.
//!
//! Framing, decompression and hashing happen here, not under the lock of the machine.

use std::cell::RefCell;
use std::future::{pending, poll_fn};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::{BufMut as _, BytesMut};
use rs2p_wire::{Compression, Frame, FrameError, Limits, MainFlag, Message, RawFrame};
use tokio::io::AsyncRead;
use tokio::task::coop::consume_budget;
use tokio::task::yield_now;
use tokio::time::{Instant, timeout, timeout_at};

use super::decompression::DecompressionBudget;
use super::driver::Driver;
use super::link_slots::Slot;
use super::receive_memory::{ReceiveMemory, Reserved};
use super::send_queue::SendQueue;
use super::transport;
use crate::crypto::authentication::Authentication;
use crate::machine::{CloseReason, Input};
use crate::node_id::NodeId;
use rs2p_machine::{LinkId, Time};

type Reader = Box<dyn AsyncRead + Send + Unpin>;

/// Most that is read at a time. While a node is busy, each link can hold as much.
const CHUNK: usize = 32 << 10;
/// The largest frame for which no memory is reserved. Each link can hold as much of an unfinished one.
const SMALL: usize = 16 << 10;
/// Frames that are handed to the machine at a time, and the bytes after which fewer are.
const BATCH: usize = 64;
const BATCH_BYTES: usize = 256 << 10;
/// Frames that can decompress to more take turns.
const LARGE: usize = 1 << 20;
/// How often the machine is informed of a peer that sends no complete or new message.
const HEARD_EVERY: Duration = Duration::from_secs(1);

/// Reads from one link.
pub(super) struct Inbound {
    link: LinkId,
    driver: Arc<Driver>,
    queue: Arc<SendQueue>,
    reader: Reader,
    /// Held for as long as the socket is open, if the peer opened it.
    slot: Option<Slot>,
    /// What has been read and not yet been handed over.
    buffer: BytesMut,
    /// Memory for the large frame in the buffer.
    reserved: Option<Reserved>,
    /// When the unfinished frame began.
    frame_began: Option<Instant>,
    decompression: DecompressionBudget,
    is_established: bool,
    /// Whether there has been a frame.
    has_frames: bool,
    last_heard: Time,
    authentication: Authentication,
}

impl Inbound {
    pub(super) fn new(
        link: LinkId,
        driver: Arc<Driver>,
        queue: Arc<SendQueue>,
        reader: Reader,
        peer: Option<NodeId>,
        slot: Option<Slot>,
    ) -> Self {
        let now = driver.clock.now();
        let decompression = DecompressionBudget::new(now, driver.config.limits.decompressed);
        let authentication = Authentication::new(peer, driver.config.signed_for.clone());
        Self {
            link,
            driver,
            queue,
            reader,
            slot,
            buffer: BytesMut::new(),
            reserved: None,
            frame_began: None,
            decompression,
            is_established: false,
            has_frames: false,
            last_heard: now,
            authentication,
        }
    }

    pub(super) async fn run(mut self) {
        let (queue, slot) = (self.queue.clone(), self.slot.take());
        let displaced = wait_until_displaced(slot.as_ref());
        let reason = tokio::select! {
            biased;
            () = queue.closed() => None,
            () = displaced => {
                // Without waiting for the peer: a flood of such sockets must not occupy the places.
                return self.driver.lost(self.link, CloseReason::Displaced);
            }
            reason = self.read(slot.as_ref()) => Some(reason),
        };
        (self.buffer, self.reserved) = (BytesMut::new(), None);
        if let Some(reason) = reason {
            self.driver.lost(self.link, reason);
        }
        // A socket that is closed with bytes unread resets the connection, and the peer may lose
        // what was sent to it last.
        let linger = self.driver.config.linger_timeout;
        let too_late = async {
            queue.finished().await;
            tokio::time::sleep(linger).await;
        };
        let displaced = wait_until_displaced(slot.as_ref());
        let end = async {
            tokio::select! {
                biased;
                () = discard(&mut self.reader) => {}
                () = too_late => {}
                () = displaced => {}
            }
        };
        Box::pin(end).await;
    }

    /// Reads until the link has to be closed.
    async fn read(&mut self, slot: Option<&Slot>) -> CloseReason {
        loop {
            if self.driver.is_congested() {
                // Boxed, as is everything rare: otherwise each task would reserve memory for it.
                Box::pin(self.driver.wait_for_room()).await;
                // The peer could not continue its frame.
                self.frame_began = None;
                if let Some(reserved) = &self.reserved {
                    reserved.progress(self.driver.clock.now());
                }
            }
            // A stream that always has data must not keep the task from noticing that the link ends.
            consume_budget().await;
            if let Err(reason) = self.fill().await {
                return reason;
            }
            match self.take_frames(slot).await {
                Ok(true) => {}
                Ok(false) => self.report_alive(),
                Err(reason) => return reason,
            }
            if self.reserved.is_none()
                && let Some(length) = RawFrame::announced_len(&self.buffer)
                && length > SMALL
            {
                Box::pin(self.reserve(length)).await;
            }
        }
    }

    /// Reads what has arrived, at least a byte.
    async fn fill(&mut self) -> Result<(), CloseReason> {
        let before = self.buffer.len();
        let length = RawFrame::announced_len(&self.buffer).unwrap_or(0);
        let read = read_into(&mut self.reader, &mut self.buffer, self.reserved.is_some());
        let read = if before == 0 {
            read.await
        } else {
            let began = *self.frame_began.get_or_insert_with(Instant::now);
            let deadline = began + self.driver.config.frame_deadline(length);
            match Box::pin(timeout_at(deadline, read)).await {
                Ok(read) => read,
                Err(_) => {
                    let seconds = began.elapsed().as_secs();
                    return Err(CloseReason::Stalled { seconds });
                }
            }
        };
        match read {
            Ok(1..) => {}
            // Many peers end a stream without the goodbye of its transport. Frames have digests.
            Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => {
                return Err(CloseReason::Io(error.to_string().into()));
            }
            _ if before == 0 => return Err(CloseReason::PeerClosed),
            _ => return Err(CloseReason::PeerClosedInFrame { bytes: before }),
        }
        if let Some(reserved) = &self.reserved
            && before / ReceiveMemory::STEP != self.buffer.len() / ReceiveMemory::STEP
        {
            reserved.progress(self.driver.clock.now());
        }
        Ok(())
    }

    /// Hands all complete frames to the machine, including those before an invalid one. Returns
    /// whether there were any messages.
    async fn take_frames(&mut self, slot: Option<&Slot>) -> Result<bool, CloseReason> {
        let mut any = false;
        loop {
            // What a peer may send depends on whether its handshake has been handled.
            let max = if self.is_established { BATCH } else { 1 };
            let (frames, end) = self.split_frames(max);
            let is_last = frames.len() < max;
            if !frames.is_empty() {
                self.has_frames = true;
                self.frame_began = None;
                any |= self.verify_and_deliver(frames).await?;
                if self.reserved.is_some() {
                    // The large frame was all there was, and its memory is no longer needed.
                    (self.buffer, self.reserved) = (BytesMut::new(), None);
                }
                if !self.is_established && self.driver.is_established(self.link) {
                    self.is_established = true;
                    if let Some(slot) = slot {
                        slot.establish();
                    }
                }
            }
            if let Some(error) = end {
                return Err(error);
            }
            if is_last {
                return Ok(any);
            }
            consume_budget().await;
        }
    }

    /// The next complete frames, up to `max`, and why there can be no more.
    fn split_frames(&mut self, max: usize) -> (Vec<RawFrame>, Option<CloseReason>) {
        let limits = self.limits();
        let mut frames = Vec::new();
        while frames.len() < max {
            match RawFrame::split_from(&mut self.buffer, &limits) {
                Ok(Some(frame)) => frames.push(frame),
                Ok(None) => break,
                Err(FrameError::TooLong { length, .. })
                    if length <= self.driver.config.limits.frame =>
                {
                    return (frames, Some(CloseReason::TooEarly));
                }
                Err(_) if !self.is_established && !self.has_frames => {
                    let unknown = "an unknown protocol, perhaps encrypted with a network key";
                    let transport = transport::recognize(&self.buffer).unwrap_or(unknown);
                    return (frames, Some(CloseReason::OtherTransport { transport }));
                }
                Err(error) => return (frames, Some(error.into())),
            }
        }
        (frames, None)
    }

    /// What the peer may send now: only small frames before its handshake.
    fn limits(&self) -> Limits {
        let mut limits = self.driver.config.limits;
        if !self.is_established {
            limits.frame = limits.frame.min(SMALL as u32 - 4);
        }
        limits
    }

    async fn verify_and_deliver(&mut self, mut frames: Vec<RawFrame>) -> Result<bool, CloseReason> {
        let received: usize = frames.iter().map(RawFrame::wire_len).sum();
        let duplicates = self.driver.drop_duplicates(&mut frames);
        let count = frames.len() + duplicates;
        self.driver.traffic.received(count as u64, received as u64, duplicates as u64);
        let now = self.driver.clock.now();
        self.decompression.fill(now, received);
        let any = !frames.is_empty();
        let mut inputs = Vec::with_capacity(frames.len());
        let mut bytes = 0;
        for mut frame in frames {
            if self.authentication.has_peer() {
                frame.authenticate();
            }
            let verified = match frame.into_plain() {
                Ok(frame) => Ok(frame),
                Err(frame) => Box::pin(self.decompress(frame)).await,
            };
            match verified.and_then(|frame| self.read_message(frame)) {
                Ok((input, length)) => {
                    inputs.push(input);
                    bytes += length;
                }
                Err(reason) => {
                    self.deliver(inputs).await;
                    return Err(reason);
                }
            }
            if bytes >= BATCH_BYTES {
                self.deliver(std::mem::take(&mut inputs)).await;
                bytes = 0;
                yield_now().await;
            }
        }
        self.deliver(inputs).await;
        Ok(any)
    }

    /// Decompresses a frame that is not plain at sight, and verifies its digest.
    async fn decompress(&mut self, frame: RawFrame) -> Result<Frame, CloseReason> {
        let mut limits = self.driver.config.limits;
        let budget = self.decompression.left();
        let is_budget = budget < limits.decompressed;
        limits.decompressed = limits.decompressed.min(budget);
        let methods = if self.is_established { Compression::AVAILABLE } else { &[] };
        let is_compressed = frame.sniff().is_some();
        let _turn = match frame.max_decompressed_len(&limits) > LARGE {
            true => self.driver.decompressions.acquire().await.ok(),
            false => None,
        };
        frame.decompress(methods, &limits).map_err(|error| match error {
            FrameError::Decompressed { .. } if is_budget => CloseReason::Decompression,
            FrameError::Digest { .. } if is_compressed && !self.is_established => {
                CloseReason::TooEarly
            }
            error => error.into(),
        })
    }

    /// Reads the message in a frame. Also returns its length.
    fn read_message(&mut self, frame: Frame) -> Result<(Input, usize), CloseReason> {
        let (link, limits) = (self.link, &self.driver.config.limits);
        let length = frame.plain().len();
        // A small frame must not keep the buffer allocated that it was read into.
        let frame = match frame.compression() {
            Some(_) => {
                self.decompression.spend(length);
                frame
            }
            None if self.reserved.is_some() => frame,
            None => frame.detach(),
        };
        let input = match Message::parse(frame).and_then(|message| message.into_validated(limits)) {
            Ok(message) => {
                self.authentication.check(&message, limits)?;
                // The id of a broadcast is needed several times: compute it once, outside the lock.
                let is_whisper = message.kind() == MainFlag::Whisper;
                let message = if is_whisper { message } else { message.with_digest() };
                let message = match &self.driver.verification {
                    Some(verification) => verification.mark(message, limits),
                    None => message,
                };
                Input::Message { link, message }
            }
            Err(error) => {
                self.driver.traffic.malformed();
                Input::Malformed { link, error }
            }
        };
        Ok((input, length))
    }

    /// Hands inputs to the machine. Other tasks get their turn in between.
    async fn deliver(&mut self, inputs: Vec<Input>) {
        let mut inputs = inputs.into_iter();
        while self.driver.inputs(self.link, &mut inputs) > 0 {
            if self.driver.is_congested() {
                Box::pin(self.driver.wait_for_room()).await;
            } else {
                yield_now().await;
            }
        }
    }

    /// Reserves memory for a large frame, and moves its beginning there. If there is none, waits until
    /// other frames are complete, and closes links whose frames do not progress.
    async fn reserve(&mut self, length: usize) {
        const RETRY_AFTER: Duration = Duration::from_millis(250);
        let memory = self.driver.receive_memory.clone();
        let request = memory.request(self.link, length);
        let reserved = loop {
            let freed = memory.freed.notified();
            tokio::pin!(freed);
            freed.as_mut().enable();
            let now = self.driver.clock.now();
            if let Some(reserved) = request.grant(now) {
                break reserved;
            }
            if let Some(link) = memory.stalled(now) {
                let seconds = ReceiveMemory::PATIENCE.as_secs();
                self.driver.lost(link, CloseReason::Stalled { seconds });
            }
            self.report_alive();
            let _ = timeout(RETRY_AFTER, freed).await;
        };
        self.reserved = Some(reserved);
        self.frame_began = None;
        let mut frame = BytesMut::with_capacity(length);
        frame.extend_from_slice(&self.buffer);
        self.buffer = frame;
    }

    fn report_alive(&mut self) {
        let now = self.driver.clock.now();
        if now.since(self.last_heard) >= HEARD_EVERY {
            self.last_heard = now;
            self.driver.input(Input::Heard { link: self.link });
        }
    }
}

/// Waits until the socket's place is needed for another peer.
async fn wait_until_displaced(slot: Option<&Slot>) {
    match slot {
        Some(slot) => slot.displaced().await,
        None => pending().await,
    }
}

thread_local! {
    /// Most links are silent most of the time, so they share the memory into which they read.
    static SHARED: RefCell<BytesMut> = RefCell::default();
}

/// Reads what has arrived, at least a byte unless the stream has ended. `is_large`: the buffer has
/// memory for the rest of a large frame, and for nothing else.
async fn read_into(
    reader: &mut Reader,
    buffer: &mut BytesMut,
    is_large: bool,
) -> io::Result<usize> {
    poll_fn(|cx| {
        let mut reader = Pin::new(&mut *reader);
        if is_large {
            let missing = RawFrame::announced_len(buffer).unwrap_or(0) - buffer.len();
            let mut rest = (&mut *buffer).limit(missing);
            return tokio_util::io::poll_read_buf(reader, cx, &mut rest);
        }
        if !buffer.try_reclaim(CHUNK) {
            let mut shared = SHARED.take();
            shared.clear();
            shared.reserve(SMALL + CHUNK);
            shared.extend_from_slice(buffer);
            *buffer = shared;
        }
        let read =
            tokio_util::io::poll_read_buf(reader.as_mut(), cx, &mut (&mut *buffer).limit(CHUNK));
        if read.is_pending() {
            // While it waits, a link only keeps what belongs to an unfinished frame.
            let rest = BytesMut::from(&buffer[..]);
            SHARED.set(std::mem::replace(buffer, rest));
        }
        read
    })
    .await
}

/// Reads until the stream ends.
async fn discard(reader: &mut Reader) {
    let mut buffer = BytesMut::new();
    while let Ok(1..) = read_into(reader, &mut buffer, false).await {
        buffer.clear();
        consume_budget().await;
    }
}
