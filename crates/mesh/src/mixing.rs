//! Keeps the network connected and well mixed.
//!
//! Peers lists lead to peers of peers, which produces thinly linked clusters that a few failures
//! can separate. A node therefore periodically swaps a peer for one of that peer's peers: often
//! after it has joined, then at growing intervals. The old and the new peer stay linked, so a swap
//! cannot split the network (Mahlmann and Schindelhauer, "Peer-to-peer networks based on random
//! transformations of connected regular undirected graphs", 2005).
//!
//! A partition would never heal if both sides had enough links. A node therefore keeps redialling
//! peers whose link failed, at growing intervals.

use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::Xoshiro256PlusPlus;
use rs2p_base::{CloseReason, DialId, Endpoint, Handshake, Link, LinkId, NodeId, Time, VecMap};

use crate::machine::{Mesh, Timer};
use crate::scope::is_credible;

/// How long a node waits until it swaps a link: first, and at the longest.
const REWIRE_FIRST: Duration = Duration::from_secs(2);
const REWIRE_LAST: Duration = Duration::from_secs(600);
/// How long links are looked for in the place of those that others had opened.
const EXTRA_FOR: Duration = Duration::from_secs(180);
/// How long the link that gives way is still listened to.
const UNDER_WAY: Duration = Duration::from_secs(2);

/// Peers that have fallen silent.
#[derive(Debug, Default)]
pub(crate) struct LostPeers(VecMap<Endpoint, LostPeer>);

#[derive(Debug)]
struct LostPeer {
    id: NodeId,
    since: Time,
    next: Time,
}

impl LostPeers {
    /// How many are looked for at the same time; those longest gone make room.
    const LIMIT: usize = 32;
    /// How long they are looked for.
    const FOR: Duration = Duration::from_secs(86_400);
    /// They are looked for again after an eighth of the time that they have been gone, but not
    /// sooner than this.
    const SOONEST: Duration = Duration::from_secs(10);

    /// The link to this peer has fallen silent, or was cut.
    fn note(&mut self, now: Time, address: &Endpoint, id: NodeId, rng: &mut Xoshiro256PlusPlus) {
        if self.0.contains_key(address) {
            return;
        }
        if self.0.len() == Self::LIMIT {
            let oldest = self.0.iter().min_by_key(|(_, lost)| lost.since);
            if let Some(oldest) = oldest.map(|(address, _)| address.clone()) {
                self.0.remove(&oldest);
            }
        }
        let next = now + Self::SOONEST.mul_f64(rng.random_range(0.5..1.5));
        self.0.insert(address.clone(), LostPeer { id, since: now, next });
    }

    /// It is there again, or not wanted any more.
    fn forget(&mut self, address: &Endpoint) {
        self.0.remove(address);
    }

    /// One that it is time to look for.
    fn due(&mut self, now: Time, rng: &mut Xoshiro256PlusPlus) -> Option<(Endpoint, NodeId)> {
        self.0.retain(|_, lost| now.since(lost.since) < Self::FOR);
        let due = self.0.iter().find(|(_, lost)| lost.next <= now);
        let (address, id) = due.map(|(address, lost)| (address.clone(), lost.id))?;
        if let Some(lost) = self.0.get_mut(&address) {
            let wait = (now.since(lost.since) / 8).max(Self::SOONEST);
            lost.next = now + wait.mul_f64(rng.random_range(0.75..1.25));
        }
        Some((address, id))
    }

    fn next(&self) -> Option<Time> {
        self.0.values().map(|lost| lost.next).min()
    }
}

/// The swap of a link for another.
#[derive(Debug)]
pub(crate) struct Rewire {
    /// How long until the next one.
    wait: Duration,
    /// The link that is to give way, and the dial to the peer that takes its place.
    with: Option<(LinkId, Option<DialId>)>,
    /// Links wanted beyond the usual number, in the place of those that others had opened and that
    /// have fallen silent.
    pub(crate) extra: usize,
    /// Until when they are looked for.
    extra_until: Time,
}

impl Default for Rewire {
    fn default() -> Self {
        Self { wait: REWIRE_FIRST, with: None, extra: 0, extra_until: Time::default() }
    }
}

