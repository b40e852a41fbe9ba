//! What an available ring adds to the consensus. Four decisions separate it from a consistent one:
//!
//! | decision | an available ring | its state |
//! | --- | --- | --- |
//! | [`Partition::forces_claims`] | takes a range without a quorum | `footing`, `yielding` |
//! | [`Partition::has_branches`] | merges what two owners of a range wrote | `history`, `branches`, `orphans` |
//! | [`Partition::has_read_leases`] | reads without a round | `leases`, `renewals` |
//! | [`Partition::has_volatile_writes`] | continues on disks that fail | `volatile` |
//!
//! To audit a consistent ring, read each of them as `false`, and skip this folder. Such a ring forces a
//! claim only in a [recovery](super::recovery), with which its operator accepts a loss.

mod branches;
pub(super) mod footing;
pub(super) mod history;
pub(super) mod leases;
pub(super) mod orphans;
pub(super) mod renewals;
pub(super) mod volatile;
pub(super) mod yielding;

use crate::config::Partition;

impl Partition {
    /// Whether a claimant that finds no quorum takes its range all the same, after a wait.
    pub(crate) fn forces_claims(self) -> bool {
        self == Self::Availability
    }

    /// Whether a range can have had two owners at once, so that epochs alone do not order its writes.
    pub(super) fn has_branches(self) -> bool {
        self.forces_claims()
    }

    /// Whether an owner answers reads alone until its lease expires, so that a takeover has to wait for that.
    pub(super) fn has_read_leases(self) -> bool {
        self == Self::Availability
    }

    /// Whether a replica whose disk fails still votes and stores, in memory.
    pub(super) fn has_volatile_writes(self) -> bool {
        self == Self::Availability
    }
}
