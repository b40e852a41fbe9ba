//! The payloads of WebSocket frames as a byte stream.
//!
//! The reader decodes in the buffer of its caller, and keeps one header and one ping. The writer keeps one
//! fragment and one pong.

use std::io::{self, Cursor};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, BufMut as _, BytesMut};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tungstenite::protocol::Role;
use tungstenite::protocol::frame::FrameHeader;
use tungstenite::protocol::frame::coding::{Control, Data, OpCode};

use super::super::transport::Connection;

/// The stream within the frames of `upgraded`. `role` is that of this end.
pub(super) fn payloads(upgraded: Connection, role: Role, max_message: u64) -> Connection {
    let Connection { reader, writer, remote, .. } = upgraded;
    let sender = Sender {
        writer,
        role,
        frame: BytesMut::new(),
        pong: None,
        is_in_message: false,
        is_closed: false,
        is_writer_waiting: false,
    };
    let writer = Writer(Arc::new(Mutex::new(sender)));
    let decoder = Decoder {
        role,
        max_message,
        header: Vec::new(),
        payload: None,
        message: None,
        control: Vec::new(),
        ping: None,
        is_closed: false,
    };
    let reader = Reader { reader, decoder, writer: writer.clone(), owes_pong: false, error: None };
    Connection::new(reader, writer, remote)
}

struct Reader {
    reader: Box<dyn AsyncRead + Send + Unpin>,
    decoder: Decoder,
    writer: Writer,
    /// Whether a pong has not been written completely.
    owes_pong: bool,
    /// Returned after the payloads that came before it.
    error: Option<io::Error>,
}

impl Reader {
    /// Answers the latest ping, as far as that is possible without waiting.
    fn send_pong(&mut self, cx: &mut Context<'_>) {
        let ping = self.decoder.ping.take();
        if ping.is_none() && !self.owes_pong {
            return;
        }
        let mut sender = self.writer.lock();
        if ping.is_some() && !sender.is_closed {
            sender.pong = ping;
        }
        // A stream wakes only the task that has polled it last. A waiting writer must remain that task,
        // and sends the pong when it continues. It also notices if the stream is broken.
        self.owes_pong = !sender.is_writer_waiting && sender.flush(cx).is_pending();
    }
}

impl AsyncRead for Reader {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        out: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = &mut *self;
        let start = out.filled().len();
        this.send_pong(cx);
        while out.filled().len() == start {
            if let Some(error) = this.error.take() {
                return Poll::Ready(Err(error));
            }
            if this.decoder.is_closed {
                break;
            }
            ready!(Pin::new(&mut this.reader).poll_read(cx, out))?;
            if out.filled().len() == start {
                // Many peers leave without a close frame.
                break;
            }
            let mut length = 0;
            if let Err(error) = this.decoder.decode(&mut out.filled_mut()[start..], &mut length) {
                (this.error, this.decoder.is_closed) = (Some(error), true);
            }
            out.set_filled(start + length);
            this.send_pong(cx);
        }
        Poll::Ready(Ok(()))
    }
}

/// Finds the payloads in the bytes of a peer, wherever they are cut.
struct Decoder {
    role: Role,
    max_message: u64,
    /// The beginning of a header.
    header: Vec<u8>,
    payload: Option<Payload>,
    /// The length so far of a message that has more fragments.
    message: Option<u64>,
    /// The beginning of the payload of a control frame.
    control: Vec<u8>,
    /// The latest ping that has not been answered. RFC 6455 lets earlier ones go unanswered.
    ping: Option<Vec<u8>>,
    is_closed: bool,
}

/// The rest of a frame after its header.
struct Payload {
    opcode: OpCode,
    left: u64,
    /// Rotated so that it begins at the next byte.
    mask: Option<[u8; 4]>,
}

impl Decoder {
    /// Moves the data in `bytes` to their beginning, and counts it in `length`.
    fn decode(&mut self, bytes: &mut [u8], length: &mut usize) -> io::Result<()> {
        let mut at = 0;
        while at < bytes.len() && !self.is_closed {
            if self.payload.is_none() {
                at += self.read_header(&bytes[at..])?;
            }
            let Some(payload) = &mut self.payload else { break };
            let end = at + payload.left.min((bytes.len() - at) as u64) as usize;
            payload.left -= (end - at) as u64;
            if let Some(mask) = &mut payload.mask {
                apply_mask(&mut bytes[at..end], *mask);
                mask.rotate_left((end - at) % 4);
            }
            if let OpCode::Data(_) = payload.opcode {
                bytes.copy_within(at..end, *length);
                *length += end - at;
            } else {
                self.control.extend_from_slice(&bytes[at..end]);
            }
            at = end;
            if let Some(complete) = self.payload.take_if(|payload| payload.left == 0) {
                let control = std::mem::take(&mut self.control);
                match complete.opcode {
                    OpCode::Control(Control::Ping) => self.ping = Some(control),
                    OpCode::Control(Control::Close) => self.is_closed = true,
                    _ => {}
                }
            }
        }
        Ok(())
    }

    /// Returns how many of the bytes belong to the header.
    fn read_header(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let before = self.header.len();
        self.header.extend_from_slice(&bytes[..bytes.len().min(MAX_HEADER - before)]);
        let mut cursor = Cursor::new(&self.header);
        let parsed = FrameHeader::parse(&mut cursor).map_err(|_| invalid("an unknown opcode"))?;
        let Some((header, length)) = parsed else { return Ok(self.header.len() - before) };
        let used = cursor.position() as usize - before;
        self.header.clear();
        self.check(&header, length)?;
        self.payload = Some(Payload { opcode: header.opcode, left: length, mask: header.mask });
        Ok(used)
    }