impl Mesh {
    /// A link has ended. A peer that closed it knows what it does, but one that fell silent may
    /// still be there, beyond what came in between.
    pub(crate) fn note_lost(
        &mut self,
        now: Time,
        link: LinkId,
        remote: &Endpoint,
        peer: Option<&Handshake>,
        reason: &CloseReason,
    ) {
        let fell_silent = matches!(
            reason,
            CloseReason::Io(_) | CloseReason::Idle { .. } | CloseReason::Stalled { .. }
        );
        let Some(peer) = peer.filter(|_| fell_silent && self.bounds.max_outgoing > 0) else {
            return;
        };
        let is_there = self.peers.get(&peer.id).is_some_and(|it| it.link != link);
        let dialled = self.dialled.get(&link).map(|dialled| &dialled.to);
        let claimed = peer.address.as_ref().filter(|address| is_credible(address, remote));
        if let Some(address) = dialled.or(claimed).filter(|_| !is_there) {
            self.lost_peers.note(now, address, peer.id, &mut self.rng);
            self.timers.set(Timer::LostPeers, self.lost_peers.next());
        }
        // A circle of friends with links enough among themselves would not notice that they have
        // lost all others.
        if dialled.is_none() && self.rewire.extra < self.bounds.max_outgoing {
            self.rewire.extra += 1;
        }
        self.rewire.extra_until = now + EXTRA_FOR;
        self.rewire.wait = REWIRE_FIRST;
        if self.timers.get(&Timer::Rewire).is_some_and(|at| at > now + 2 * REWIRE_FIRST) {
            self.timers.set(Timer::Rewire, None);
            self.plan_rewire(now);
        }
    }

    /// This node has reached a node at this address.
    pub(crate) fn forget_lost(&mut self, address: &Endpoint) {
        self.lost_peers.forget(address);
        self.timers.set(Timer::LostPeers, self.lost_peers.next());
    }

    pub(crate) fn redial_lost(&mut self, now: Time) {
        while let Some((address, id)) = self.lost_peers.due(now, &mut self.rng) {
            if self.taken().binary_search(&&address).is_err() {
                self.dial_known(address, id);
            }
        }
        self.timers.set(Timer::LostPeers, self.lost_peers.next());
    }

    /// There is a peer: sooner or later another one takes its place.
    pub(crate) fn plan_rewire(&mut self, now: Time) {
        if self.timers.get(&Timer::Rewire).is_none() {
            let wait = self.rewire.wait.mul_f64(self.rng.random_range(0.75..1.25));
            self.timers.set(Timer::Rewire, Some(now + wait));
        }
    }

    /// Asks a peer whom it is linked to: one of those is to take its place.
    pub(crate) fn begin_rewire(&mut self, now: Time) {
        self.rewire.with = None;
        if self.peers.is_empty() {
            self.rewire = Rewire::default();
            return;
        }
        let candidates = self.choose_candidates();
        if self.rewire.extra_until <= now {
            self.rewire.extra = 0;
        }
        if !self.lacks_links() && !candidates.is_empty() {
            let chosen = candidates[self.rng.random_range(0..candidates.len())];
            self.rewire.with = Some((chosen, None));
            self.request_peers_of(now, chosen);
        }
        self.rewire.wait = (3 * self.rewire.wait / 2).min(REWIRE_LAST);
        self.plan_rewire(now);
    }

    /// A peer has told whom it is linked to. If this is the one asked, it gives way: at once, if it
    /// shares a peer with this node and there are too many links; else to one of its own peers.
    /// Either way this node can still reach it.
    pub(crate) fn continue_rewire(
        &mut self,
        now: Time,
        link: LinkId,
        listed: &[(Endpoint, NodeId)],
    ) {
        if self.rewire.with != Some((link, None)) {
            return;
        }
        let is_peer = |id: &NodeId| self.peers.contains_key(id);
        if self.has_too_many_links() {
            self.rewire.with = None;
            self.rewire.extra = self.rewire.extra.saturating_sub(1);
            if listed.iter().any(|(_, id)| is_peer(id)) {
                self.retire_link(now, link);
            }
            return;
        }
        let taken = self.taken();
        let is_new = |(address, id): &&(Endpoint, NodeId)| {
            !is_peer(id) && *id != self.id() && taken.binary_search(&address).is_err()
        };
        let new: Vec<&(Endpoint, NodeId)> = listed.iter().filter(is_new).collect();
        if new.is_empty() {
            self.rewire.with = None;
            return;
        }
        let mut rng = self.rng.clone();
        let (to, id) = new[rng.random_range(0..new.len())].clone();
        self.rng = rng;
        let dial = self.dial_known(to, id);
        self.rewire.with = Some((link, Some(dial)));
    }

    /// A dial has led to a peer. If it is the new one of a swap, the old one gives way.
    pub(crate) fn finish_rewire(&mut self, now: Time, dial: DialId) {
        if let Some((link, Some(new))) = self.rewire.with
            && new == dial
        {
            self.rewire.with = None;
            self.retire_link(now, link);
        }
    }

