//! The order of all writes of a key.
//!
//! Each write carries a *term*, and the highest term wins. The author chooses the term, and nothing that a node
//! learns later changes it: all nodes order the same writes in the same way, whatever they hear first.
//!
//! A term is a hybrid logical clock: at least the first term of the write's second, and higher than the term of what
//! its author held, except within a [burst](BURST) of one owner. So a write beats all that its author had seen. It also
//! beats the writes of earlier seconds, unless their terms have run ahead of the clock.
//!
//! Within a term, these win, in this order: the lower `start`, the smaller owner, the later time, the higher `seq`,
//! the larger `lease`, and the larger `ttl`.
//!
//! A change of a lease keeps the term, so that it loses against the writes that have replaced the value. So does the
//! placeholder of a lock.
//!
//! - **Versions decide, not the order of arrival.** Legacy peers judge a write by what they hold
//!   when it arrives, so they can differ permanently.
//! - **Holding a lease gives a write no priority.** Preferring the earlier of two overlapping leases is cyclic with three
//!   writers. And a release can arrive after the later write has been dropped.
//! - **Versions follow the array of a message**, where legacy peers ignore but relay them. A
//!   separate message could be lost alone, and an additional packet would make legacy peers ignore
//!   the write.

pub(crate) mod marks;

use std::cmp::Ordering;

use self::marks::{BORROWED, REDATED};
pub(crate) use self::marks::{Kind, Lease, Start};
use crate::owner::Owner;

/// The default lease, and the one of all writes by legacy peers, in seconds.
pub(crate) const LEASE: u32 = 3_600;
/// The longest lease that counts, in seconds.
pub(crate) const LONGEST_LEASE: u32 = 24 * 3_600;

/// Terms in a period: an hour in networks with leases, a second in others.
pub(crate) const TERMS: u64 = 1 << 20;
/// Terms in each second of an hour. More changes of hands make the terms of a key run ahead of the clock.
pub(crate) const PER_SECOND: u64 = 256;
/// After so many writes in a row within a second, those of an owner share a term.
const BURST: u32 = 16;

