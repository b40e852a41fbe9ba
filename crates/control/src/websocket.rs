//! The bytes of a connection in the frames of WebSocket (RFC 6455), for both sides.
//!
//! The boundaries of messages have no meaning here, so no message is collected: the limits of lines
//! apply while a frame arrives, and each of its bytes is a sign of life.

#[cfg(test)]
mod tests;

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use sha1::{Digest as _, Sha1};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Where a node upgrades connections.
pub const PATH: &str = "/v1/control";

/// The subprotocol, and the value of the header `Upgrade` for a connection without frames.
pub const PROTOCOL: &str = "rs2p-control";

/// Begins the subprotocol that has a token in hexadecimal. A browser can set no other header.
pub const TOKEN_PROTOCOL: &str = "rs2p-token.";

/// A value for `Sec-WebSocket-Key`.
pub fn new_key() -> io::Result<String> {
    let mut nonce = [0; 16];
    getrandom::fill(&mut nonce)?;
    Ok(BASE64_STANDARD.encode(nonce))
}

/// The value of `Sec-WebSocket-Accept` for a key.
pub fn accept(key: &[u8]) -> String {
    let hash = Sha1::new().chain_update(key).chain_update("258EAFA5-E914-47DA-95CA-C5AB0DC85B11");
    BASE64_STANDARD.encode(hash.finalize())
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Side {
    /// It masks its frames.
    Client,
    Node,
}

/// An upgraded connection. As with TLS, written bytes may wait until it is flushed.
pub struct WebSocket<T> {
    stream: T,
    side: Side,
    /// The received part of a header, or of the payload of a control frame.
    partial: Vec<u8>,
    frame: Option<Frame>,
    /// The payload of the latest ping that has no answer yet.
    ping: Option<Vec<u8>>,
    has_received_close: bool,
    has_sent_close: bool,
    unsent: Vec<u8>,
    /// Whether the writer waits for the stream, which wakes only one task.
    is_writer_waiting: bool,
    /// One system call provides many.
    masks: Vec<[u8; 4]>,
}

/// A frame whose payload is arriving.
struct Frame {
    opcode: u8,
    left: u64,
    /// Rotated to the next byte.
    mask: Option<[u8; 4]>,
}

impl<T: AsyncWrite + Unpin> WebSocket<T> {
    pub fn new(stream: T, side: Side) -> Self {
        Self {
            stream,
            side,
            partial: Vec::new(),
            frame: None,
            ping: None,
            has_received_close: false,
            has_sent_close: false,
            unsent: Vec::new(),
            is_writer_waiting: false,
            masks: Vec::new(),
        }
    }

    /// Moves the data among some received bytes to their beginning, and returns its length.
    fn decode(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        let (mut at, mut length) = (0, 0);
        while at < bytes.len() && !self.has_received_close {
            if let Some(frame) = &mut self.frame {
                let count = frame.left.min((bytes.len() - at) as u64) as usize;
                if let Some(mask) = &mut frame.mask {
                    apply(*mask, &mut bytes[at..at + count]);
                    mask.rotate_left(count % 4);
                }
                if frame.opcode < CLOSE {
                    bytes.copy_within(at..at + count, length);
                    length += count;
                } else {
                    self.partial.extend_from_slice(&bytes[at..at + count]);
                }
                frame.left -= count as u64;
                at += count;
            } else {
                self.partial.push(bytes[at]);
                at += 1;
                self.frame = Frame::parse(&self.partial, self.side)?;
                if self.frame.is_some() {
                    self.partial.clear();
                }
            }
            match self.frame.take_if(|frame| frame.left == 0).map(|frame| frame.opcode) {
                Some(CLOSE) => self.has_received_close = true,
                Some(PING) => self.ping = Some(std::mem::take(&mut self.partial)),
                Some(_) => self.partial.clear(),
                None => {}
            }
        }
        Ok(length)
    }

    fn encode(&mut self, opcode: u8, payload: &[u8]) -> io::Result<()> {
        if self.side == Side::Client && self.masks.is_empty() {
            self.masks.resize(64, [0; 4]);
            getrandom::fill(self.masks.as_flattened_mut())?;
        }
        let mask = self.masks.pop();
        let flag = if mask.is_some() { 0x80 } else { 0 };
        self.unsent.extend([0x80 | opcode, flag | payload.len().min(126) as u8]);
        if payload.len() >= 126 {
            self.unsent.extend((payload.len() as u16).to_be_bytes());
        }
        self.unsent.extend(mask.iter().flatten());
        let start = self.unsent.len();
        self.unsent.extend_from_slice(payload);
        if let Some(mask) = mask {
            apply(mask, &mut self.unsent[start..]);
        }
        Ok(())
    }

    /// Sends the waiting frame, and the answer to a ping.
    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        loop {
            while !self.unsent.is_empty() {
                match ready!(Pin::new(&mut self.stream).poll_write(cx, &self.unsent))? {
                    0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                    count => self.unsent.drain(..count),
                };
            }
            match self.ping.take() {
                Some(payload) if !self.has_sent_close => self.encode(PONG, &payload)?,
                _ => return Pin::new(&mut self.stream).poll_flush(cx),
            }
        }
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin> AsyncRead for WebSocket<T> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let (this, start) = (self.get_mut(), buffer.filled().len());
        while !this.has_received_close && buffer.filled().len() == start {
            if (this.ping.is_some() || !this.unsent.is_empty()) && !this.is_writer_waiting {
                // The next write reports a failure.
                let _ = this.poll_send(cx);
            }
            ready!(Pin::new(&mut this.stream).poll_read(cx, buffer))?;
            if buffer.filled().len() == start {
                break;
            }
            let decoded = this.decode(&mut buffer.filled_mut()[start..]);
            buffer.set_filled(start + decoded.as_ref().unwrap_or(&0));
            decoded?;
        }
        Poll::Ready(Ok(()))
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for WebSocket<T> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if !self.unsent.is_empty() {
            ready!(self.as_mut().poll_flush(cx))?;
        }
        let count = bytes.len().min(MAX_SENT);
        Poll::Ready(self.encode(BINARY, &bytes[..count]).map(|()| count))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let sent = self.poll_send(cx);
        self.is_writer_waiting = sent.is_pending();
        sent
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if !std::mem::replace(&mut self.has_sent_close, true) {
            self.encode(CLOSE, &NORMAL_CLOSURE.to_be_bytes())?;
        }
        ready!(self.as_mut().poll_flush(cx))?;
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

impl Frame {
    /// Nothing while the header is incomplete.
    fn parse(header: &[u8], reader: Side) -> io::Result<Option<Self>> {
        let [first, second, rest @ ..] = header else { return Ok(None) };
        // The reserved bits count as a part of the opcode, because no extension is agreed on.
        let (is_final, opcode) = (first & 0x80 != 0, first & 0x7f);
        let (is_masked, short) = (second & 0x80 != 0, second & 0x7f);
        let is_control = (CLOSE..=PONG).contains(&opcode) && is_final && short < 126;
        if !(opcode <= BINARY || is_control) || is_masked != (reader == Side::Node) {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "invalid WebSocket frame"));
        }
        let width = match short {
            126 => 2,
            127 => 8,
            _ => 0,
        };
        let Some((long, mask)) = rest.split_at_checked(width) else { return Ok(None) };
        let left = long.iter().copied().map(u64::from).reduce(|sum, byte| sum << 8 | byte);
        let frame = Self { opcode, left: left.unwrap_or(short.into()), mask: mask.try_into().ok() };
        Ok((frame.mask.is_some() == is_masked).then_some(frame))
    }
}

fn apply(mask: [u8; 4], bytes: &mut [u8]) {
    let (words, rest) = bytes.as_chunks_mut();
    for word in words {
        *word = (u32::from_ne_bytes(*word) ^ u32::from_ne_bytes(mask)).to_ne_bytes();
    }
    rest.iter_mut().zip(mask).for_each(|(byte, mask)| *byte ^= mask);
}

const BINARY: u8 = 2;
const CLOSE: u8 = 8;
const PING: u8 = 9;
const PONG: u8 = 10;
const NORMAL_CLOSURE: u16 = 1_000;

/// Bytes in a frame of ours. Browsers report only whole messages, and some gateways take at most 32 KiB.
const MAX_SENT: usize = 32_000;
