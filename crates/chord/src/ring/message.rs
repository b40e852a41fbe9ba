//! The messages of ring maintenance and failure detection.

use crate::space::{Contact, wire_enum, wire_struct};

/// The sub-flag of a [`RingMessage`].
pub(crate) const RING: u64 = 0x2e;

#[derive(Clone, Debug)]
pub(crate) enum RingMessage {
    Ping,
    /// Answers a ping. A node that is not a member also answers `GetView` with it.
    Pong {
        is_member: bool,
    },
    GetView,
    View {
        neighbours: Neighbours,
    },
    /// The sender considers the receiver its successor.
    Notify,
    /// The sender's successors have changed, so its predecessor should ask again.
    Changed,
}

/// The neighbours of a member, with their addresses.
#[derive(Clone, Debug, Default)]
pub(crate) struct Neighbours {
    pub(crate) predecessor: Option<Contact>,
    /// The nearest first.
    pub(crate) successors: Vec<Contact>,
}

wire_enum!(RingMessage {
    0 => Ping {},
    1 => Pong { is_member },
    2 => GetView {},
    3 => View { neighbours },
    4 => Notify {},
    5 => Changed {},
});
wire_struct!(Neighbours { predecessor, successors });
