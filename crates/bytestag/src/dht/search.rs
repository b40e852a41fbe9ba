//! Lookups of the nodes closest to a key, and of the values under it.

mod named;

use std::collections::BTreeSet;
use std::net::SocketAddr;

use rs2p_base::RequestId;
use rs2p_kad::{Distance, Key, Lookup};

use self::named::Named;
use crate::codec::address::{self, IpVersions};
use crate::codec::packet::{Answer, Ask, Contact, Entry};
use crate::codec::value::ValueId;
use crate::dht::calls::{Purpose, Searcher};
use crate::dht::context::Context;
use crate::event::Found;

/// Nodes that one lookup asks at most. An honest network of a million nodes needs some sixty; what
/// needs more is led on by liars.
const MAX_ASKED: usize = 400;

/// Different entries of values that one lookup takes note of.
const MAX_ENTRIES: usize = 1_024;

/// A lookup under way.
#[derive(Debug)]
pub(crate) struct Search {
    lookup: Lookup<SocketAddr>,
    /// Leads the responses back to the owner of the search.
    purpose: Purpose,
    wants: Wants,
    ip_versions: IpVersions,
    asked: usize,
    answers: usize,
    /// Nodes that are waited for, at the addresses at which they were asked.
    waiting: BTreeSet<Contact>,
    /// Those of them whose answer is late.
    overdue: Vec<Contact>,
    /// The nodes that were asked for nodes instead of values, as they may be legacy peers.
    spared: BTreeSet<Contact>,
    entries: Vec<(Entry, usize)>,
    /// The nodes that have listed entries.
    listing: BTreeSet<Contact>,
    sharers: Named,
    offer: Option<Offer>,
}

/// A short value that is offered on the way.
#[derive(Debug)]
struct Offer {
    ask: Ask,
    /// How far from the key a node may be; anywhere while fewer nodes are known than are wanted.
    within: Option<Distance>,
    made: BTreeSet<Key>,
}

/// What is looked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wants {
    /// Nodes near to the key.
    Nodes,
    /// Values under the key, of this index or any.
    Values(Option<Key>),
    /// Nodes near to the key, and which of them have the value of this index.
    Placement(Key),
    /// The same for a key that may be that of a file. Only rs2p nodes are asked for the value.
    FilePlacement(Key),
    /// The sharers of the key, and which of them have this value of another key.
    Linked(ValueId),
}

impl Wants {
    /// Whether legacy peers are only asked for nodes. One that shares a file with the key hangs at
    /// a `findval` for an index that it lacks (D2d in `docs/protocol/bytestag.md`).
    const fn spares_legacy_peers(self) -> bool {
        matches!(self, Self::FilePlacement(_) | Self::Linked(_))
    }
}

/// What has become of a request of a search.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Response<'a> {
    Answer(&'a Answer),
    /// The request was repeated. Another node may be asked as well.
    Delayed,
    /// The search continues without the response, if other nodes respond.
    Overdue,
    Silent,
}

impl Search {
    pub(crate) fn new(
        cx: &Context,
        (searcher, request): (Searcher, RequestId),
        key: Key,
        wants: Wants,
    ) -> Self {
        let start = cx.table.closest(&key).take(cx.config.lookup.k.get()).copied();
        let mut lookup = Lookup::new(key, cx.config.lookup, start);
        lookup.exclude(cx.id);
        Self {
            lookup,
            purpose: Purpose::Search(searcher, request),
            wants,
            ip_versions: cx.config.ip_versions,
            asked: 0,
            answers: 0,
            waiting: BTreeSet::new(),
            overdue: Vec::new(),
            spared: BTreeSet::new(),
            entries: Vec::new(),
            listing: BTreeSet::new(),
            sharers: Named::default(),
            offer: None,
        }
    }

    /// A lookup for a place for a short value, which nodes that are near enough to be among the
    /// nearest are offered right away.
    pub(crate) fn offering(
        cx: &Context,
        owner: (Searcher, RequestId),
        (key, wants): (Key, Wants),
        offer: Ask,
    ) -> Self {
        // As far from the key as one's own neighbourhood reaches. Nodes are spread evenly, so that
        // is about as many as a value is stored on.
        let neighbours = cx.table.closest(&cx.id).nth(cx.config.copies - 1);
        let within = neighbours.map(|farthest| cx.id.distance(&farthest.id));
        let mut search = Self::new(cx, owner, key, wants);
        search.offer = Some(Offer { ask: offer, within, made: BTreeSet::new() });
        search
    }

