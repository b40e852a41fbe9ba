//! Opens links: on request, and to known addresses while there are too few.

use std::time::Duration;

use rand::RngExt as _;
use rs2p_base::{CloseReason, DialId, Endpoint, Link, LinkId, NodeId, RequestId, Time};

use super::address_book::{AddressBook, Entry};
use super::peers::Peer;
use super::{Call, Membership, Opening};
use crate::context::{Cx, Timer};
use crate::error::ConnectError;
use crate::event::{PeerKind, is_js};
use crate::known_peers::KnownPeer;
use crate::scope::{Group, is_same_ip};

/// The longest wait of a node with too few links and nobody to dial until it asks a peer for more.
const ASK_LAST: Duration = Duration::from_secs(300);
/// A node that has peers dials others one after the other, this far apart at least.
const DIALS_APART: Duration = Duration::from_millis(400);
/// For so long after it has dialled a seed, a joining node ignores addresses that only incoming peers have
/// named. That is long enough to ask its seed again, and to dial what it names.
const OUTWARDS_FOR: Duration = Duration::from_secs(6);

impl Membership {
    /// Connects to `node` at an address, or to any node there.
    pub(crate) fn connect(&mut self, cx: &mut Cx, to: Endpoint, node: Option<NodeId>) -> RequestId {
        let request = cx.request_id();
        let call = Call { request, node };
        match node.zip(node.and_then(|node| self.peers.link_to(node))) {
            Some((node, link)) => {
                self.keep_by_hand(cx, link);
                self.connect_done(cx, vec![call], &Ok(node));
            }
            None => self.begin_connect(cx, to, call),
        }
        request
    }

    /// Dials an address, although a link or another dial may lead there.
    pub(crate) fn redial(&mut self, cx: &mut Cx, now: Time, to: Endpoint) -> RequestId {
        let request = cx.request_id();
        let calls = vec![Call { request, node: None }];
        if self.gate.may_dial(now, self.book.get(&to).and_then(|entry| entry.id), &to) {
            self.dial_again(cx, to, calls);
        } else {
            self.connect_done(cx, calls, &Err(ConnectError::Closed(CloseReason::Refused)));
        }
        request
    }

    /// Dials an address without counting on it, and without reporting a failure as a problem.
    pub(super) fn dial_again(&mut self, cx: &mut Cx, to: Endpoint, calls: Vec<Call>) {
        let dial = self.dial(cx, to, None, calls);
        if let Some(opening) = self.opening.get_mut(&dial) {
            opening.is_redial = true;
        }
    }

    /// The dials that are expected to lead to peers.
    fn promising_dials(&self) -> usize {
        self.opening.values().filter(|opening| !opening.is_redial).count()
    }

    fn begin_connect(&mut self, cx: &mut Cx, to: Endpoint, call: Call) {
        if let Some(reason) = self.exclusion_of(cx, call.node) {
            return self.connect_done(cx, vec![call], &Err(ConnectError::Closed(reason)));
        }
        let is_there =
            |peer: &Peer| cx.links.get(peer.link).is_some_and(|link| self.leads_to(link, &to));
        let connected = self.peers.iter().find(|(_, peer)| is_there(peer));
        if let Some((id, link)) = connected.map(|(id, peer)| (*id, peer.link)) {
            self.keep_by_hand(cx, link);
            self.connect_done(cx, vec![call], &Ok(id));
        } else if let Some(opening) = self.opening.values_mut().find(|opening| opening.to == to) {
            opening.calls.push(call);
        } else {
            self.dial(cx, to, call.node, vec![call]);
        }
    }

    pub(crate) fn add_seed(&mut self, cx: &mut Cx, now: Time, address: Endpoint) {
        self.book.seed(address);
        self.watch_seeds(cx, now);
        self.dial_more(cx, now);
    }

