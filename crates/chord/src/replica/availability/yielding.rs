//! Lets a forced claim yield to a replica that returns while the claim runs.

use rs2p_base::NodeId;

use crate::ring::Peers;

#[derive(Debug, Default)]
pub(crate) struct Yielding {
    /// Forced attempts so far.
    attempts: u32,
    /// The replicas that the current attempt lacks.
    missing: Vec<NodeId>,
}

impl Yielding {
    pub(crate) fn on_attempt(&mut self) {
        self.missing.clear();
    }

    pub(crate) fn on_forced(&mut self, missing: impl Iterator<Item = NodeId>) {
        self.attempts = self.attempts.saturating_add(1);
        // A replica that comes and goes must not keep the range out of service.
        if self.attempts <= MAX_ATTEMPTS {
            self.missing = missing.collect();
        }
    }

    /// Whether one of the missing replicas is a sound member again.
    pub(crate) fn is_due(&self, peers: &Peers) -> bool {
        self.missing.iter().any(|id| peers.is_sound(*id))
    }
}

/// Forced claims in a row that a returning replica can end.
const MAX_ATTEMPTS: u32 = 3;
