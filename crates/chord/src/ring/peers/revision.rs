//! The revisions of the protocol, which peers announce as capabilities.

use rs2p_base::{Capability, Handshake};

/// The additions to the protocol that a peer knows. Each includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Revision {
    /// That of rs2p 0.1.0.
    First,
    /// Horizons, indirect probes and common times.
    Horizons,
    /// Branches, tokens with the time, trials of lines, and increments.
    Branches,
    /// Increments that share a request, and changes of the number of replicas.
    Placement,
}

impl Revision {
    pub(super) fn of(handshake: &Handshake) -> Self {
        match REVISIONS.map(|capability| handshake.can(capability)) {
            [false, ..] => Self::First,
            [true, false, _] => Self::Horizons,
            [true, true, false] => Self::Branches,
            [true, true, true] => Self::Placement,
        }
    }
}

/// What a node announces for the later revisions.
pub(crate) const REVISIONS: [Capability; 3] =
    [Capability::new(5), Capability::new(6), Capability::new(9)];
