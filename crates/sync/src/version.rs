//! All that a record says besides its key and value: its write, and the lease and the expiry that it has now.
//!
//! A new lease or expiry keeps the [stamp](crate::stamp) of the write, so it loses against the writes that have
//! replaced the value. Holding a lease gives a write no priority: preferring the earlier of two overlapping leases is
//! cyclic with three writers, and a release can arrive after the later write has been dropped.

mod bytes;

use std::cmp::{Ordering, Reverse};

use crate::owner::Owner;
use crate::stamp::{Stamp, Tick};

/// The default lease, and the one of all writes by legacy peers, in seconds.
pub(crate) const LEASE: u32 = 3_600;
/// The longest lease that counts, in seconds.
pub(crate) const LONGEST_LEASE: u32 = 24 * 3_600;

/// A write, with its latest lease and expiry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Version {
    pub(crate) stamp: Stamp,
    pub(crate) kind: Kind,
    /// What the author has knowingly replaced; `None` if it knew no write of another node.
    pub(crate) seen: Option<Seen>,
    /// The node that has the lease and signs the record. The author is the first owner.
    pub(crate) owner: Owner,
    /// Orders the leases and expiries of one write. At first, it is when the write was made.
    pub(crate) renewed: Tick,
    /// The second from which the lease counts. Users and legacy peers see it as the date.
    pub(crate) time: u64,
    pub(crate) lease: Lease,
    /// Seconds after `time` when the value expires; 0: never.
    pub(crate) ttl: u32,
}

/// How a write has got its tick. Within a tick, the greater kind wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Kind {
    /// It is the last write of a redated map, and has taken the tick of a later entry, so as not to rank below it.
    Lifted,
    /// It has [the lowest possible one](Tick::of_next_default), and was made at this time. The earlier default wins.
    Default(Reverse<Tick>),
    /// As a default or a write. It is a registration, whose holder has this token.
    Held(u64),
    /// From the clock.
    Write,
    /// From the [repair](crate::clock_repair) of a wrong clock.
    Redated,
}

/// For how long other nodes should not write a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Lease {
    /// The network has no leases.
    Unused,
    Seconds(u32),
    /// Its owner has ended it.
    Released,
}

/// Some writes of a key: the latest of their ticks, and a digest of their stamps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Seen {
    pub(crate) tick: Tick,
    pub(crate) digest: u32,
}

impl Version {
    /// Greater means that it wins. Equal versions belong to the same write, or to faulty authors.
    pub(crate) fn cmp(&self, other: &Self) -> Ordering {
        let rest = |version: &Self| (version.time, version.lease, version.ttl, version.seen);
        (self.tick(), self.kind, &self.stamp)
            .cmp(&(other.tick(), other.kind, &other.stamp))
            .then_with(|| self.renewed.cmp(&other.renewed))
            .then_with(|| other.owner.cmp(&self.owner))
            .then_with(|| rest(self).cmp(&rest(other)))
    }

    pub(crate) fn tick(&self) -> Tick {
        self.stamp.tick
    }

    /// None of its clocks is after this second.
    pub(crate) fn latest(&self) -> u64 {
        self.tick().max(self.renewed).second().max(self.time)
    }

