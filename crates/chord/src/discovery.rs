//! Which node creates a ring, if the application finds the peers.

use crate::config::Partition;

/// How an application finds the other nodes of a ring.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Discovery {
    /// The mode of the ring.
    pub partition: Partition,
    /// Whether it dials given addresses.
    pub has_seeds: bool,
    /// Whether it asks a bootstrap network.
    pub uses_bootstrap: bool,
    /// Whether it asks the local network.
    pub uses_lan: bool,
}

impl Discovery {
    /// The value for [`ChordConfig::creates`](crate::ChordConfig::creates). Discovery can miss an existing ring. Two rings
    /// merge like the sides of a partition, which only availability permits.
    #[must_use]
    pub fn creates(self) -> Option<bool> {
        match self.partition {
            Partition::Availability => Some(!self.has_seeds && !self.uses_bootstrap),
            Partition::Consistency => {
                (!self.has_seeds && (self.uses_bootstrap || self.uses_lan)).then_some(false)
            }
        }
    }

    /// Whether the node creates a ring once the bootstrap network has listed so many others. That list is updated
    /// atomically, so only one of several new nodes finds it empty.
    #[must_use]
    pub fn creates_after_bootstrap(self, found: usize) -> bool {
        found == 0 && !self.has_seeds && self.partition == Partition::Availability
    }
}