    pub(crate) fn expects_peers(&self, cx: &Cx) -> bool {
        // An address that is never dialled would stay untried.
        let is_dialled = |address, entry: &Entry| {
            cx.bounds.max_outgoing > 0
                && entry.id != Some(cx.id())
                && !self.gate.has_ban(entry.id, address)
        };
        let is_candidate = |(address, entry): (_, &Entry)| {
            entry.is_seed() || (!entry.has_failed() && is_dialled(address, entry))
        };
        self.promising_dials() > 0
            || (self.peers.is_empty()
                && self.book.others(cx.local().advertised()).any(is_candidate))
    }

    /// The peers to store for a restart.
    pub(crate) fn known_peers(&self) -> Vec<KnownPeer> {
        let known = self.book.past_peers(|id| self.peers.contains_key(&id));
        let known = known.map(|(address, id)| KnownPeer { id, address: address.clone() });
        known.take(KnownPeer::LIMIT).collect()
    }

    /// Restores the known peers of an earlier run.
    pub(crate) fn remember(
        &mut self,
        cx: &mut Cx,
        now: Time,
        peers: impl IntoIterator<Item = KnownPeer>,
    ) {
        for (place, peer) in (0..KnownPeer::LIMIT as u64).zip(peers) {
            let KnownPeer { id, address } = peer;
            if id != cx.id() && Some(&address) != cx.local().advertised() {
                // All were peers before this life began; their order is all that counts.
                let until = Time::from_millis(KnownPeer::LIMIT as u64 - place);
                self.book.recall(now, &address, id, until);
            }
        }
        self.dial_more(cx, now);
    }

    /// Whether a link to this address is being opened.
    pub(crate) fn is_dialling(&self, address: &Endpoint) -> bool {
        self.opening.values().any(|opening| opening.to == *address)
    }

    /// Dials any node at an address.
    pub(crate) fn dial_any(&mut self, cx: &mut Cx, to: Endpoint) -> DialId {
        self.dial(cx, to, None, Vec::new())
    }

    /// Dials a node that was found at this address before. Another one that has the address now
    /// becomes no peer, unless the user has given the address.
    pub(crate) fn dial_known(&mut self, cx: &mut Cx, to: Endpoint, node: NodeId) -> DialId {
        let is_open = self.book.get(&to).is_some_and(|entry| entry.is_open);
        let expected = if is_open { None } else { Some(node) };
        self.dial(cx, to, expected, Vec::new())
    }

    /// Dials an address, and optionally expects a certain node id there.
    fn dial(
        &mut self,
        cx: &mut Cx,
        to: Endpoint,
        node: Option<NodeId>,
        calls: Vec<Call>,
    ) -> DialId {
        let kind = self.book.get(&to).and_then(|entry| entry.kind);
        let dial = match (node, kind) {
            (Some(node), _) => cx.links.dial_node(to.clone(), node),
            (None, kind) => cx.links.dial(to.clone(), kind.and_then(PeerKind::legacy_encoding)),
        };
        // A legacy node has a new id each time that it starts, so its id says nothing.
        let is_strict = kind == Some(PeerKind::Rs2p);
        self.opening.insert(dial, Opening { to, node, is_strict, is_redial: false, calls });
        dial
    }

    /// Whether a link leads to another node than the one that was dialled. If so, it is closed, and
    /// the address forgotten: somebody else has it now, maybe of another network with the same name.
    pub(super) fn is_other_node(
        &mut self,
        cx: &mut Cx,
        now: Time,
        link: LinkId,
        dial: DialId,
    ) -> bool {
        let Some(via) = cx.links.get(link) else { return false };
        let Some(id) = via.peer().map(|peer| peer.id) else { return false };
        let is_rs2p = via.is_rs2p();
        let is_other = |opening: &Opening| {
            opening.node.is_some_and(|node| node != id) && (is_rs2p || opening.is_strict)
        };
        if !self.opening.get(&dial).is_some_and(is_other) {
            return false;
        }
        let Some(Opening { to, calls, .. }) = self.opening.remove(&dial) else { return false };
        tracing::debug!(address = %to, "another node than the one expected has this address now");
        cx.counts.other_nodes += 1;
        self.book.moved_away(&to);
        self.forget_lost(cx, &to);
        cx.links.close(now, link, CloseReason::OtherNode);
        // Somebody may have asked meanwhile for the node that is there, or for any.
        let (content, others): (Vec<Call>, Vec<Call>) =
            calls.into_iter().partition(|call| call.node.is_none_or(|node| node == id));
        self.connect_done(cx, others, &Err(ConnectError::Closed(CloseReason::OtherNode)));
        if !content.is_empty() {
            self.dial(cx, to, None, content);
        }
        true
    }

