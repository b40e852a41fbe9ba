//! The messages of ring maintenance and failure detection.

use rs2p_base::Endpoint;

pub(crate) use crate::context::RING;
use crate::space::{Contact, Range, wire_enum, wire_struct};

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
    /// The next message is large.
    Large,
    /// Large messages of the receiver are arriving.
    Receiving,
    /// Asks where a new member should be.
    GetPlace,
    Place {
        range: Range,
        /// A random member, if the sender knows only a part of the ring.
        other: Option<Endpoint>,
    },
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
    10 => GetPlace {},
    11 => Place { range, other },
    13 => Large {},
    14 => Receiving {},
});
wire_struct!(Neighbours { predecessor, successors });
