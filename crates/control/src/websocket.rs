//! The control protocol over WebSocket (RFC 6455): the names in its handshake, and the settings of its frames.
//!
//! The boundaries of messages have no meaning here: the limits of lines apply while a frame arrives, and each
//! of its bytes is a sign of life.
//!
//! A node sends binary messages of up to 32,000 bytes. It closes the WebSocket with status 1001
//! when it stops or the token is removed, and with 1002 or 1007 after an invalid frame. It does not
//! run a command that is cut off.

use rs2p_websocket::{Config, Messages, NORMAL_CLOSURE};
pub use rs2p_websocket::{GOING_AWAY, Side, Writer};
use tokio::io::WriteHalf;

use crate::connection::Duplex;

/// Where a node upgrades connections.
pub const PATH: &str = "/v1/control";

/// The subprotocol.
pub const PROTOCOL: &str = "rs2p-control";

/// Begins the subprotocol that has a token in hexadecimal. A browser can set no other header.
pub const TOKEN_PROTOCOL: &str = "rs2p-token.";

/// The stream within the frames of an upgraded connection, and a writer that can close it with a status.
pub fn open<T: Duplex>(upgraded: T, side: Side) -> (impl Duplex, Writer<WriteHalf<T>>) {
    let config = Config {
        side,
        messages: Messages::Short,
        status: Some(NORMAL_CLOSURE),
        random: |bytes| Ok(getrandom::fill(bytes)?),
    };
    let (reader, writer) = tokio::io::split(upgraded);
    let (reader, writer) = rs2p_websocket::split(reader, writer, config);
    (tokio::io::join(reader, writer.clone()), writer)
}
