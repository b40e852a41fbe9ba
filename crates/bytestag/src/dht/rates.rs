//! Limits the rate of datagrams from each address.

use std::net::SocketAddr;

use rs2p_base::Time;

use crate::codec::address;
use crate::recent::Recent;

/// Addresses that are watched at the same time; the one longest unheard of makes room.
const WATCHED: usize = 4_096;

/// Answers that an address may owe at the same time without being counted.
const MAX_EXPECTED: u32 = 10_000;

/// So many decompressed bytes of a datagram count as one more datagram. Pieces of values are shorter.
const CHARGED: usize = 2_048;

/// A bucket of tokens for each address: so many datagrams a second, and as many at once after a
/// pause of a second.
#[derive(Debug)]
pub(crate) struct Rates {
    per_second: i64,
    addresses: Recent<SocketAddr, Allowance, WATCHED>,
}

#[derive(Clone, Copy, Debug)]
struct Allowance {
    /// In thousandths of a datagram; less than nothing after long ones.
    left: i64,
    /// Datagrams that this node has asked for, which do not count.
    expected: u32,
    at: Time,
}

impl Rates {
    pub(crate) fn new(per_second: u32) -> Self {
        Self { per_second: per_second.into(), addresses: Recent::default() }
    }

    /// A datagram was sent there that will be answered by another one.
    pub(crate) fn expect(&mut self, now: Time, from: SocketAddr) {
        let from = address::sender(from);
        let mut allowance = self.allowance(now, from);
        allowance.expected = (allowance.expected + 1).min(MAX_EXPECTED);
        self.addresses.insert(from, allowance);
    }

    /// Whether one more datagram from there is to be read.
    pub(crate) fn admits(&mut self, now: Time, from: SocketAddr) -> bool {
        let from = address::sender(from);
        let mut allowance = self.allowance(now, from);
        let is_expected = allowance.expected > 0 && allowance.left > -1_000 * self.per_second;
        let admits = is_expected || allowance.left >= 1_000;
        if is_expected {
            allowance.expected -= 1;
        } else if admits {
            allowance.left -= 1_000;
        }
        self.addresses.insert(from, allowance);
        admits
    }

    /// So many bytes were decompressed for a datagram from there.
    pub(crate) fn charge(&mut self, now: Time, from: SocketAddr, inflated: usize) {
        self.charge_datagrams(now, from, inflated / CHARGED);
    }

    /// A request from there has cost as much as so many further datagrams.
    pub(crate) fn charge_datagrams(&mut self, now: Time, from: SocketAddr, datagrams: usize) {
        if datagrams > 0 {
            let from = address::sender(from);
            let mut allowance = self.allowance(now, from);
            allowance.left -= 1_000 * datagrams as i64;
            self.addresses.insert(from, allowance);
        }
    }

    /// What an address may send now.
    fn allowance(&self, now: Time, from: SocketAddr) -> Allowance {
        let full = self.per_second * 1_000;
        let Some(known) = self.addresses.get(&from) else {
            return Allowance { left: full, expected: 0, at: now };
        };
        let grown = (now.since(known.at).as_millis() as i64).saturating_mul(self.per_second);
        Allowance { left: known.left.saturating_add(grown).min(full), at: now, ..*known }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    fn from(host: u32, port: u16) -> SocketAddr {
        SocketAddr::new(Ipv4Addr::from(0x0a00_0000 + host).into(), port)
    }

    #[test]
    fn an_address_has_its_rate_whatever_the_port_and_recovers() {
        let mut rates = Rates::new(10);
        let now = Time::from_secs(5);
        let taken = (0..30).filter(|port| rates.admits(now, from(1, *port))).count();
        assert_eq!(taken, 10);
        assert!(rates.admits(now, from(2, 1)));
        let later = Time::from_millis(5_500);
        let taken = (0..30).filter(|port| rates.admits(later, from(1, *port))).count();
        assert_eq!(taken, 5);
    }

    #[test]
    fn what_was_asked_for_does_not_count() {
        let (mut rates, now) = (Rates::new(10), Time::from_secs(5));
        for _ in 0..100 {
            rates.expect(now, from(1, 1));
        }
        let taken = (0..200).filter(|_| rates.admits(now, from(1, 1))).count();
        assert_eq!(taken, 110);
    }

    #[test]
    fn long_datagrams_count_as_several_even_if_they_were_asked_for() {
        let (mut rates, now) = (Rates::new(100), Time::from_secs(5));
        let mut taken = 0;
        for _ in 0..1_000 {
            rates.expect(now, from(1, 1));
            if rates.admits(now, from(1, 1)) {
                rates.charge(now, from(1, 1), 64 * 1_024);
                taken += 1;
            }
        }
        assert_eq!(taken, 7, "32 each, until twice as many are used as are allowed");
        assert!(rates.admits(Time::from_secs(6), from(1, 1)));
        for _ in 0..1_000 {
            rates.charge(now, from(2, 1), 1_400);
        }
        assert!(rates.admits(now, from(2, 1)), "pieces of values cost nothing more");
    }

    #[test]
    fn no_more_addresses_are_watched_than_there_is_room_for() {
        let mut rates = Rates::new(10);
        for host in 0..WATCHED as u32 + 100 {
            assert!(rates.admits(Time::from_millis(u64::from(host)), from(host, 1)));
        }
        assert_eq!(rates.addresses.keys().count(), WATCHED);
    }
}
