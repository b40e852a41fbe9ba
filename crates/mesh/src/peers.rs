//! The routing table, and the choice of addresses to dial.

use std::net::IpAddr;
use std::time::Duration;

use rand::RngExt as _;
use rs2p_base::{CloseReason, DialId, Endpoint, Link, LinkId, NodeId, Time};

use crate::address_book::{AddressBook, Entry};
use crate::broadcasts::BroadcastBudget;
use crate::custom_messages::PeerKind;
use crate::error::ConnectError;
use crate::exchange::is_js;
use crate::gate::Penalty;
use crate::machine::{Call, Mesh, Opening, Timer};
use crate::scope::{Group, is_same_ip};

/// How long a node with too few links and nobody to dial waits before it asks a peer for more:
/// first, and at the longest.
pub(crate) const ASK_FIRST: Duration = Duration::from_secs(2);
const ASK_LAST: Duration = Duration::from_secs(300);

/// A node that has peers dials others one after the other, this far apart at least.
const DIALS_APART: Duration = Duration::from_millis(400);

/// An entry of the routing table.
#[derive(Debug)]
pub(crate) struct Peer {
    pub(crate) link: LinkId,
    pub(crate) outgoing: bool,
    /// How its id begins where it stands in messages: enough to tell it from most others.
    beginning: [u8; 8],
    /// When it was last sent a peers list.
    pub(crate) peers_sent: Option<Time>,
    /// When it was asked for an answer that shows whether its link works.
    pub(crate) asked: Option<Time>,
    /// New broadcasts that it can pass to this node.
    pub(crate) budget: BroadcastBudget,
    pub(crate) penalty: Penalty,
    /// New broadcasts that came from it first; halved from time to time.
    pub(crate) news: u32,
    /// Whether `news` has ever been above zero when it was halved.
    pub(crate) has_delivered: bool,
    /// The address at which it sees this node.
    pub(crate) sees: Option<IpAddr>,
}

impl Peer {
    pub(crate) fn new(link: LinkId, id: NodeId, outgoing: bool) -> Self {
        let beginning = beginning(id.to_text().as_bytes());
        let (budget, penalty) = (BroadcastBudget::default(), Penalty::default());
        let (peers_sent, asked, sees) = (None, None, None);
        Self {
            link,
            outgoing,
            beginning,
            peers_sent,
            asked,
            budget,
            penalty,
            news: 0,
            has_delivered: false,
            sees,
        }
    }

    /// Whether a text that should be a node's id is that of this peer, whose id is `id`.
    pub(crate) fn is_named(&self, id: NodeId, text: &[u8]) -> bool {
        self.beginning == beginning(text) && NodeId::from_text(text) == Ok(id)
    }
}

fn beginning(text: &[u8]) -> [u8; 8] {
    text.first_chunk().copied().unwrap_or_else(|| {
        let mut short = [0; 8];
        short[..text.len()].copy_from_slice(text);
        short
    })
}

/// Which of two links to one peer has to go.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum DuplicateLink {
    /// There is one link only.
    None,
    /// The one that was there before.
    Other(LinkId),
    /// The one that has just been established.
    This,
}

impl Mesh {
    /// Both ends apply the same rule, so one link survives: the one that the node with the larger
    /// id dialled. If one node dialled both, the newer link stays, because the older one can be
    /// left over from before a restart.
    pub(crate) fn choose_duplicate(&self, id: NodeId, link: LinkId) -> DuplicateLink {
        let Some(other) = self.peers.get(&id).map(|peer| peer.link) else {
            return DuplicateLink::None;
        };
        let is_outgoing =
            |link| self.links.get(link).is_some_and(|link| link.origin().is_outgoing());
        let keep_outgoing = self.id() > id;
        if is_outgoing(link) != is_outgoing(other) && is_outgoing(link) != keep_outgoing {
            DuplicateLink::This
        } else {
            DuplicateLink::Other(other)
        }
    }

    pub(crate) fn outgoing_peers(&self) -> usize {
        self.peers.values().filter(|peer| peer.outgoing).count()
    }

    /// Dials a node that was found at this address before. Another one that has the address now
    /// becomes no peer, unless the user has given the address.
    pub(crate) fn dial_known(&mut self, to: Endpoint, node: NodeId) -> DialId {
        let is_open = self.book.get(&to).is_some_and(|entry| entry.is_open);
        self.dial(to, Some(node).filter(|_| !is_open), Vec::new())
    }

    /// Dials one node, or whoever is there.
    pub(crate) fn dial(&mut self, to: Endpoint, node: Option<NodeId>, calls: Vec<Call>) -> DialId {
        let kind = self.book.get(&to).and_then(|entry| entry.kind);
        let dial = match (node, kind) {
            (Some(node), _) => self.links.dial_node(to.clone(), node),
            (None, kind) => self.links.dial(to.clone(), kind.and_then(PeerKind::legacy_encoding)),
        };
        // A legacy node has a new id each time that it starts, so its id says nothing.
        let is_strict = kind == Some(PeerKind::Rs2p);
        self.opening.insert(dial, Opening { to, node, is_strict, calls });
        dial
    }