    /// The second from which on other nodes may write, if the key is not deleted.
    pub(crate) fn lease_end(&self) -> u64 {
        match self.lease {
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

    /// The seconds from the write or its renewal until the value expires; 0: never.
    pub(crate) fn lifetime(&self) -> u32 {
        if self.ttl == 0 { 0 } else { self.ttl.saturating_add(self.lead()) }
    }

    /// The same version with this [lifetime](Self::lifetime).
    pub(crate) fn lasting(self, lifetime: u32) -> Self {
        let ttl = if lifetime == 0 { 0 } else { lifetime.saturating_sub(self.lead()).max(1) };
        Self { ttl, ..self }
    }

    /// The same version with a value that expires in this second, or as soon as possible.
    pub(crate) fn expiring_at(self, end: Option<u64>) -> Self {
        let ttl = end.map_or(0, |end| end.saturating_sub(self.time).max(1));
        Self { ttl: u32::try_from(ttl).unwrap_or(u32::MAX), ..self }
    }

    /// By how many seconds its date is after the write or its renewal. Legacy peers accept no earlier date than that of
    /// the write before.
    fn lead(&self) -> u32 {
        u32::try_from(self.time.saturating_sub(self.renewed.second())).unwrap_or(u32::MAX)
    }

    /// Whether it has this owner and this date.
    pub(crate) fn is_of(&self, owner: &Owner, time: u64) -> bool {
        self.owner == *owner && self.time == time
    }

    /// Whether its owner has only leased or repeated what another node wrote.
    pub(crate) fn is_borrowed(&self) -> bool {
        self.owner != self.stamp.author
    }
}

impl Lease {
    /// The shortest lease of the same kind of network.
    pub(crate) fn shortest(self) -> Self {
        self.min(Self::Seconds(1))
    }
}

impl Seen {
    /// `None` if there are no such writes.
    pub(crate) fn of<'a>(stamps: impl IntoIterator<Item = &'a Stamp> + Clone) -> Option<Self> {
        let tick = stamps.clone().into_iter().map(|stamp| stamp.tick).max()?;
        // Ticks count back from the latest, so single writes of one author share a digest, and a table stores it once.
        let digest = |stamp: &Stamp| {
            let mixed = (stamp.author.digest() ^ (tick.0 - stamp.tick.0)).wrapping_mul(ODD);
            (mixed >> 32) as u32
        };
        Some(Self { tick, digest: stamps.into_iter().map(digest).fold(0, u32::wrapping_add) })
    }
}

/// A factor that carries each bit of a number into its upper half.
const ODD: u64 = 0x9e37_79b9_7f4a_7c15;

/// A write, or a change of a lease, that is about to get its version. That has no expiry.
#[derive(Clone, Debug)]
pub(crate) struct Write {
    pub(crate) owner: Owner,
    pub(crate) now: Tick,
    /// As in a [`Version`], like the lease.
    pub(crate) time: u64,
    pub(crate) lease: Lease,
}

impl Write {
    /// The version of a write that beats all writes up to the tick `held`.
    pub(crate) fn over(&self, held: Tick) -> Version {
        self.at(held.of_next_write(self.now))
    }

    /// The version of a default that beats a deletion of this tick, and no later write.
    pub(crate) fn default_over(&self, deletion: Tick) -> Version {
        let (kind, tick) = (Kind::Default(Reverse(self.now)), deletion.of_next_default());
        Version { kind, renewed: tick.max(self.now), ..self.at(tick) }
    }

    /// The version of a new lease or expiry of the same write.
    pub(crate) fn renewal(&self, held: &Version) -> Version {
        Version {
            owner: self.owner.clone(),
            renewed: held.renewed.of_next_write(self.now),
            time: self.time.max(held.time),
            lease: self.lease,
            ttl: 0,
            ..held.clone()
        }
    }

    /// The version of the same write as `held`, which is dated in the future, with a tick of at most `highest`.
    pub(crate) fn redated(&self, held: &Version, highest: Tick) -> Version {
        // With a higher tick, it could beat a write that has replaced it elsewhere.
        let stamp = Stamp { tick: held.tick().min(highest), author: held.stamp.author.clone() };
        Version { stamp, kind: Kind::Redated, seen: held.seen, ..self.at(self.now) }
            .lasting(held.lifetime())
    }

    fn at(&self, tick: Tick) -> Version {
        Version {
            stamp: Stamp { tick, author: self.owner.clone() },
            kind: Kind::Write,
            seen: None,
            owner: self.owner.clone(),
            renewed: tick,
            time: self.time,
            lease: self.lease,
            ttl: 0,
        }
    }
}
