//! The order of all writes of a key.
//!
//! Each write carries a *term*, and the highest term wins. The author chooses the term, and nothing that a node
//! learns later changes it: all nodes order the same writes in the same way, whatever they hear first.
//!
//! A term is a hybrid logical clock that ticks once in each period: one hour in networks with leases, one
//! second in others. The term of a write is at least the current tick. If another node takes over a key, or a
//! node writes a key that was free, the term is also higher than that of the write it replaces.
//!
//! Of two writes in the same term, which only happen if neither author knew of the other one, these win, in
//! this order: the owner that started earlier, the smaller owner, the later time, and the higher count in `seq`.
//!
//! A change of a lease keeps the term, so that it loses against the writes that have replaced the value. So does the
//! placeholder of a lock.
//!
//! - **Versions decide, not the order of arrival.** Legacy peers judge a write by what they hold
//!   when it arrives, so they can differ permanently. Comparing the intervals of leases would need
//!   no terms, but that order is cyclic, and replaced values could return. Vector clocks would grow
//!   with the network, and still need a rule for conflicts.
//! - **Versions follow the array of a message**, where legacy peers ignore but relay them. A
//!   separate message could be lost alone, and an additional packet would make legacy peers ignore
//!   the write.

use std::cmp::Ordering;

use crate::owner::Owner;

/// The default lease, and the one of all writes by legacy peers, in seconds.
pub(crate) const LEASE: u32 = 3_600;
/// The longest lease that counts, in seconds.
pub(crate) const LONGEST_LEASE: u32 = 24 * 3_600;
/// Instead of a lease: its owner has released it.
pub(crate) const RELEASED: u32 = u32::MAX;

/// Terms in a period. More takeovers than this within an hour would make terms run ahead of the clock.
pub(crate) const TERMS: u64 = 1 << 20;

/// A start before that of every redated value, so that the time decides among the renewals that get it. It leaves
/// room for the changes that lower it.
pub(crate) const BEFORE_REDATED: u64 = 1 << 20;

/// The base of deltas to a key of which their first author knew nothing.
pub(crate) const NO_BASE: u32 = 0;
/// The number of different bases.
pub(crate) const BASES: u32 = 1 << 20;

/// In `seq`: the value results from deltas. The lower bits are their base, and a count below [`COUNTS`].
const DELTA: u32 = 1 << 31;
/// In `seq`: the owner has only leased the value, which another node wrote.
const BORROWED: u32 = 1 << 30;
const COUNTS: u32 = 1 << 10;

/// When and by whom a key was written, and for how long other nodes should not write it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Stamp {
    pub(crate) term: u64,
    /// Since when the owner has held the key without interruption, in seconds.
    pub(crate) start: u64,
    pub(crate) owner: Owner,
    /// When it was written, in seconds.
    pub(crate) time: u64,
    /// Distinguishes writes of the owner in the same second. Its high bits say how the value came about.
    pub(crate) seq: u32,
    /// In seconds, or [`RELEASED`]; 0 in networks without leases.
    pub(crate) lease: u32,
    /// Seconds after `time` when the value expires; 0: never.
    pub(crate) ttl: u32,
}

impl Stamp {
    /// Greater means that it wins. Equal stamps belong to the same write, or to faulty authors.
    pub(crate) fn cmp(&self, other: &Self) -> Ordering {
        let by_term = self.term.cmp(&other.term);
        by_term
            .then_with(|| other.start.cmp(&self.start))
            .then_with(|| other.owner.cmp(&self.owner))
            .then_with(|| self.time.cmp(&other.time))
            // Other nodes can merge a delta into a write, which sets high bits. The owner's next write still wins.
            .then_with(|| self.short_count().cmp(&other.short_count()))
            .then_with(|| self.seq.cmp(&other.seq))
            .then_with(|| self.lease.cmp(&other.lease))
            .then_with(|| self.ttl.cmp(&other.ttl))
    }

    /// The second from which on other nodes may write, if the key is not deleted.
    pub(crate) fn lease_end(&self) -> u64 {
        match self.lease {
            0 | RELEASED => self.time,
            lease => self.time.saturating_add(lease.min(LONGEST_LEASE).into()).saturating_add(1),
        }
    }

    /// The second in which the value expires.
    pub(crate) fn expiry(&self) -> Option<u64> {
        (self.ttl > 0).then(|| self.time.saturating_add(self.ttl.into()))
    }

    /// Whether this owner wrote it at this time, in seconds.
    pub(crate) fn is_of(&self, owner: &Owner, time: u64) -> bool {
        self.owner == *owner && self.time == time
    }

    /// If the value results from deltas: a digest of the record that the first of them changed.
    pub(crate) fn base(&self) -> Option<u32> {
        (self.seq & DELTA != 0).then_some(self.seq / COUNTS % BASES)
    }

    /// The same, for a value that results from deltas with this base.
    pub(crate) fn with_base(self, base: u32) -> Self {
        let count = self.short_count();
        Self { seq: DELTA | (self.seq & BORROWED) | (base * COUNTS) | count, ..self }
    }

    /// Whether the owner has only leased a value that another node wrote.
    pub(crate) fn is_borrowed(&self) -> bool {
        self.seq & BORROWED != 0
    }

    /// How many writes the owner has made before in the same second.
    pub(crate) fn count(&self) -> u32 {
        self.seq % self.counts()
    }

    /// The count, as far as the result of deltas has room for it.
    fn short_count(&self) -> u32 {
        self.count().min(COUNTS - 1)
    }

    fn counts(&self) -> u32 {
        if self.base().is_some() { COUNTS } else { BORROWED }
    }

