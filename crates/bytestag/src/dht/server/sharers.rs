//! The nodes that have announced that they share a key.
//!
//! A node keeps these records whatever its capacity, so that a file can be found where no node has
//! room for it. Only the owner of an address can announce it, by a request with its token.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rs2p_base::Time;
use rs2p_kad::Key;

use crate::codec::packet::{Contact, MAX_SHARERS};
use crate::dht::store::Publisher;

/// The announcements of other nodes. At each limit, the oldest record makes room.
#[derive(Debug, Default)]
pub(crate) struct Sharers {
    /// By number, which is also the order of their expiry.
    records: BTreeMap<u64, Announcement>,
    next: u64,
    by_key: BTreeSet<(Key, u64)>,
    by_network: BTreeMap<Publisher, BTreeSet<u64>>,
    /// The networks by their number of records.
    by_count: BTreeSet<(usize, Publisher)>,
}

#[derive(Clone, Copy, Debug)]
struct Announcement {
    key: Key,
    node: Contact,
    expires: Time,
}

impl Sharers {
    /// Records that `node` shares `key`.
    pub(crate) fn insert(&mut self, now: Time, key: Key, node: Contact) {
        self.expire(now);
        let network = Publisher::from(node.address);
        if let Some(number) = self.displaced_under(&key, &node) {
            self.remove(number);
        }
        if let Some(number) = self.displaced_by(network) {
            self.remove(number);
        }
        self.next += 1;
        let number = self.next;
        self.records.insert(number, Announcement { key, node, expires: now + LIFETIME });
        self.by_key.insert((key, number));
        self.change(network, |numbers| numbers.insert(number));
    }

    /// The sharers of a key, the latest first.
    pub(crate) fn of(&mut self, now: Time, key: &Key) -> impl Iterator<Item = Contact> {
        self.expire(now);
        self.of_key(key).rev().map(|(_, node)| node)
    }

    /// The record of `key` that has to make room for that of `node`.
    fn displaced_under(&self, key: &Key, node: &Contact) -> Option<u64> {
        let network = Publisher::from(node.address);
        let all: Vec<_> = self.of_key(key).collect();
        let mut own = all.iter().filter(|(_, old)| Publisher::from(old.address) == network);
        let displaced = match all.iter().find(|(_, old)| old.address == node.address) {
            Some(same) => Some(same),
            None if own.clone().count() >= PER_KEY_AND_NETWORK => own.next(),
            None => all.first().filter(|_| all.len() >= MAX_SHARERS),
        };
        displaced.map(|(number, _)| *number)
    }

    /// The record of any key that has to make room for one more of `network`.
    fn displaced_by(&self, network: Publisher) -> Option<u64> {
        let own = self.by_network.get(&network).filter(|own| own.len() >= PER_NETWORK);
        let largest = self.by_count.last().filter(|_| self.records.len() >= TOTAL);
        own.or_else(|| self.by_network.get(&largest?.1))?.first().copied()
    }

    fn of_key(&self, key: &Key) -> impl DoubleEndedIterator<Item = (u64, Contact)> + use<'_> {
        let numbers = self.by_key.range((*key, 0)..=(*key, u64::MAX));
        numbers.filter_map(|(_, number)| Some((*number, self.records.get(number)?.node)))
    }

    fn expire(&mut self, now: Time) {
        while let Some((number, oldest)) = self.records.first_key_value()
            && oldest.expires <= now
        {
            self.remove(*number);
        }
    }

    fn remove(&mut self, number: u64) {
        let Some(Announcement { key, node, .. }) = self.records.remove(&number) else { return };
        self.by_key.remove(&(key, number));
        self.change(node.address.into(), |numbers| numbers.remove(&number));
    }

    fn change(&mut self, network: Publisher, change: impl FnOnce(&mut BTreeSet<u64>) -> bool) {
        let numbers = self.by_network.entry(network).or_default();
        self.by_count.remove(&(numbers.len(), network));
        change(numbers);
        if numbers.is_empty() {
            self.by_network.remove(&network);
        } else {
            self.by_count.insert((numbers.len(), network));
        }
    }
}

/// How long a record lasts: it survives three lost announcements.
const LIFETIME: Duration = Duration::from_secs(7_200);

/// Records of one key from one network.
const PER_KEY_AND_NETWORK: usize = 2;

/// Records from one network: all that one node announces.
const PER_NETWORK: usize = 8_192;

/// Records in total. The network with most of them loses one.
const TOTAL: usize = 65_536;

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use super::*;

    const NOW: Time = Time::from_secs(1_000);

    fn key(number: usize) -> Key {
        let mut bytes = [0; 20];
        bytes[..8].copy_from_slice(&(number as u64).to_be_bytes());
        Key::new(bytes)
    }

    fn node(network: u8, host: u8) -> Contact {
        Contact::new(Key::new([host; 20]), SocketAddr::from(([192, 0, network, host], 7)))
    }

    fn of(sharers: &mut Sharers, now: Time, number: usize) -> Vec<Contact> {
        sharers.of(now, &key(number)).collect()
    }

    #[test]
    fn a_record_expires_unless_it_is_renewed() {
        let mut sharers = Sharers::default();
        sharers.insert(NOW, key(1), node(1, 1));
        sharers.insert(NOW, key(1), node(2, 1));
        sharers.insert(NOW + LIFETIME / 2, key(1), node(1, 1));
        assert_eq!(of(&mut sharers, NOW + LIFETIME / 2, 1), [node(1, 1), node(2, 1)]);
        assert_eq!(of(&mut sharers, NOW + LIFETIME, 1), [node(1, 1)]);
        assert_eq!(of(&mut sharers, NOW + LIFETIME * 2, 1), []);
        assert!(sharers.by_network.is_empty() && sharers.by_count.is_empty());
    }

    #[test]
    fn one_network_takes_two_of_the_eight_places_of_a_key() {
        let mut sharers = Sharers::default();
        sharers.insert(NOW, key(1), node(1, 1));
        (0..100).for_each(|host| sharers.insert(NOW, key(1), node(2, host)));
        assert_eq!(of(&mut sharers, NOW, 1), [node(2, 99), node(2, 98), node(1, 1)]);
        (3..100).for_each(|network| sharers.insert(NOW, key(1), node(network, 1)));
        assert_eq!(of(&mut sharers, NOW, 1).len(), MAX_SHARERS);
    }

    #[test]
    fn networks_that_announce_too_much_only_displace_each_other() {
        let mut sharers = Sharers::default();
        sharers.insert(NOW, key(0), node(0, 1));
        for network in 1..=9 {
            for number in 0..PER_NETWORK + 10 {
                let number = usize::from(network) * 100_000 + number;
                sharers.insert(NOW, key(number), node(network, 1));
            }
            assert!(sharers.by_count.last().unwrap().0 <= PER_NETWORK);
        }
        assert_eq!((sharers.records.len(), sharers.by_key.len()), (TOTAL, TOTAL));
        assert_eq!(of(&mut sharers, NOW, 0), [node(0, 1)]);
    }
}
