//! The sending half of a connection, which the reader shares for its answers.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};

use tokio::io::AsyncWrite;

use crate::frame::{Header, MAX_HEADER, Opcode, Side, apply_mask};

/// Writes bytes as binary messages. Clones write to the same connection.
pub struct Writer<W>(Arc<Mutex<Sender<W>>>);

/// How written bytes become messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Messages {
    /// What a caller writes at once is one message: js2p in a browser reads several messages concurrently,
    /// and can mix up their order.
    Whole,
    /// Each frame is a message: browsers report only whole messages, and each is a sign of life.
    Short,
}

struct Sender<W> {
    writer: W,
    side: Side,
    messages: Messages,
    status: Option<u16>,
    random: fn(&mut [u8]) -> io::Result<()>,
    /// One system call provides many.
    masks: Vec<[u8; 4]>,
    /// What has not been written yet.
    unsent: Vec<u8>,
    /// The payload of the next pong.
    pong: Option<Vec<u8>>,
    /// Whether the last fragment was not the final one of its message.
    is_in_message: bool,
    /// Whether the close frame has been queued.
    is_closed: bool,
    is_writer_waiting: bool,
}

impl<W> Writer<W> {
    pub(crate) fn new(
        writer: W,
        side: Side,
        messages: Messages,
        status: Option<u16>,
        random: fn(&mut [u8]) -> io::Result<()>,
    ) -> Self {
        Self(Arc::new(Mutex::new(Sender {
            writer,
            side,
            messages,
            status,
            random,
            masks: Vec::new(),
            unsent: Vec::new(),
            pong: None,
            is_in_message: false,
            is_closed: false,
            is_writer_waiting: false,
        })))
    }

    fn lock(&self) -> MutexGuard<'_, Sender<W>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<W: AsyncWrite + Unpin> Writer<W> {
    /// Queues the close frame with this status, unless there has been one. `shutdown` sends it.
    ///
    /// # Errors
    /// The system provides no random mask.
    pub fn close(&self, status: u16) -> io::Result<()> {
        self.lock().close(Some(status))
    }

    /// Sends what is queued, and the answer to a ping. Ready when the reader has no more to do.
    pub(crate) fn poll_answer(&self, cx: &mut Context<'_>, ping: Option<Vec<u8>>) -> Poll<()> {
        let mut sender = self.lock();
        if ping.is_some() && !sender.is_closed {
            sender.pong = ping;
        }
        // A stream wakes only the task that has polled it last. A waiting writer must remain that task,
        // and sends the answer when it continues.
        if sender.is_writer_waiting {
            return Poll::Ready(());
        }
        // The next write reports a failure.
        sender.flush(cx).map(drop)
    }

    fn poll<T>(&self, act: impl FnOnce(&mut Sender<W>) -> Poll<T>) -> Poll<T> {
        let mut sender = self.lock();
        let polled = act(&mut sender);
        sender.is_writer_waiting = polled.is_pending();
        polled
    }
}

impl<W: AsyncWrite + Unpin> AsyncWrite for Writer<W> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll(|sender| sender.write(cx, bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll(|sender| {
            sender.end_message()?;
            sender.flush(cx)
        })
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll(|sender| {
            sender.end_message()?;
            sender.close(sender.status)?;
            ready!(sender.drain(cx))?;
            Pin::new(&mut sender.writer).poll_shutdown(cx)
        })
    }
}

impl<W> Clone for Writer<W> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<W> std::fmt::Debug for Writer<W> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Writer").finish_non_exhaustive()
    }
}

impl<W: AsyncWrite + Unpin> Sender<W> {
    /// Sends the first frame of `bytes`.
    fn write(&mut self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if self.is_closed {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        ready!(self.drain(cx))?;
        if bytes.is_empty() {
            return Poll::Ready(Ok(0));
        }
        let (length, is_final) = match self.messages {
            Messages::Whole => (bytes.len().min(FRAGMENT), bytes.len() <= FRAGMENT),
            Messages::Short => (bytes.len().min(SHORT_MESSAGE), true),
        };
        let opcode = if self.is_in_message { Opcode::Continue } else { Opcode::Binary };
        self.push(opcode, is_final, &bytes[..length])?;
        self.is_in_message = !is_final;
        // The frame is accepted, whether or not it can be written now.
        if let Poll::Ready(Err(error)) = self.drain(cx) {
            return Poll::Ready(Err(error));
        }
        Poll::Ready(Ok(length))
    }

    /// Completes the message of a caller that has not written the rest of its bytes.
    fn end_message(&mut self) -> io::Result<()> {
        if std::mem::take(&mut self.is_in_message) {
            self.push(Opcode::Continue, true, &[])?;
        }
        Ok(())
    }

    fn close(&mut self, status: Option<u16>) -> io::Result<()> {
        if std::mem::replace(&mut self.is_closed, true) {
            return Ok(());
        }
        // No frame follows the close frame.
        (self.pong, self.is_in_message) = (None, false);
        match status {
            Some(status) => self.push(Opcode::Close, true, &status.to_be_bytes()),
            None => self.push(Opcode::Close, true, &[]),
        }
    }

    fn flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.drain(cx))?;
        Pin::new(&mut self.writer).poll_flush(cx)
    }

    /// Writes the rest of the last frame, and then the pong.
    fn drain(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        loop {
            while !self.unsent.is_empty() {
                match ready!(Pin::new(&mut self.writer).poll_write(cx, &self.unsent))? {
                    0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                    written => self.unsent.drain(..written),
                };
            }
            if self.unsent.capacity() > IDLE_BUFFER {
                self.unsent = Vec::new();
            }
            let Some(pong) = self.pong.take() else { return Poll::Ready(Ok(())) };
            self.push(Opcode::Pong, true, &pong)?;
        }
    }

    fn push(&mut self, opcode: Opcode, is_final: bool, payload: &[u8]) -> io::Result<()> {
        if self.side == Side::Client && self.masks.is_empty() {
            let mut masks = vec![[0; 4]; MASKS];
            (self.random)(masks.as_flattened_mut())?;
            self.masks = masks;
        }
        let mask = self.masks.pop();
        self.unsent.reserve(MAX_HEADER + payload.len());
        Header { opcode, is_final, length: payload.len() as u64, mask }.write(&mut self.unsent);
        let start = self.unsent.len();
        self.unsent.extend_from_slice(payload);
        if let Some(mask) = mask {
            apply_mask(&mut self.unsent[start..], mask);
        }
        Ok(())
    }
}

/// The longest fragment of a whole message. With its header, it fills a record of TLS.
const FRAGMENT: usize = (16 << 10) - MAX_HEADER;

/// Some gateways take at most 32 KiB.
const SHORT_MESSAGE: usize = 32_000;

/// Bytes that an idle connection keeps for its next frame.
const IDLE_BUFFER: usize = 512;

/// Masks that are drawn at a time.
const MASKS: usize = 64;
