//! What rs2p 0.1.2 and earlier keep in the high bits of [`Stamp::seq`].

use crate::stamp::Stamp;

/// The base of deltas to a key of which their first author knew nothing.
pub(crate) const NO_BASE: u32 = 0;
/// The number of different bases.
pub(crate) const BASES: u32 = 1 << 20;

/// The value results from deltas. The lower bits are their base, and a count below [`COUNTS`].
const DELTA: u32 = 1 << 31;
/// The owner has only leased the value, which another node wrote.
pub(crate) const BORROWED: u32 = 1 << 30;
pub(crate) const COUNTS: u32 = 1 << 10;

impl Stamp {
    /// The place of `seq` in the order. Other nodes can set its high bits, and the owner's next write still wins.
    pub(crate) fn rank_of_seq(&self) -> (u32, u32) {
        (self.short_count(), self.seq)
    }

    /// How many writes the owner has made before in the same second.
    pub(crate) fn count(&self) -> u32 {
        self.seq % self.counts()
    }

    /// The high bits.
    pub(crate) fn marks(&self) -> u32 {
        self.seq - self.count()
    }

    /// The `seq` of the owner's next record with the same marks at `time`. `None`: that second has no more numbers.
    pub(crate) fn next_seq(&self, time: u64) -> Option<u32> {
        if time > self.time {
            return Some(self.marks());
        }
        (self.count() + 1 < self.counts()).then(|| self.seq + 1)
    }

    /// If the value results from deltas: a digest of the record that the first of them changed.
    pub(crate) fn base(&self) -> Option<u32> {
        (self.seq & DELTA != 0).then_some(self.seq / COUNTS % BASES)
    }

    /// This stamp, marked as the result of deltas with this base.
    pub(crate) fn with_base(self, base: u32) -> Self {
        let count = self.short_count();
        Self { seq: DELTA | (self.seq & BORROWED) | (base * COUNTS) | count, ..self }
    }

    /// Whether the maps of two records both lack deltas that the other one can have, and so are to be united. They
    /// have the same base, or one was built from nothing and cannot have been replaced by the other.
    pub(crate) fn is_sibling(&self, other: &Self) -> bool {
        let is_unaware = |one: &Self, other: &Self| {
            one.base() == Some(NO_BASE) && (one.cmp(other).is_gt() || one.start > other.time)
        };
        (self.base().is_some() && self.base() == other.base())
            || is_unaware(self, other)
            || is_unaware(other, self)
    }

    fn short_count(&self) -> u32 {
        self.count().min(COUNTS - 1)
    }

    fn counts(&self) -> u32 {
        if self.base().is_some() { COUNTS } else { BORROWED }
    }
}
