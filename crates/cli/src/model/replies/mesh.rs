//! The replies and events of a mesh.

use serde::{Deserialize, Serialize};

/// Of `send`, `whisper`, `reply` and `send_to`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Sent {
    /// The id of the message.
    pub(crate) id: String,
}

/// Of the replies and events `connect` and `disconnect`.
#[derive(Deserialize, Serialize)]
pub(crate) struct OfPeer {
    pub(crate) peer: String,
}

/// Of `bootstrap`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Bootstrapped {
    pub(crate) found: usize,
    pub(crate) connected: usize,
}

/// Of the event `reconnected`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Reconnected {
    /// Seconds without a peer.
    pub(crate) after: u64,
}

/// Of the event `message`, before its packets.
#[derive(Deserialize, Serialize)]
pub(crate) struct MessageSender {
    pub(crate) sender: String,
    pub(crate) time: u64,
}

/// Of the event `message`, after its packets.
#[derive(Deserialize, Serialize)]
pub(crate) struct MessageRoute {
    pub(crate) id: String,
    pub(crate) flag: Option<u64>,
    /// The peer that has passed the message on.
    pub(crate) via: String,
}