    /// The user wants this node's own link to a peer, which is there already.
    pub(crate) fn keep_by_hand(&mut self, link: LinkId) {
        if let Some(dialled) = self.dialled.get_mut(&link) {
            dialled.by_hand = true;
            dialled.is_retiring = false;
            self.timers.set(Timer::Retire(link), None);
        }
    }

    fn retire_link(&mut self, now: Time, link: LinkId) {
        if let Some(dialled) = self.dialled.get_mut(&link) {
            dialled.is_retiring = true;
            self.timers.set(Timer::Retire(link), Some(now + UNDER_WAY));
        }
    }

    fn has_too_many_links(&self) -> bool {
        let leaving = self.dialled.values().filter(|dialled| dialled.is_retiring).count();
        self.outgoing_peers() > self.bounds.max_outgoing + leaving
    }

    /// The links that can be replaced now: those to peers that have not delivered any new broadcast lately. If
    /// all have, the newer half. Hostile nodes list only each other, so a link to one of them never leads back
    /// to an honest node. If useful links could be replaced by such links, a node would lose all of them in time.
    ///
    /// Hostile nodes can also outrun honest peers for a while, and then stop. So in the older half, a peer counts
    /// as useful if it has ever delivered a new broadcast (compare the anchors in Heilman et al., "Eclipse attacks
    /// on Bitcoin's peer-to-peer network", 2015).
    fn choose_candidates(&mut self) -> Vec<LinkId> {
        let mut candidates: Vec<LinkId> = self.replaceable().collect();
        candidates.sort_by_key(|link| self.dialled.get(link).map(|dialled| dialled.since));
        let (older, newer) = candidates.split_at(candidates.len() / 2);
        let mut idle = Vec::new();
        for peer in self.peers.values_mut() {
            let is_anchor = peer.has_delivered && older.contains(&peer.link);
            if peer.news == 0 && !is_anchor && candidates.contains(&peer.link) {
                idle.push(peer.link);
            }
            peer.has_delivered |= peer.news > 0;
            peer.news /= 2;
        }
        idle.sort_unstable();
        if idle.is_empty() { newer.to_vec() } else { idle }
    }

    /// Links that may give way at all: those that this node opened by itself to rs2p nodes, for the old
    /// ones take a closed link badly.
    fn replaceable(&self) -> impl Iterator<Item = LinkId> {
        let dialled = self.dialled.iter();
        dialled
            .filter(|(link, dialled)| {
                !dialled.by_hand
                    && !dialled.is_retiring
                    && self.links.get(**link).is_some_and(Link::is_rs2p)
                    && self.peers.values().any(|peer| peer.link == **link)
            })
            .map(|(link, _)| *link)
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng as _;

    use super::*;

    const ID: NodeId = NodeId::from_words([7; 6]);

    fn address(port: u16) -> Endpoint {
        Endpoint::new("10.0.0.1", port).unwrap()
    }

    #[test]
    fn who_is_gone_longer_is_looked_for_more_seldom_and_in_the_end_no_more() {
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(1);
        let mut lost = LostPeers::default();
        let start = Time::from_secs(1_000);
        lost.note(start, &address(1), ID, &mut rng);
        let (mut tries, mut last) = (Vec::new(), start);
        while let Some(next) = lost.next() {
            assert!(next > last);
            last = next;
            if lost.due(next, &mut rng).is_some() {
                tries.push(next.since(start).as_secs());
            }
        }
        assert!(tries.iter().filter(|at| **at <= 120).count() >= 7, "{tries:?}");
        assert!(tries.len() < 100, "{}", tries.len());
        assert!(*tries.last().unwrap() < 86_400);
        for pair in tries.windows(2).filter(|pair| pair[0] > 120) {
            assert!(pair[1] - pair[0] <= pair[0] / 8 * 13 / 10 + 2, "{pair:?}");
        }
    }

    #[test]
    fn those_longest_gone_make_room_and_who_is_back_is_not_looked_for() {
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(1);
        let mut lost = LostPeers::default();
        for port in 1..=40 {
            lost.note(Time::from_secs(port.into()), &address(port), ID, &mut rng);
        }
        assert_eq!(lost.0.len(), LostPeers::LIMIT);
        assert!(!lost.0.contains_key(&address(8)) && lost.0.contains_key(&address(9)));
        lost.forget(&address(9));
        assert!(!lost.0.contains_key(&address(9)));
    }
}