/// When and by whom a key was written, and for how long other nodes should not write it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Stamp {
    pub(crate) term: u64,
    /// The time of the write that its author held, or its own if there was none. A change that has to win within
    /// the term lowers it.
    pub(crate) start: u64,
    pub(crate) owner: Owner,
    /// When it was written, in seconds.
    pub(crate) time: u64,
    /// Distinguishes writes of the owner in the same second.
    pub(crate) seq: u32,
    /// A [`Lease`].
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
            .then_with(|| self.rank_of_seq().cmp(&other.rank_of_seq()))
            .then_with(|| self.lease.cmp(&other.lease))
            .then_with(|| self.ttl.cmp(&other.ttl))
    }

    /// The second from which on other nodes may write, if the key is not deleted.
    pub(crate) fn lease_end(&self) -> u64 {
        match self.to_lease() {
            Lease::Unused | Lease::Released => self.time,
            Lease::Seconds(lease) => {
                self.time.saturating_add(lease.min(LONGEST_LEASE).into()).saturating_add(1)
            }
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

    /// The second in which the value was written. Unlike `time`, it stays when the lease changes.
    pub(crate) fn written(&self) -> u64 {
        let period = period(self.lease > 0);
        let second = (self.term % TERMS / PER_SECOND).min(period - 1);
        (self.term / TERMS * period + second).min(self.time)
    }

    /// Where it lies among the writes of all owners, whatever its lease.
    pub(crate) fn moment(&self) -> (u64, u64, u32) {
        (self.term, self.time, self.count())
    }

    /// Whether its author knew nothing of the key.
    pub(crate) fn is_first(&self) -> bool {
        self.start == self.time && self.term == first_term(self.time, self.lease > 0)
    }

    /// Whether its author certainly had not seen a write that it beats.
    pub(crate) fn is_unaware_of(&self, other: &Self) -> bool {
        if self.term == other.term {
            return true;
        }
        match self.to_start() {
            Start::Seen(second) => self.is_first() || second < other.written(),
            Start::Rank => false,
        }
    }
}

/// Seconds in a period.
pub(crate) fn period(leasing: bool) -> u64 {
    if leasing { LEASE.into() } else { 1 }
}

/// The lowest term of a write at this time, in seconds.
pub(crate) fn first_term(time: u64, leasing: bool) -> u64 {
    let period = period(leasing);
    (time / period).saturating_mul(TERMS).saturating_add(time % period * PER_SECOND)
}

/// The highest term that nodes accept at this time, in seconds: the last one of the next period.
pub(crate) fn highest_term(time: u64, leasing: bool) -> u64 {
    first_term(time - time % period(leasing), leasing).saturating_add(2 * TERMS - 1)
}

/// The term of a write that has to beat others whose terms are unknown, or too high: one in the next second.
pub(crate) fn ceiling(time: u64, leasing: bool) -> u64 {
    first_term(time.saturating_add(1), leasing).saturating_add(PER_SECOND / 2)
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
        let term = forgotten.min(ceiling(self.time, self.lease > 0));
        self.stamp(term, self.time - DECADE.min(self.time / 2), self.time, 0)
    }

    /// The stamp of a write that wins over `held`. `is_alike`: both are deltas, or neither is, so they can share a term.
    pub(crate) fn over(&self, held: &Stamp, is_alike: bool) -> Stamp {
        let is_own = held.owner == *self.owner;
        let time = if is_own { self.time.max(held.time) } else { self.time };
        // Only an unbroken run of this owner's plain writes is counted.
        let seq = if is_own && held.marks() == 0 { held.next_seq(time).unwrap_or(0) } else { 0 };
        // The rest of a burst shares a term, so that the terms of a busy key do not run ahead of the clock.
        if is_alike && seq >= BURST {
            return self.stamp(held.term, held.start, time, seq);
        }
        // This is the step of the hybrid logical clock.
        let term = first_term(time, self.lease > 0).max(held.term.saturating_add(1));
        let start = held.time.min(time);
        self.stamp(term, start, time, seq)
    }

    /// The stamp of a new lease of the same value: it wins over `held`, by as little as the order allows.
    pub(crate) fn renewal(&self, held: &Stamp) -> Stamp {
        let time = self.time.max(held.time);
        let marks = held.marks();
        if held.owner == *self.owner {
            return match held.next_seq(time) {
                Some(seq) => self.stamp(held.term, held.start, time, seq),
                // No higher `seq` is left in this second, so the next second has to win.
                None => self.stamp(held.term, held.start, time + 1, marks),
            };
        }
        Stamp { seq: marks | BORROWED, ..self.just_over(held, true) }
    }

    /// The stamp of a write that wins over `held` within its term. A placeholder must not count as borrowed, because
    /// rs2p 0.1.0 would then repeat the deletion that it replaces.
    pub(crate) fn just_over(&self, held: &Stamp, is_borrowed: bool) -> Stamp {
        let time = self.time.max(held.time);
        let seq = if is_borrowed { BORROWED } else { 0 };
        match held.start.checked_sub(1) {
            // Within a term, the lower start wins.
            Some(start) => self.stamp(held.term, start, time, seq),
            // The start is 0 only after a billion such writes, or if its author is faulty.
            None => self.stamp(held.term.saturating_add(1), time, time, seq),
        }
    }

    /// The stamp of the same value as `held`, which is dated in the future. `highest` is the term of a new write.
    pub(crate) fn redated(&self, held: &Stamp, highest: u64) -> Stamp {
        let borrowed = if held.owner == *self.owner { 0 } else { BORROWED };
        // In a higher term, it could beat a write that has replaced it elsewhere.
        let term = held.term.min(highest);
        let start = held.start.min(REDATED).min(self.time);
        self.stamp(term, start, self.time, held.marks() | borrowed)
    }

    fn stamp(&self, term: u64, start: u64, time: u64, seq: u32) -> Stamp {
        let Self { lease, ttl, .. } = *self;
        Stamp { term, start, owner: self.owner.clone(), time, seq, lease, ttl }
    }
}

#[cfg(test)]
mod tests;