    /// Dials known addresses until there are links enough, or until there is nobody to dial now.
    pub(crate) fn dial_more(&mut self, cx: &mut Cx, now: Time) {
        self.isolation.watch(cx, now, &self.peers, &self.book);
        if self.opening.values().any(|opening| !opening.calls.is_empty())
            || self.dialled.values().any(|dialled| dialled.by_hand)
        {
            self.first_dial.get_or_insert(now);
        }
        let mut next = None;
        while self.lacks_links(cx) {
            // What the one dialled last has to tell may be the better choice.
            let soonest = if self.peers.is_empty() {
                None
            } else {
                self.last_dial.map(|last| last + DIALS_APART)
            };
            let soonest = self.excluded_until_next_dial(cx).or(soonest);
            if soonest.is_some_and(|soonest| now < soonest) {
                next = soonest;
                break;
            }
            if self.dial_successor(cx, now) {
                self.last_dial = Some(now);
                continue;
            }
            let outwards_until = self.dials_outwards_until(now);
            let taken = self.taken(cx);
            let mut groups: Vec<Group> = taken.iter().map(|address| Group::of(address)).collect();
            groups.sort_unstable();
            let rank = |address: &Endpoint, entry: &Entry| {
                let is_free = entry.id != Some(cx.id())
                    && taken.binary_search(&address).is_err()
                    && self.gate.may_dial(now, entry.id, address)
                    && !(outwards_until.is_some() && entry.is_from_incoming());
                is_free.then(|| self.rank(entry, &groups))
            };
            let mut rng = cx.rng.clone();
            let picked = self.book.choose(now, &mut rng, self.is_joining, rank);
            cx.rng = rng;
            match picked {
                Ok(address) => {
                    self.last_dial = Some(now);
                    if self.book.get(&address).is_some_and(Entry::is_seed) {
                        self.first_dial.get_or_insert(now);
                    }
                    match self.book.get(&address).and_then(|entry| entry.id) {
                        Some(node) => self.dial_known(cx, address, node),
                        None => self.dial_any(cx, address),
                    };
                }
                Err(ready) => {
                    next = ready.into_iter().chain(outwards_until).min();
                    break;
                }
            }
        }
        self.is_joining &= self.peers.outgoing() < cx.bounds.max_outgoing;
        if !self.lacks_links(cx) {
            self.book.trim(AddressBook::SPARE);
        }
        cx.timers.set(Timer::Dial, next);
        if !self.lacks_links(cx) || self.peers.is_empty() {
            cx.timers.set(Timer::Ask, None);
        } else if cx.timers.get(&Timer::Ask).is_none() {
            let wait = self.ask_wait.mul_f64(cx.rng.random_range(0.75..1.25));
            cx.timers.set(Timer::Ask, Some(now + wait));
        }
    }

    /// Dials a [successor](super::successors) of a lost peer. Returns `false` if there is none.
    fn dial_successor(&mut self, cx: &mut Cx, now: Time) -> bool {
        let may_dial = |address: &Endpoint, id| {
            !self.peers.contains_key(&id)
                && !self.book.get(address).is_some_and(Entry::has_failed)
                && self.gate.may_dial(now, Some(id), address)
                && self.taken(cx).binary_search(&address).is_err()
        };
        let is_opening = |dial| self.opening.contains_key(&dial);
        let chosen = self.successors.choose(now, is_opening, may_dial);
        let Some((place, (address, id))) = chosen else { return false };
        let dial = self.dial_known(cx, address, id);
        self.successors.on_dialled(place, id, dial);
        true
    }