    /// Whether a link leads to another node than the one that was dialled. If so, it is closed, and
    /// the address forgotten: somebody else has it now, maybe of another network with the same name.
    pub(crate) fn is_other_node(&mut self, now: Time, link: LinkId, dial: DialId) -> bool {
        let Some(via) = self.links.get(link) else { return false };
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
        self.counts.other_nodes += 1;
        self.book.moved_away(&to);
        self.forget_lost(&to);
        self.links.close(now, link, CloseReason::OtherNode);
        // Somebody may have asked meanwhile for the node that is there, or for any.
        let (content, others): (Vec<Call>, Vec<Call>) =
            calls.into_iter().partition(|call| call.node.is_none_or(|node| node == id));
        self.connect_done(others, &Err(ConnectError::Closed(CloseReason::OtherNode)));
        if !content.is_empty() {
            self.dial(to, None, content);
        }
        true
    }

    /// Dials known addresses until there are links enough, or until there is nobody to dial now.
    pub(crate) fn dial_more(&mut self, now: Time) {
        self.watch_isolation(now);
        let mut next = None;
        while self.lacks_links() {
            // What the one dialled last has to tell may be the better choice.
            let soonest = self.last_dial.map(|last| last + DIALS_APART);
            let soonest = soonest.filter(|_| !self.peers.is_empty());
            let soonest = self.excluded_until_next_dial().or(soonest);
            if soonest.is_some_and(|soonest| now < soonest) {
                next = soonest;
                break;
            }
            let taken = self.taken();
            let mut groups: Vec<Group> = taken.iter().map(|address| Group::of(address)).collect();
            groups.sort_unstable();
            let rank = |address: &Endpoint, entry: &Entry| {
                let is_free = entry.id != Some(self.id())
                    && taken.binary_search(&address).is_err()
                    && self.gate.may_dial(now, entry.id, address);
                is_free.then(|| self.rank(entry, &groups))
            };
            let mut rng = self.rng.clone();
            let picked = self.book.choose(now, &mut rng, self.is_joining, rank);
            self.rng = rng;
            match picked {
                Ok(address) => {
                    self.last_dial = Some(now);
                    match self.book.get(&address).and_then(|entry| entry.id) {
                        Some(node) => self.dial_known(address, node),
                        None => self.dial(address, None, Vec::new()),
                    };
                }
                Err(ready) => {
                    next = ready;
                    break;
                }
            }
        }
        self.is_joining &= self.outgoing_peers() < self.bounds.max_outgoing;
        if !self.lacks_links() {
            self.book.trim(AddressBook::SPARE);
        }
        self.timers.set(Timer::Dial, next);
        if !self.lacks_links() || self.peers.is_empty() {
            self.timers.set(Timer::Ask, None);
        } else if self.timers.get(&Timer::Ask).is_none() {
            let wait = self.ask_wait.mul_f64(self.rng.random_range(0.75..1.25));
            self.timers.set(Timer::Ask, Some(now + wait));
        }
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
    pub(crate) fn ask_for_more(&mut self, now: Time) {
        let asks_all = self.bounds.asks_js2p;
        let links = self.peers.values().filter_map(|peer| self.links.get(peer.link));
        let may = links.filter(|link| asks_all || !is_js(link)).map(Link::id);
        let may: Vec<LinkId> = may.collect();
        if !may.is_empty() {
            let chosen = may[self.rng.random_range(0..may.len())];
            self.request_peers_of(now, chosen);
        }
        self.ask_wait = (2 * self.ask_wait).min(ASK_LAST);
        self.dial_more(now);
    }

    pub(crate) fn lacks_links(&self) -> bool {
        self.outgoing_peers() + self.opening.len() < self.bounds.max_outgoing + self.rewire.extra
    }

    /// Whether a link leads to this address: this node has dialled it, or a legacy peer announces it from the
    /// same machine. What rs2p peers announce proves nothing, but a second link can cost a legacy peer both.
    pub(crate) fn leads_to(&self, link: &Link, address: &Endpoint) -> bool {
        self.dialled.get(&link.id()).is_some_and(|dialled| dialled.to == *address)
            || link.origin().is_outgoing() && link.remote() == address
            || legacy_address(link) == Some(address)
    }

    /// Addresses [to which a link leads](Self::leads_to), or is being opened, in order.
    pub(crate) fn taken(&self) -> Vec<&Endpoint> {
        let opening = self.opening.values().map(|opening| &opening.to);
        let dialled = self.dialled.values().map(|dialled| &dialled.to);
        let links = || self.peers.values().filter_map(|peer| self.links.get(peer.link));
        let remotes = links().filter(|link| link.origin().is_outgoing()).map(Link::remote);
        let legacy = links().filter_map(legacy_address);
        let mut taken = Vec::with_capacity(16);
        taken.extend(opening.chain(dialled).chain(remotes).chain(legacy));
        taken.extend(self.local().advertised());
        taken.sort_unstable();
        taken
    }
}

/// Where a legacy peer can be dialled, if it is on the machine from which its link comes.
fn legacy_address(link: &Link) -> Option<&Endpoint> {
    let address = link.peer()?.address.as_ref()?;
    (!link.is_rs2p() && is_same_ip(address, link.remote())).then_some(address)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_is_told_from_others_whose_ids_begin_alike_and_from_a_part_of_its_own() {
        let [short, long] =
            ["2sei", "2seiabcdefgh"].map(|text| (text, text.parse::<NodeId>().unwrap()));
        for (text, id) in [short, long] {
            let peer = Peer::new(LinkId(1), id, true);
            assert!(peer.is_named(id, text.as_bytes()));
            for other in ["", "2", "2se", "2sei\0", "2seiabcd", "2seiabcdefgi", "12sei"] {
                assert!(!peer.is_named(id, other.as_bytes()), "{other} {text}");
            }
        }
    }
}