    fn check(&mut self, header: &FrameHeader, length: u64) -> io::Result<()> {
        if header.rsv1 || header.rsv2 || header.rsv3 {
            return Err(invalid("a frame of an extension"));
        }
        if header.mask.is_some() != (self.role == Role::Server) {
            return Err(invalid("a frame with wrong masking"));
        }
        let before = match (header.opcode, self.message) {
            (OpCode::Control(_), _) if header.is_final && length <= MAX_CONTROL => return Ok(()),
            (OpCode::Control(_), _) => return Err(invalid("a long or fragmented control frame")),
            (OpCode::Data(Data::Continue), Some(before)) => before,
            (OpCode::Data(Data::Binary | Data::Text), None) => 0,
            (OpCode::Data(_), _) => return Err(invalid("a fragment out of order")),
        };
        let total = before.saturating_add(length);
        if total > self.max_message {
            return Err(invalid(&format!("a message of more than {} bytes", self.max_message)));
        }
        self.message = (!header.is_final).then_some(total);
        Ok(())
    }
}

/// The sending half, which the reader shares for its pongs.
#[derive(Clone)]
struct Writer(Arc<Mutex<Sender>>);

impl Writer {
    fn lock(&self) -> MutexGuard<'_, Sender> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn poll<T>(&self, act: impl FnOnce(&mut Sender) -> Poll<T>) -> Poll<T> {
        let mut sender = self.lock();
        let polled = act(&mut sender);
        sender.is_writer_waiting = polled.is_pending();
        polled
    }
}

impl AsyncWrite for Writer {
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
            if !sender.is_closed {
                sender.end_message()?;
                sender.push(OpCode::Control(Control::Close), true, &[])?;
                (sender.is_closed, sender.pong) = (true, None);
            }
            ready!(sender.drain(cx))?;
            Pin::new(&mut sender.writer).poll_shutdown(cx)
        })
    }
}

struct Sender {
    writer: Box<dyn AsyncWrite + Send + Unpin>,
    role: Role,
    /// What has not been written yet of the last frame.
    frame: BytesMut,
    /// The payload of the next pong.
    pong: Option<Vec<u8>>,
    /// Whether the last fragment was not the final one of its message.
    is_in_message: bool,
    /// Whether the close frame has been sent.
    is_closed: bool,
    is_writer_waiting: bool,
}

impl Sender {
    /// Sends the first fragment of `bytes`. What a caller writes at once remains one message: js2p in a
    /// browser reads several messages concurrently, and can mix up their order.
    fn write(&mut self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if self.is_closed {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        ready!(self.drain(cx))?;
        if bytes.is_empty() {
            return Poll::Ready(Ok(0));
        }
        let (fragment, rest) = bytes.split_at(bytes.len().min(FRAGMENT));
        let data = if self.is_in_message { Data::Continue } else { Data::Binary };
        self.push(OpCode::Data(data), rest.is_empty(), fragment)?;
        self.is_in_message = !rest.is_empty();
        // The fragment is accepted, whether or not it can be written now.
        if let Poll::Ready(Err(error)) = self.drain(cx) {
            return Poll::Ready(Err(error));
        }
        Poll::Ready(Ok(fragment.len()))
    }

    /// Completes the message of a caller that has not written the rest of its bytes.
    fn end_message(&mut self) -> io::Result<()> {
        if std::mem::take(&mut self.is_in_message) {
            self.push(OpCode::Data(Data::Continue), true, &[])?;
        }
        Ok(())
    }

    fn flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.drain(cx))?;
        Pin::new(&mut self.writer).poll_flush(cx)
    }

    /// Writes the rest of the last frame, and then the pong.
    fn drain(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        loop {
            while !self.frame.is_empty() {
                match ready!(Pin::new(&mut self.writer).poll_write(cx, &self.frame))? {
                    0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                    written => self.frame.advance(written),
                }
            }
            // An idle link needs no memory for frames.
            self.frame = BytesMut::new();
            let Some(pong) = self.pong.take() else { return Poll::Ready(Ok(())) };
            self.push(OpCode::Control(Control::Pong), true, &pong)?;
        }
    }

    fn push(&mut self, opcode: OpCode, is_final: bool, payload: &[u8]) -> io::Result<()> {
        let mask = match self.role {
            Role::Client => {
                let mut mask = [0; 4];
                crate::net::System::current().fill_random(&mut mask).map_err(io::Error::other)?;
                Some(mask)
            }
            Role::Server => None,
        };
        let header = FrameHeader { is_final, opcode, mask, ..FrameHeader::default() };
        self.frame.reserve(MAX_HEADER + payload.len());
        let formatted = header.format(payload.len() as u64, &mut (&mut self.frame).writer());
        formatted.map_err(io::Error::other)?;
        let start = self.frame.len();
        self.frame.extend_from_slice(payload);
        if let Some(mask) = mask {
            apply_mask(&mut self.frame[start..], mask);
        }
        Ok(())
    }
}

fn apply_mask(bytes: &mut [u8], mask: [u8; 4]) {
    let (words, rest) = bytes.as_chunks_mut::<4>();
    for word in words {
        *word = (u32::from_ne_bytes(*word) ^ u32::from_ne_bytes(mask)).to_ne_bytes();
    }
    for (byte, mask) in rest.iter_mut().zip(mask) {
        *byte ^= mask;
    }
}

fn invalid(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the WebSocket has received {what}"))
}

/// The longest header of a frame.
const MAX_HEADER: usize = 14;
/// The longest payload of a control frame.
const MAX_CONTROL: u64 = 125;
/// The longest payload that is sent in one frame. With its header, it fills a record of TLS.
const FRAGMENT: usize = (16 << 10) - MAX_HEADER;