    /// Until when this node only follows the lists of dialled peers, if it does so now.
    ///
    /// If many nodes start together, the first list of a seed is almost empty. A node would then open all
    /// its other links among the nodes that have joined through it, and so would they. One link would connect
    /// that group to the network, and swaps only move that link.
    fn dials_outwards_until(&self, now: Time) -> Option<Time> {
        let until = self.first_dial? + OUTWARDS_FOR;
        (self.is_joining && now < until).then_some(until)
    }

    /// In which order addresses are dialled, the lowest first: other parts of the network before those to
    /// which there is a link, and before nodes that have connected by themselves. Their links do not prove
    /// who they are, so their addresses are dialled as well, but only if there is no other.
    fn rank(&self, entry: &Entry, groups: &[Group]) -> u8 {
        if !entry.is_seed() && entry.id.is_some_and(|id| self.peers.contains_key(&id)) {
            2
        } else {
            u8::from(groups.binary_search(&entry.group).is_ok())
        }
    }

    /// Asks a peer for nodes to link to. In a small network there are none, so it is asked ever
    /// more seldom.
    pub(crate) fn ask_for_more(&mut self, cx: &mut Cx, now: Time) {
        let asks_all = cx.bounds.asks_js2p;
        let is_outwards = self.dials_outwards_until(now).is_some() && self.peers.outgoing() > 0;
        let links = self.peers.links(&cx.links);
        let links = links.filter(|link| !is_outwards || link.origin().is_outgoing());
        let may = links.filter(|link| asks_all || !is_js(link)).map(Link::id);
        let may: Vec<LinkId> = may.collect();
        if !may.is_empty() {
            let chosen = may[cx.rng.random_range(0..may.len())];
            cx.links.request_peers(now, chosen);
        }
        self.ask_wait = (2 * self.ask_wait).min(ASK_LAST);
        self.dial_more(cx, now);
    }

    pub(super) fn lacks_links(&self, cx: &Cx) -> bool {
        self.peers.outgoing() + self.promising_dials() < cx.bounds.max_outgoing + self.rewire.extra
    }

    /// Whether a link leads to this address: this node has dialled it, or a legacy peer announces it from the
    /// same machine. What rs2p peers announce proves nothing, but a second link can cost a legacy peer both.
    pub(super) fn leads_to(&self, link: &Link, address: &Endpoint) -> bool {
        self.dialled.get(&link.id()).is_some_and(|dialled| dialled.to == *address)
            || link.origin().is_outgoing() && link.remote() == address
            || legacy_address(link) == Some(address)
    }

    /// Addresses [to which a link leads](Self::leads_to), or is being opened, in order.
    pub(super) fn taken<'a>(&'a self, cx: &'a Cx) -> Vec<&'a Endpoint> {
        let opening = self.opening.values().map(|opening| &opening.to);
        let dialled = self.dialled.values().map(|dialled| &dialled.to);
        let links = || self.peers.links(&cx.links);
        let remotes = links().filter(|link| link.origin().is_outgoing()).map(Link::remote);
        let legacy = links().filter_map(legacy_address);
        let mut taken = Vec::with_capacity(16);
        taken.extend(opening.chain(dialled).chain(remotes).chain(legacy));
        taken.extend(cx.local().advertised());
        taken.sort_unstable();
        taken
    }
}

/// Where a legacy peer can be dialled, if it is on the machine from which its link comes.
fn legacy_address(link: &Link) -> Option<&Endpoint> {
    let address = link.peer()?.address.as_ref()?;
    (!link.is_rs2p() && is_same_ip(address, link.remote())).then_some(address)
}
