//! The replies and events of a mesh.

use serde::{Deserialize, Serialize};

/// Of `send`, `whisper`, `reply` and `send_to`.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Sent {
    /// The id of the message.
    pub id: String,
}

/// Of the replies and events `connect` and `disconnect`.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct OfPeer {
    pub peer: String,
}

/// Of `bootstrap`.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Bootstrapped {
    pub found: usize,
    pub connected: usize,
}

/// Of the event `reconnected`.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Reconnected {
    /// Seconds without a peer.
    pub after: u64,
}

/// Of the event `message`, before its packets.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MessageSender {
    pub sender: String,
    pub time: u64,
}

/// Of the event `message`, after its packets.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MessageRoute {
    pub id: String,
    pub flag: Option<u64>,
    /// The peer that has passed the message on.
    pub via: String,
}
