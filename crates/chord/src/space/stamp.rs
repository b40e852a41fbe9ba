//! When a write of an available ring took place, and on which side of a partition.
//!
//! Claims with a quorum continue a *branch*, within which versions order all writes whatever the clocks say. The
//! creation of a ring, and a forced claim, begin a new branch. The versions of two branches say nothing about each other, so the time decides there.

use std::cmp::Ordering;
use std::time::Duration;

use rs2p_base::Time;

use super::wire::wire_struct;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stamp {
    /// A [`hybrid_time`], above that of the write that it has replaced. For a lock, it is the token.
    pub(crate) time: u64,
    /// The name of its branch. `None` once its version was raised above another branch.
    pub(crate) branch: Option<u64>,
}

impl Stamp {
    pub(crate) fn is_after(self, time: Time) -> bool {
        self.time / PER_MILLISECOND > time.as_millis()
    }

    /// The order of two writes; `Equal` if their ranks decide.
    pub(crate) fn compare(one: Option<Self>, other: Option<Self>) -> Ordering {
        match one.zip(other) {
            Some((one, other)) if one.branch.is_none() || one.branch != other.branch => {
                one.time.cmp(&other.time)
            }
            _ => Ordering::Equal,
        }
    }

    /// The time of a write that is dated in the future, if that of the other write is credible. A wrong clock has
    /// dated it, or a write that it has replaced.
    pub(crate) fn misdated(one: Option<Self>, other: Option<Self>, now: Time) -> Option<u64> {
        let (one, other) = one.zip(other)?;
        let is_ahead = |stamp: Self| stamp.is_after(now + SKEW);
        (is_ahead(one) && !is_ahead(other) && other.time > 0).then_some(one.time)
    }
}

/// Milliseconds, followed by a counter that keeps it above `last` (Kulkarni et al., "Logical physical clocks", 2014).
/// Each `incarnation` begins to count elsewhere, so that two nodes differ within a millisecond.
pub(crate) fn hybrid_time(now: Time, incarnation: u64, last: u64) -> u64 {
    let physical = now.as_millis().min(LAST_MILLISECOND) * PER_MILLISECOND;
    (physical + incarnation % (PER_MILLISECOND / 2)).max(last.saturating_add(1))
}

wire_struct!(Stamp { time, branch });

/// Clocks that differ by less agree.
const SKEW: Duration = Duration::from_secs(1);
/// Leaves 42 of 63 bits to the milliseconds.
pub(crate) const PER_MILLISECOND: u64 = 1 << 21;
/// In the year 2109. A clock that is further ahead must leave room to count on.
pub(crate) const LAST_MILLISECOND: u64 = (1 << 42) - (1 << 32);