    /// The `seq` of the owner's next record of this kind at `time`. `None`: that second has no more numbers.
    fn next_seq(&self, time: u64) -> Option<u32> {
        if time > self.time {
            return Some(self.seq - self.count());
        }
        (self.count() + 1 < self.counts()).then(|| self.seq + 1)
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
}

/// The lowest term of a write at this time, in seconds.
pub(crate) fn first_term(time: u64, leasing: bool) -> u64 {
    let period = if leasing { LEASE.into() } else { 1 };
    (time / period).saturating_mul(TERMS)
}

/// The highest term that nodes accept at this time, in seconds. Takeovers can carry a term into the next
/// period, but not far into it.
pub(crate) fn highest_term(time: u64, leasing: bool) -> u64 {
    first_term(time, leasing).saturating_add(2 * TERMS - 1)
}

/// A write that is about to get its stamp.
#[derive(Clone, Debug)]
pub(crate) struct Write<'a> {
    pub(crate) owner: &'a Owner,
    /// In seconds.
    pub(crate) time: u64,
    /// In seconds, 0 in networks without leases.
    pub(crate) lease: u32,
    /// Seconds until the value expires; 0: never.
    pub(crate) ttl: u32,
}

impl Write<'_> {
    /// The stamp of a write to a key of which nothing is known.
    pub(crate) fn first(&self) -> Stamp {
        self.stamp(first_term(self.time, self.lease > 0), self.time, self.time, 0)
    }

    /// The stamp of a write to a key of which nothing is known, which loses against every other write. It only beats
    /// the deletions that are `forgotten`, up to that term: its start is older than theirs.
    pub(crate) fn lowest(&self, forgotten: u64) -> Stamp {
        const DECADE: u64 = 3_650 * 24 * 3_600;
        let term = forgotten.min(first_term(self.time, self.lease > 0).saturating_add(TERMS));
        self.stamp(term, self.time - DECADE.min(self.time / 2), self.time, 0)
    }

    /// The stamp of a write that replaces another one, and so wins over it. `is_free`: the lease of that one
    /// has ended.
    pub(crate) fn over(&self, held: &Stamp, is_free: bool) -> Stamp {
        let tick = first_term(self.time, self.lease > 0);
        let next_term = tick.max(held.term.saturating_add(1));
        if !self.continues(held, is_free) {
            return self.stamp(next_term, self.time, self.time, 0);
        }
        let time = self.time.max(held.time);
        // Other nodes can lower the start of a merged or borrowed value, so only a term is sure to beat it.
        let is_plain = held.base().is_none() && !held.is_borrowed();
        match held.next_seq(time).filter(|_| is_plain) {
            Some(seq) => self.stamp(tick.max(held.term), held.start, time, seq),
            None => self.stamp(next_term, held.start, time, 0),
        }
    }

    /// As [`over`](Self::over), for a delta with this base.
    pub(crate) fn delta_over(&self, held: &Stamp, is_free: bool, base: u32) -> Stamp {
        let (tick, time) = (first_term(self.time, self.lease > 0), self.time.max(held.time));
        let continues = self.continues(held, is_free) && !held.is_borrowed();
        let continues = continues && held.base().is_none_or(|it| it == base);
        match held.next_seq(time).filter(|_| continues) {
            Some(seq) => self.stamp(tick.max(held.term), held.start, time, seq).with_base(base),
            None => self.over(held, is_free).with_base(base),
        }
    }

    /// The stamp of a new lease of the same value: it wins over `held`, by as little as the order allows.
    pub(crate) fn renewal(&self, held: &Stamp) -> Stamp {
        let (time, kind) = (self.time.max(held.time), held.seq - held.count());
        if held.owner == *self.owner {
            return match held.next_seq(time) {
                Some(seq) => self.stamp(held.term, held.start, time, seq),
                None => self.stamp(held.term, held.start, time + 1, kind),
            };
        }
        Stamp { seq: kind | BORROWED, ..self.just_over(held, true) }
    }

    /// The stamp of a write that wins over `held` within its term. A placeholder must not count as borrowed, because
    /// rs2p 0.1.0 would then repeat the deletion that it replaces.
    pub(crate) fn just_over(&self, held: &Stamp, is_borrowed: bool) -> Stamp {
        let (time, seq) = (self.time.max(held.time), if is_borrowed { BORROWED } else { 0 });
        match held.start.checked_sub(1) {
            Some(start) => self.stamp(held.term, start, time, seq),
            // After a billion of these, or from a faulty author.
            None => self.stamp(held.term.saturating_add(1), time, time, seq),
        }
    }

    /// The stamp of the same value as `held`, which is dated in the future. `highest` is the term of a new write.
    pub(crate) fn redated(&self, held: &Stamp, highest: u64) -> Stamp {
        let borrowed = if held.owner == *self.owner { 0 } else { BORROWED };
        let seq = (held.seq - held.count()) | borrowed;
        if held.term >= highest {
            return self.stamp(highest, self.time, self.time, seq);
        }
        // In a higher term, it could beat a write that has replaced it elsewhere. The start moves back as far as the
        // time does, so a copy from a backup, which is redated later, loses against this one and the writes after it.
        let start = match held.start {
            BEFORE_REDATED => BEFORE_REDATED,
            start => start.saturating_sub(held.time.saturating_sub(self.time).max(1)),
        };
        self.stamp(held.term, start.min(self.time), self.time, seq)
    }

    fn continues(&self, held: &Stamp, is_free: bool) -> bool {
        held.owner == *self.owner && (self.lease == 0 || !is_free)
    }

    fn stamp(&self, term: u64, start: u64, time: u64, seq: u32) -> Stamp {
        let Self { lease, ttl, .. } = *self;
        Stamp { term, start, owner: self.owner.clone(), time, seq, lease, ttl }
    }
}

#[cfg(test)]
mod tests;
