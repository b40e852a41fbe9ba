//! Whether this node's lease rests on a quorum, and whom it has to ask if not.

use crate::context::Cx;
use crate::ring::{Peers, Reach};
use crate::space::Contact;
use crate::timeouts::FORCE;

/// `skipped`: the replicas of its own range without which it has forced claims. They may have served that range since.
#[derive(Debug, Default)]
pub(crate) enum Footing {
    #[default]
    Quorum,
    Forced {
        skipped: Vec<Contact>,
    },
    /// It is the only replica since a forced claim, and may not know all that it has skipped.
    Alone {
        skipped: Vec<Contact>,
    },
    /// It has met a ring again, and waits for so many ticks for the skipped replicas, or for a node that reaches them.
    Merging {
        skipped: Vec<Contact>,
        ticks: u32,
    },
}

impl Footing {
    pub(crate) fn has_quorum(&self) -> bool {
        matches!(self, Self::Quorum)
    }

    pub(crate) fn is_alone(&self) -> bool {
        matches!(self, Self::Alone { .. } | Self::Merging { .. })
    }

    pub(crate) fn is_waiting(&self) -> bool {
        matches!(self, Self::Merging { ticks: 1.., .. })
    }

    pub(crate) fn skipped(&self) -> &[Contact] {
        match self {
            Self::Quorum => &[],
            Self::Forced { skipped } | Self::Alone { skipped } | Self::Merging { skipped, .. } => {
                skipped
            }
        }
    }

    /// Dials all skipped replicas. Returns whether one of them is still out of reach.
    pub(crate) fn dial_skipped(&self, cx: &mut Cx<'_>, peers: &mut Peers) -> bool {
        self.skipped().iter().filter(|contact| peers.want(cx, contact) != Reach::Live).count() > 0
    }

    /// A forced claim begins without this replica.
    pub(crate) fn skip(&mut self, replica: &Contact) {
        match self {
            Self::Quorum => *self = Self::Forced { skipped: vec![replica.clone()] },
            Self::Forced { skipped } | Self::Alone { skipped } | Self::Merging { skipped, .. } => {
                if skipped.len() < MAX_SKIPPED && !skipped.contains(replica) {
                    skipped.push(replica.clone());
                }
            }
        }
    }

    /// A claim has obtained a lease with so many replicas.
    pub(crate) fn on_obtained(&mut self, replicas: usize, is_forced: bool) {
        let skipped = self.skipped().to_vec();
        *self = match (replicas, is_forced) {
            (1, false) => return,
            (1, true) => Self::Alone { skipped },
            (_, true) => Self::Forced { skipped },
            (_, false) => Self::Quorum,
        };
    }

    /// Whether the node reaches members, but not all that it has skipped.
    pub(crate) fn set_merging(&mut self, is_merging: bool) {
        match self {
            Self::Alone { skipped } if is_merging => {
                // The first tick can come at once.
                *self = Self::Merging { skipped: std::mem::take(skipped), ticks: FORCE + 1 };
            }
            Self::Merging { skipped, .. } if !is_merging => {
                *self = Self::Alone { skipped: std::mem::take(skipped) };
            }
            _ => {}
        }
    }

    pub(crate) fn on_tick(&mut self) {
        if let Self::Merging { ticks, .. } = self {
            *ticks = ticks.saturating_sub(1);
        }
    }

    /// A node that returns can still make a quorum of the group in which it was alone.
    pub(crate) fn after_withdrawal(&self) -> Self {
        if self.is_alone() { Self::Alone { skipped: Vec::new() } } else { Self::Quorum }
    }
}

const MAX_SKIPPED: usize = 8;
