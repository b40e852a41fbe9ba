//! The addresses through which a node joins and rejoins its network.

use std::collections::VecDeque;
use std::net::SocketAddr;

use rand::Rng;
use rand::seq::SliceRandom as _;
use rs2p_base::Endpoint;

use crate::codec::address::{self, IpVersions};

/// Where other nodes may be found when none is known.
#[derive(Debug)]
pub(crate) struct Bootstrap {
    /// As the user gave them: kept for ever.
    seeds: Vec<Endpoint>,
    /// What the names among them stood for when they were last resolved.
    resolved: Vec<SocketAddr>,
    /// Contacts that no longer answer, the latest last.
    lost: VecDeque<SocketAddr>,
    ip_versions: IpVersions,
}

impl Bootstrap {
    pub(crate) fn new(seeds: Vec<Endpoint>, ip_versions: IpVersions) -> Self {
        let mut this = Self { seeds, resolved: Vec::new(), lost: VecDeque::new(), ip_versions };
        this.seeds.truncate(MAX_SEEDS);
        this
    }

    /// Adds a seed; whether it is new, and there was room.
    pub(crate) fn add_seed(&mut self, seed: Endpoint) -> bool {
        let is_new = self.seeds.len() < MAX_SEEDS && !self.seeds.contains(&seed);
        if is_new {
            self.seeds.push(seed);
        }
        is_new
    }

    /// The seeds whose names have to be resolved.
    pub(crate) fn names(&self) -> impl Iterator<Item = &Endpoint> {
        self.seeds.iter().filter(|seed| matches!(seed, Endpoint::Name(..)))
    }

    /// What the names stand for now. A name that cannot be resolved for a while keeps the addresses
    /// it had.
    pub(crate) fn set_resolved(&mut self, addresses: &[SocketAddr]) {
        if !addresses.is_empty() {
            self.resolved = addresses.iter().copied().map(address::canonical).collect();
            self.resolved.truncate(MAX_SEEDS);
        }
    }

    /// Remembers a contact that does not answer: after an outage it is the way back.
    pub(crate) fn note_lost(&mut self, address: SocketAddr) {
        self.lost.retain(|known| *known != address);
        self.lost.push_back(address);
        if self.lost.len() > MAX_LOST {
            self.lost.pop_front();
        }
    }

    /// Contacts that no longer answer, the latest first.
    pub(crate) fn lost(&self) -> impl Iterator<Item = &SocketAddr> {
        self.lost.iter().rev()
    }

    /// The addresses of all seeds, as far as names could be resolved.
    fn seed_addresses(&self) -> impl Iterator<Item = SocketAddr> {
        let given = self.seeds.iter().filter_map(|seed| match seed {
            Endpoint::Socket(address) => Some(address::canonical(*address)),
            Endpoint::Name(..) => None,
        });
        given.chain(self.resolved.iter().copied())
    }

    /// All addresses there are.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = SocketAddr> {
        self.seed_addresses().chain(self.lost.iter().copied())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.seeds.is_empty() && self.lost.is_empty()
    }

    /// Up to `count` addresses to try next, other ones each time if there are more: half of them
    /// seeds, as long as there are lost contacts for the other half.
    pub(crate) fn choose(
        &self,
        count: usize,
        rng: &mut impl Rng,
        is_wanted: impl Fn(&SocketAddr) -> bool,
    ) -> Vec<SocketAddr> {
        let is_usable =
            |address: &SocketAddr| self.ip_versions.reach(address) && is_wanted(address);
        let mut seeds: Vec<_> = self.seed_addresses().collect();
        seeds.retain(is_usable);
        seeds.sort_unstable();
        seeds.dedup();
        seeds.shuffle(rng);
        let mut lost: Vec<_> = self.lost.iter().copied().collect();
        lost.retain(|address| is_usable(address) && !seeds.contains(address));
        lost.shuffle(rng);
        seeds.truncate(count - lost.len().min(count / 2));
        lost.truncate(count - seeds.len());
        seeds.append(&mut lost);
        seeds
    }
}

/// Seeds, and addresses of their names, at most. Any further ones are ignored.
const MAX_SEEDS: usize = 1_024;

/// Lost contacts that are remembered.
const MAX_LOST: usize = 64;

#[cfg(test)]
mod tests {
    use rand::SeedableRng as _;
    use rand::rngs::Xoshiro256PlusPlus;

    use super::*;

    fn at(port: u16) -> SocketAddr {
        SocketAddr::from(([192, 0, 2, 1], port))
    }

    #[test]
    fn every_seed_has_its_turn_and_lost_contacts_have_half_of_the_places() {
        let seeds = (1..=300).map(|port| at(port).into()).collect();
        let mut book = Bootstrap::new(seeds, IpVersions::V4);
        for port in 1_000..1_100 {
            book.note_lost(at(port));
        }
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(1);
        let mut tried = std::collections::BTreeSet::new();
        for _ in 0..200 {
            let chosen = book.choose(32, &mut rng, |_| true);
            assert_eq!(chosen.iter().filter(|address| address.port() >= 1_000).count(), 16);
            assert_eq!(chosen.len(), 32);
            tried.extend(chosen);
        }
        assert_eq!(tried.len(), 300 + MAX_LOST);
    }

    #[test]
    fn a_name_keeps_its_addresses_while_it_cannot_be_resolved() {
        let name = Endpoint::new("seed.test", 7).unwrap();
        let mut book = Bootstrap::new(vec![name.clone()], IpVersions::V4);
        assert!(book.names().eq([&name]));
        book.set_resolved(&[at(7), "[2001:db8::1]:7".parse().unwrap()]);
        book.set_resolved(&[]);
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(1);
        assert_eq!(book.choose(32, &mut rng, |_| true), [at(7)], "there is no socket for IPv6");
    }
}