    /// Whether this node was offered the value.
    pub(crate) fn has_offered(&self, node: &Key) -> bool {
        self.offer.as_ref().is_some_and(|offer| offer.made.contains(node))
    }

    /// A node did not accept the token that came with the offer: it is to be made again.
    pub(crate) fn renew_offer(&mut self, node: &Key) {
        if let Some(offer) = &mut self.offer {
            offer.made.remove(node);
        }
    }

    pub(crate) fn key(&self) -> Key {
        *self.lookup.target()
    }

    fn ask(&self) -> Ask {
        let key = self.key();
        match self.wants {
            Wants::Nodes => Ask::FindNode { key },
            Wants::Values(index) => Ask::FindValue { key, index, wants_nodes: false },
            Wants::Placement(index)
            | Wants::FilePlacement(index)
            | Wants::Linked(ValueId { index, .. }) => {
                Ask::FindValue { key, index: Some(index), wants_nodes: true }
            }
        }
    }

    /// Asks those whose turn it is: the closest nodes, and then the sharers that these have named.
    pub(crate) fn step(&mut self, cx: &mut Context) {
        while self.asked < MAX_ASKED {
            let Some(node) = self.lookup.next() else { break };
            self.asked += 1;
            self.waiting.insert(node);
            let ask = self.ask_of(cx, &node);
            if cx.peers.is_overdue(&node.address) {
                // It is probably gone, so others are asked at the same time.
                self.lookup.delayed(&node.id);
            }
            cx.ask(&node, &ask, self.purpose);
        }
        let (key, index) = match self.wants {
            Wants::Values(index) => (self.key(), index),
            Wants::Linked(id) => (id.key, Some(id.index)),
            Wants::Nodes => return self.note_explored(cx),
            Wants::Placement(_) | Wants::FilePlacement(_) => return,
        };
        while self.has_found_closest()
            && let Some(node) = self.sharers.pop()
        {
            if node.id == cx.id || key == self.key() && self.listing.contains(&node) {
                self.sharers.on_ended(&node);
            } else {
                self.asked += 1;
                cx.ask(&node, &Ask::FindValue { key, index, wants_nodes: false }, self.purpose);
            }
        }
    }

    /// In a small network, each lookup asks all neighbours. Legacy peers do not report their closest
    /// contacts (D7 in `docs/protocol/bytestag.md`), so a lookup among them proves less.
    fn note_explored(&self, cx: &mut Context) {
        let is_near = self.key() == cx.id || cx.table.len() < cx.config.lookup.k.get();
        if is_near
            && self.answers > 0
            && self.is_done()
            && self.nearest().all(|node| cx.peers.is_extended(&node.address))
        {
            cx.explored = Some(cx.now);
        }
    }

    fn ask_of(&mut self, cx: &Context, node: &Contact) -> Ask {
        let distance = self.key().distance(&node.id);
        match &mut self.offer {
            Some(offer)
                if cx.peers.token(cx.now, &node.address).is_some()
                    && offer.within.is_none_or(|within| distance <= within) =>
            {
                offer.made.insert(node.id);
                offer.ask.clone()
            }
            _ if self.wants.spares_legacy_peers() && !cx.peers.is_extended(&node.address) => {
                self.spared.insert(*node);
                Ask::FindNode { key: self.key() }
            }
            _ => self.ask(),
        }
    }

    /// Asks a node that need not be near to the key.
    pub(crate) fn ask_also(&mut self, cx: &mut Context, node: &Contact) {
        self.asked += 1;
        self.waiting.insert(*node);
        let ask = self.ask_of(cx, node);
        cx.ask(node, &ask, self.purpose);
    }

    /// Takes in a response, or its absence. Call [`step`](Self::step) afterwards.
    pub(crate) fn on_response(&mut self, cx: &mut Context, node: &Contact, response: Response<'_>) {
        match response {
            Response::Answer(answer) => self.on_answer(cx, node, answer, false),
            Response::Delayed => self.lookup.delayed(&node.id),
            Response::Overdue => self.on_overdue(*node),
            Response::Silent => self.on_silence(node),
        }
    }

