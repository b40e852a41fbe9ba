//! A stream of bytes in the frames of WebSocket ([RFC 6455](https://www.rfc-editor.org/rfc/rfc6455)).
//!
//! [`split`] takes a connection after its upgrade. No message is collected, so the limits of the caller apply
//! while a frame arrives. The [`Reader`] decodes in the buffer of its caller, and keeps one header and one ping.
//! The [`Writer`] keeps one frame and one pong.
//!
//! **This crate is not a public API.** It can change with each release.

mod decoder;
mod frame;
mod reader;
#[cfg(test)]
mod tests;
mod writer;

use std::io;

pub use frame::Side;
pub use reader::Reader;
pub use writer::{Messages, Writer};

/// How one end of a connection behaves.
#[derive(Clone, Copy, Debug)]
pub struct Config {
    /// A client masks its frames.
    pub side: Side,
    /// How written bytes become messages.
    pub messages: Messages,
    /// The status that `shutdown` sends, if any.
    pub status: Option<u16>,
    /// Fills a buffer with the bytes of masks.
    pub random: fn(&mut [u8]) -> io::Result<()>,
}

/// The stream within the frames of a connection. Written bytes can wait until the writer is flushed.
pub fn split<R, W>(reader: R, writer: W, config: Config) -> (Reader<R, W>, Writer<W>) {
    let Config { side, messages, status, random } = config;
    let writer = Writer::new(writer, side, messages, status, random);
    (Reader::new(reader, decoder::Decoder::new(side), writer.clone()), writer)
}

/// The status of a connection that has served its purpose.
pub const NORMAL_CLOSURE: u16 = 1_000;

/// The status of a server that stops.
pub const GOING_AWAY: u16 = 1_001;
