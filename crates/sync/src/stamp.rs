//! The order of writes: the later one wins.
//!
//! Each write has a [`Stamp`]: a tick of a hybrid logical clock, and its author. The author chooses the tick, and
//! nothing that a node learns later changes it. So all nodes order the same writes in the same way, whatever they
//! hear first.
//!
//! A write takes the present millisecond, unless the write that it replaces has that tick or a later one. It then
//! counts on from there. So it beats all that its author had seen, and all that was written at an earlier time.

use std::cmp::Ordering;

use rs2p_base::Time;

use crate::owner::Owner;

/// When a write was made, and by whom.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Stamp {
    pub(crate) tick: Tick,
    pub(crate) author: Owner,
}

impl Ord for Stamp {
    /// The later tick wins. Within a tick, the smaller id does, as with py2p and js2p.
    fn cmp(&self, other: &Self) -> Ordering {
        self.tick.cmp(&other.tick).then_with(|| other.author.cmp(&self.author))
    }
}

impl PartialOrd for Stamp {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// A reading of the clock: the milliseconds since 1970, times [`PER_MILLISECOND`], plus a count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Tick(pub(crate) u64);

/// No node writes a key so often, so the ticks of a busy key do not run ahead of the time.
const PER_MILLISECOND: u64 = 1 << 16;

impl Tick {
    /// Before all writes.
    pub(crate) const ZERO: Self = Self(0);

    /// The first tick of a millisecond.
    pub(crate) fn at(time: Time) -> Self {
        Self(time.as_millis().saturating_mul(PER_MILLISECOND))
    }

    /// The first tick of a second.
    pub(crate) fn at_second(second: u64) -> Self {
        Self(second.saturating_mul(1_000 * PER_MILLISECOND))
    }

    /// The millisecond in which it lies.
    pub(crate) fn millisecond(self) -> u64 {
        self.0 / PER_MILLISECOND
    }

    /// The second in which it lies.
    pub(crate) fn second(self) -> u64 {
        self.millisecond() / 1_000
    }

    /// The tick of a write that is made `now`, and replaces a write of this tick. It leaves one tick free for a
    /// default.
    pub(crate) fn of_next_write(self, now: Self) -> Self {
        now.max(Self(self.0.saturating_add(2)))
    }

    /// The tick of a default that follows a deletion of this tick. It beats that deletion, and loses against each write
    /// that does so too.
    pub(crate) fn of_next_default(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

#[cfg(test)]
mod tests;
