//! The parts of requests and replies that concern locks.

use rs2p_base::NodeId;

use crate::space::{wire_enum, wire_struct};

/// Identifies a request for a lock, from its first message to its release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Ticket {
    /// The [fingerprint](Self::fingerprint) of the node that has made the request.
    pub(crate) client: u64,
    /// Each incarnation of a node begins to count elsewhere.
    pub(crate) number: u64,
}

impl Ticket {
    /// Stands for a node among those that another one knows. A chosen id can begin or end like many others.
    pub(crate) fn fingerprint(node: NodeId) -> u64 {
        node.to_words().into_iter().fold(0, |all, word| all ^ word)
    }
}

/// Each step can be repeated without a further effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LockStep {
    /// Takes the lock for `lease` milliseconds. Otherwise the request stays in the queue if it `waits`, at the `turn`
    /// that an earlier answer has given it.
    Acquire {
        lease: u64,
        turn: Option<u64>,
        waits: bool,
    },
    Renew,
    /// Frees the lock, or leaves the queue.
    Release,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LockAnswer {
    Held {
        token: u64,
    },
    Queued {
        turn: u64,
    },
    /// The request neither has the lock nor waits for it.
    NotHeld,
    /// The owner has too many waiters or holders.
    Crowded,
    /// A second reply to a queued request: the lock is free, and the request is next.
    Next {
        ticket: Ticket,
    },
}

wire_struct!(Ticket { client, number });
wire_enum!(LockStep {
    0 => Acquire { lease, turn, waits },
    1 => Renew {},
    2 => Release {},
});
wire_enum!(LockAnswer {
    0 => Held { token },
    1 => Queued { turn },
    2 => NotHeld {},
    3 => Crowded {},
    4 => Next { ticket },
});
