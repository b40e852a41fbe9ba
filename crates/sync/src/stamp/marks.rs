//! What the numbers of a stamp stand for. Their bytes and their order are those of earlier releases, and only this module
//! and its parent know the marks in them.

use crate::stamp::Stamp;

/// What [`Stamp::lease`] says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lease {
    /// The network has no leases.
    Unused,
    Seconds(u32),
    /// Its owner has ended it.
    Released,
}

/// What the high bits of [`Stamp::seq`] say.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A write of its owner.
    Written,
    /// The owner has only leased or repeated what another node wrote.
    Borrowed,
    /// A [whole map](crate::whole_maps): the result of deltas, with a digest of the record that the first one changed.
    WholeMap { base: u32, is_borrowed: bool },
}

/// What [`Stamp::start`] says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Start {
    /// The second of the record that the author held, or of the write itself if there was none.
    Seen(u64),
    /// Only a rank within the term: the write was borrowed, merged or redated.
    Rank,
}

impl From<Lease> for u32 {
    fn from(lease: Lease) -> Self {
        match lease {
            Lease::Unused => 0,
            Lease::Seconds(seconds) => seconds,
            Lease::Released => RELEASED,
        }
    }
}

pub(super) const RELEASED: u32 = u32::MAX;
/// The start of a redated write. It is the same whenever that happens, and leaves room for the changes that lower it.
pub(super) const REDATED: u64 = 1 << 20;

/// The base of deltas to a key of which their first author knew nothing.
pub(crate) const NO_BASE: u32 = 0;
/// The number of different bases.
pub(crate) const BASES: u32 = 1 << 20;

/// The value results from deltas. The lower bits are their base, and a count below [`COUNTS`].
const DELTA: u32 = 1 << 31;
/// The owner has only leased the value, which another node wrote.
pub(super) const BORROWED: u32 = 1 << 30;
pub(super) const COUNTS: u32 = 1 << 10;

impl Stamp {
    pub(crate) fn to_lease(&self) -> Lease {
        match self.lease {
            0 => Lease::Unused,
            RELEASED => Lease::Released,
            seconds => Lease::Seconds(seconds),
        }
    }

    pub(crate) fn with_lease(self, lease: Lease) -> Self {
        Self { lease: lease.into(), ..self }
    }

    pub(crate) fn kind(&self) -> Kind {
        let is_borrowed = self.seq & BORROWED != 0;
        match (self.seq & DELTA != 0, is_borrowed) {
            (true, _) => Kind::WholeMap { base: self.seq / COUNTS % BASES, is_borrowed },
            (false, true) => Kind::Borrowed,
            (false, false) => Kind::Written,
        }
    }

    /// It keeps its count, as far as that fits.
    pub(crate) fn with_kind(self, kind: Kind) -> Self {
        let seq = match kind {
            Kind::Written => self.count(),
            Kind::Borrowed => BORROWED | self.count(),
            Kind::WholeMap { base, is_borrowed } => {
                debug_assert!(base < BASES, "the digest of a base fits into its bits of `seq`");
                let borrowed = if is_borrowed { BORROWED } else { 0 };
                DELTA | borrowed | (base * COUNTS) | self.short_count()
            }
        };
        Self { seq, ..self }
    }

    pub(crate) fn to_start(&self) -> Start {
        match self.kind() {
            Kind::Written if self.start > REDATED => Start::Seen(self.start),
            _ => Start::Rank,
        }
    }

    /// Whether it is that of a redated write, or was made to beat one.
    pub(crate) fn is_redated(&self) -> bool {
        self.start <= REDATED
    }

    /// It also beats the same write as a node has redated it.
    pub(crate) fn over_redated(self) -> Self {
        Self { start: self.start.min(REDATED), ..self }
    }

    /// The place of `seq` in the order. Other nodes can set its high bits, and the owner's next write still wins.
    pub(super) fn rank_of_seq(&self) -> (u32, u32) {
        (self.short_count(), self.seq)
    }

    /// How many writes the owner has made before in the same second.
    pub(crate) fn count(&self) -> u32 {
        self.seq % self.counts()
    }

    /// Whether its owner has only leased or repeated what another node wrote.
    pub(crate) fn is_borrowed(&self) -> bool {
        matches!(self.kind(), Kind::Borrowed | Kind::WholeMap { is_borrowed: true, .. })
    }

    /// The high bits.
    pub(super) fn marks(&self) -> u32 {
        self.seq - self.count()
    }

    /// The `seq` of the owner's next record with the same marks at `time`. `None`: that second has no more numbers.
    pub(super) fn next_seq(&self, time: u64) -> Option<u32> {
        if time > self.time {
            return Some(self.marks());
        }
        (self.count() + 1 < self.counts()).then(|| self.seq + 1)
    }

    /// If the value results from deltas: a digest of the record that the first of them changed.
    pub(crate) fn base(&self) -> Option<u32> {
        if let Kind::WholeMap { base, .. } = self.kind() { Some(base) } else { None }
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