    /// A node answered. If it listed values instead of nodes, it is asked for nodes as well, unless
    /// the values do. One that was spared the request for values gets it if it is an rs2p node.
    pub(crate) fn on_answer(
        &mut self,
        cx: &mut Context,
        node: &Contact,
        answer: &Answer,
        values_do: bool,
    ) {
        self.waiting.remove(node);
        let is_new = answer.entries.is_some() && self.listing.insert(*node);
        let entries = answer.entries.as_deref().filter(|_| is_new).unwrap_or_default();
        let of_key = entries.iter().filter(|entry| entry.id.key == self.key());
        let told: Vec<Entry> = of_key.copied().collect();
        for entry in told {
            match self.entries.iter().position(|(known, _)| *known == entry) {
                Some(at) => self.entries[at].1 += 1,
                None if self.entries.len() < MAX_ENTRIES => self.entries.push((entry, 1)),
                None => {}
            }
        }
        if self.sharers.on_ended(node) {
            return;
        }
        let reported = |told| address::reported(told, &node.address, self.ip_versions);
        self.sharers.add(answer.sharers.iter().flatten().filter_map(reported));
        if self.waiting.iter().any(|asked| asked.id == node.id) {
            // The lookup asks it at another address by now.
            return;
        }
        if self.spared.remove(node) && answer.extended {
            self.waiting.insert(*node);
            return cx.ask(node, &self.ask(), self.purpose);
        }
        match &answer.nodes {
            Some(nodes) => {
                self.on_success();
                let reported = |told| address::reported(told, &node.address, self.ip_versions);
                self.lookup.answered(&node.id, nodes.iter().filter_map(reported));
            }
            None if answer.entries.is_some() && values_do => {
                self.on_success();
                self.lookup.answered(&node.id, []);
            }
            None if answer.entries.is_some() => {
                self.waiting.insert(*node);
                cx.ask(node, &Ask::FindNode { key: self.key() }, self.purpose);
            }
            None => self.lookup.failed(&node.id),
        }
    }

    fn on_success(&mut self) {
        self.answers += 1;
        for node in std::mem::take(&mut self.overdue) {
            self.on_silence(&node);
        }
    }

    /// The answer of a node is late: the lookup goes on without it if others answer.
    fn on_overdue(&mut self, node: Contact) {
        // A sharer gets the whole timeout if no other node has the value.
        if self.entries.is_empty() && self.sharers.is_waiting_for(&node) {
            return;
        }
        if self.answers > 0 {
            self.on_silence(&node);
        } else {
            self.overdue.push(node);
        }
    }

    /// A node does not answer. Nothing happens if it is not waited for any more.
    fn on_silence(&mut self, node: &Contact) {
        self.sharers.on_ended(node);
        if self.waiting.remove(node) {
            self.lookup.failed(&node.id);
        }
    }

    /// Whether nothing more is to come.
    pub(crate) fn is_done(&self) -> bool {
        self.has_found_closest() && !self.sharers.is_waiting()
    }

    fn has_found_closest(&self) -> bool {
        self.lookup.is_done() || self.waiting.is_empty()
    }

    /// How many questions were asked.
    pub(crate) fn asked(&self) -> usize {
        self.asked
    }

    /// How many nodes answered.
    pub(crate) fn answers(&self) -> usize {
        self.answers
    }

    /// The index that a value under the key is fetched by: that which equals the key, else the one
    /// told by most.
    pub(crate) fn likely(&self, except: impl Fn(&ValueId) -> bool) -> Option<ValueId> {
        let told = self.entries.iter().filter(|(entry, _)| !except(&entry.id));
        let rank = |(entry, count): &&(Entry, usize)| (entry.id.key == entry.id.index, *count);
        told.max_by_key(rank).map(|(entry, _)| entry.id)
    }

    /// The nodes that have answered, nearest first: see [`Lookup::spread`].
    pub(crate) fn nearest(&self) -> impl Iterator<Item = &Contact> {
        self.lookup.spread()
    }

    pub(crate) fn found(&self, k: usize) -> Found {
        let mut nodes: Vec<_> = self.nearest().take(k).copied().collect();
        nodes.sort_by_key(|node| self.key().distance(&node.id));
        Found { nodes, values: self.entries.clone(), hops: self.lookup.hops(), asked: self.asked }
    }
}
