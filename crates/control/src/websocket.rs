//! The control protocol over WebSocket (RFC 6455): its handshake, and the settings of its frames.
//!
//! The boundaries of messages have no meaning here: the limits of lines apply while a frame arrives, and each
//! of its bytes is a sign of life.

use std::io;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use rs2p_websocket::{Config, Messages, NORMAL_CLOSURE};
pub use rs2p_websocket::{GOING_AWAY, Side, Writer};
use sha1::{Digest as _, Sha1};
use tokio::io::WriteHalf;

use crate::connection::Duplex;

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

/// Whether a value of `Sec-WebSocket-Key` has the form of the standard.
pub fn is_key(key: &[u8]) -> bool {
    BASE64_STANDARD.decode(key).is_ok_and(|nonce| nonce.len() == 16)
}

/// The stream within the frames of an upgraded connection, and a writer that can close it with a status.
pub fn open<T: Duplex>(upgraded: T, side: Side) -> (impl Duplex, Writer<WriteHalf<T>>) {
    let config = Config {
        side,
        max_message: u64::MAX,
        messages: Messages::Short,
        status: Some(NORMAL_CLOSURE),
        random: |bytes| Ok(getrandom::fill(bytes)?),
    };
    let (reader, writer) = tokio::io::split(upgraded);
    let (reader, writer) = rs2p_websocket::split(reader, writer, config);
    (tokio::io::join(reader, writer.clone()), writer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_key_of_the_standard_has_its_answer() {
        let key = b"dGhlIHNhbXBsZSBub25jZQ==";
        assert!(is_key(key) && !is_key(b"c2hvcnQ="));
        assert_eq!(accept(key), "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=");
    }
}
