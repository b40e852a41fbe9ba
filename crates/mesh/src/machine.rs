//! The mesh as a state machine.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use rand::rngs::Xoshiro256PlusPlus;
use rand::{Rng as _, SeedableRng as _};
use rs2p_base::{
    CloseReason, Deadlines, DialId, Endpoint, Identity, Input, Link, LinkId, Links, LocalNode,
    Machine, NetworkId, NodeId, OutFrame, Output, ProtocolVersion, RequestId, Time, VecMap,
};
use rs2p_wire::{IdEncoding, MessageId, SubFlag, Value};

use crate::address_book::AddressBook;
use crate::config::{Bounds, MeshConfig};
use crate::deferred::Deferred;
use crate::duplicates::Search;
use crate::error::ConnectError;
use crate::event::{MeshEvent, PeerInfo};
use crate::exclusion::Exclusion;
use crate::gate::Gate;
use crate::handlers::Handler;
use crate::isolation::Isolation;
use crate::mixing::{LostPeers, Rewire};
use crate::network_time::Clock;
use crate::peers::{ASK_FIRST, Peer};
use crate::routes::Routes;
use crate::scope::Scope;
use crate::second_link::SecondLinks;
use crate::seen::SeenCache;
use crate::status::{MeshCounts, MeshStatus, Problems};
use crate::versions::IncompatibleNode;

/// A mesh node without I/O. It maintains links to peers, relays broadcasts, and delivers messages.
///
/// It is a [`Machine`]. `MeshSocket` runs one on sockets. A custom layer can also own one, and
/// consume its [`MeshEvent`]s.
#[derive(Debug)]
pub struct Mesh {
    /// Whether the send queue of a peer was full when this node last sent a broadcast.
    pub(crate) is_anyone_behind: bool,
    pub(crate) bounds: Bounds,
    pub(crate) links: Links,
    pub(crate) peers: VecMap<NodeId, Peer>,
    pub(crate) book: AddressBook,
    pub(crate) gate: Gate,
    /// `None` in a network without an administrator.
    pub(crate) exclusion: Option<Box<Exclusion>>,
    /// Dials on their way and links without a handshake, by the dial that opened them.
    pub(crate) opening: VecMap<DialId, Opening>,
    /// Links that this node opened and that are beyond their handshake.
    pub(crate) dialled: VecMap<LinkId, Dialled>,
    /// When an address was last dialled, other than by hand.
    pub(crate) last_dial: Option<Time>,
    /// Whether there have never been links enough yet.
    pub(crate) is_joining: bool,
    pub(crate) lost_peers: LostPeers,
    pub(crate) rewire: Rewire,
    pub(crate) second_links: SecondLinks,
    pub(crate) search: Option<Search>,
    pub(crate) isolation: Isolation,
    pub(crate) clock: Clock,
    pub(crate) seen: SeenCache,
    pub(crate) routes: Routes,
    pub(crate) deferred: BTreeMap<RequestId, Deferred>,
    pub(crate) handlers: Vec<Handler>,
    pub(crate) relayed_above: Vec<SubFlag>,
    /// Signs this node's broadcasts.
    pub(crate) signer: Option<Box<Identity>>,
    pub(crate) signs_batches: bool,
    /// What a layer above says to a peer before anything else.
    pub(crate) greeting: Vec<Value>,
    pub(crate) counts: MeshCounts,
    pub(crate) problems: Problems,
    pub(crate) incompatible: Vec<IncompatibleNode>,
    pub(crate) rng: Xoshiro256PlusPlus,
    pub(crate) timers: Deadlines<Timer>,
    pub(crate) output: VecDeque<Output<MeshEvent>>,
    /// How long to wait until peers are asked for more nodes.
    pub(crate) ask_wait: Duration,
    /// Whether a handler runs, which may call this node's operations.
    pub(crate) in_handler: bool,
    /// How broadcasts of this node's own write its id.
    pub(crate) broadcast_encoding: IdEncoding,
    pub(crate) started: Option<Time>,
    /// The farthest place from which another node has connected.
    pub(crate) reached_from: Option<Scope>,
    next_request: u64,
    pub(crate) next_nonce: u64,
}

/// What the mesh itself waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Timer {
    /// An address may be dialled again.
    Dial,
    /// There are too few links and nobody to dial: a peer may know somebody.
    Ask,
    /// A deferred message has waited long enough, or is to be asked for once more.
    Deferred(RequestId),
    /// It has to show whether this link, which is kept of two, works.
    Settle(LinkId),
    /// It is time to look for a peer that has fallen silent.
    LostPeers,
    /// Somebody new may take a peer's place.
    Rewire,
    /// This link has had time to deliver what was under way on it, and gives way to a new one.
    Retire(LinkId),
    /// The second link to a peer has had time to deliver what was under way on it.
    DuplicateLink(LinkId),
    /// A peer has had time to answer since this link came with its id.
    SecondLink(LinkId),
    /// The other node with this node's id has not been noticed for a while.
    DuplicateGone,
    /// The node has been without peers for a while, or has one again.
    Isolation,
    /// A peer whose send queue is full has had time to read something.
    Stalled,
    /// The peer of this link has had time to refuse this node.
    Admission(LinkId),
}

/// A link on its way to becoming a peer's.
#[derive(Debug)]
pub(crate) struct Opening {
    pub(crate) to: Endpoint,
    /// The node that it is meant for, if not for whoever is there.
    pub(crate) node: Option<NodeId>,
    /// Whether that is an rs2p node for sure.
    pub(crate) is_strict: bool,
    /// Calls that wait for it.
    pub(crate) calls: Vec<Call>,
}

/// A call of `connect` or `connect_node`.
#[derive(Debug)]
pub(crate) struct Call {
    pub(crate) request: RequestId,
    /// The node that was asked for, if any.
    pub(crate) node: Option<NodeId>,
}

/// Where a link led that this node opened.
#[derive(Debug)]
pub(crate) struct Dialled {
    pub(crate) to: Endpoint,
    /// When the handshake was done.
    pub(crate) since: Time,
    /// Whether the user wanted it.
    pub(crate) by_hand: bool,
    /// Whether it is about to give way to another.
    pub(crate) is_retiring: bool,
}

impl Mesh {
    /// Creates a node with this id in this network. It advertises `advertised` to peers, and
    /// derives all random choices from `seed`.
    #[must_use]
    pub fn new(
        id: NodeId,
        protocol: &NetworkId,
        advertised: Option<Endpoint>,
        config: MeshConfig,
        seed: u64,
    ) -> Self {
        Self::with_versions(id, protocol, advertised, config, seed, &[])
    }

    /// As [`new`](Self::new), for a node with protocols of these versions.
    pub(crate) fn with_versions(
        id: NodeId,
        protocol: &NetworkId,
        advertised: Option<Endpoint>,
        config: MeshConfig,
        seed: u64,
        versions: &[ProtocolVersion],
    ) -> Self {
        let bounds = Bounds::from(&config);
        let instance = instance(seed, advertised.as_ref());
        let mut local =
            LocalNode::new(id, protocol, advertised, config.link).with_instance(instance);
        for capability in &config.capabilities {
            local = local.with_capability(*capability);
        }
        for version in [Self::VERSION].iter().chain(versions) {
            local = local.with_version(*version);
        }
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
        let secret = rng.next_u64();
        let mut timers = Deadlines::new();
        timers.set(Timer::Dial, (!config.seeds.is_empty()).then(Time::default));
        Self {
            is_anyone_behind: false,
            bounds,
            links: Links::new(Arc::new(local)),
            peers: VecMap::new(),
            book: AddressBook::new(config.max_addresses, config.seeds),
            gate: Gate::new(config.allowed),
            exclusion: None,
            opening: VecMap::new(),
            dialled: VecMap::new(),
            last_dial: None,
            is_joining: true,
            lost_peers: LostPeers::default(),
            rewire: Rewire::default(),
            second_links: SecondLinks::default(),
            search: None,
            isolation: Isolation::default(),
            clock: Clock::default(),
            seen: SeenCache::new(config.max_seen, secret),
            routes: Routes::new(secret),
            deferred: BTreeMap::new(),
            handlers: Vec::new(),
            relayed_above: config.relayed_above,
            signer: config.signer.map(Box::new),
            greeting: Vec::new(),
            counts: MeshCounts::default(),
            problems: Problems::default(),
            incompatible: Vec::new(),
            rng,
            timers,
            output: VecDeque::new(),
            ask_wait: ASK_FIRST,
            in_handler: false,
            broadcast_encoding: IdEncoding::Bin,
            started: None,
            reached_from: None,
            next_request: 0,
            next_nonce: 0,
            signs_batches: false,
        }
    }

    /// This node's id, address and link options.
    #[must_use]
    pub fn local(&self) -> &Arc<LocalNode> {
        self.links.local()
    }

    /// This node's id.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.local().id()
    }

    /// Connects to any node at an address. [`MeshEvent::ConnectResult`] reports the result. If the
    /// link is lost, the node redials the address, and again accepts any node there.
    pub fn connect(&mut self, now: Time, to: Endpoint) -> RequestId {
        let request = self.request_id();
        self.begin_connect(now, to, Call { request, node: None });
        request
    }

    /// Connects to a specific node at an address. If another node is there, it does not become a
    /// peer, and the call fails with [`OtherNode`](CloseReason::OtherNode). This keeps networks of
    /// the same name from merging when an address is reused. [`MeshEvent::ConnectResult`] reports
    /// the result.
    pub fn connect_node(&mut self, now: Time, node: NodeId, at: Endpoint) -> RequestId {
        let request = self.request_id();
        let call = Call { request, node: Some(node) };
        match self.link_to(node) {
            Some(link) => {
                self.keep_by_hand(link);
                self.connect_done(vec![call], &Ok(node));
            }
            None => self.begin_connect(now, at, call),
        }
        request
    }

    fn begin_connect(&mut self, now: Time, to: Endpoint, call: Call) {
        if let Some(reason) = self.exclusion_of(call.node) {
            return self.connect_done(vec![call], &Err(ConnectError::Closed(reason)));
        }
        let is_there =
            |peer: &Peer| self.links.get(peer.link).is_some_and(|link| self.leads_to(link, &to));
        let connected = self.peers.iter().find(|(_, peer)| is_there(peer));
        if let Some((id, link)) = connected.map(|(id, peer)| (*id, peer.link)) {
            self.keep_by_hand(link);
            self.connect_done(vec![call], &Ok(id));
        } else if let Some(opening) = self.opening.values_mut().find(|opening| opening.to == to) {
            opening.calls.push(call);
        } else {
            self.dial(to, call.node, vec![call]);
        }
        self.drain(now);
    }

    /// Adds a seed: see [`MeshConfig::seeds`].
    pub fn add_seed(&mut self, now: Time, address: Endpoint) {
        self.book.seed(address);
        self.dial_more(now);
        self.drain(now);
    }

    /// Disconnects a peer, and [bans](Self::ban) its id for ten minutes, so that it does not
    /// reconnect immediately. Returns `false` if it is not a peer.
    pub fn disconnect(&mut self, now: Time, peer: NodeId) -> bool {
        self.part_from(now, peer, false)
    }

    /// Closes the link to a peer that is not needed. This node does not dial it automatically for
    /// ten minutes, but the peer can reconnect. Returns `false` if it is not a peer.
    pub fn release(&mut self, now: Time, peer: NodeId) -> bool {
        self.part_from(now, peer, true)
    }

    fn part_from(&mut self, now: Time, peer: NodeId, may_return: bool) -> bool {
        if !self.peers.contains_key(&peer) {
            return false;
        }
        self.book.forget_node(peer);
        self.gate.ban(now, peer.into(), now + Self::DISCONNECTED_FOR, may_return);
        self.take_second_links(peer);
        let is_its = |link: &&Link| link.peer().is_some_and(|it| it.id == peer);
        let links: Vec<LinkId> = self.links.iter().filter(is_its).map(Link::id).collect();
        for link in links {
            self.lose_peer(now, peer, link, &CloseReason::Requested);
            self.links.close(now, link, CloseReason::Requested);
        }
        self.drain(now);
        true
    }

    /// The peers, ordered by id.
    pub fn peers(&self) -> impl Iterator<Item = PeerInfo> {
        self.peers.keys().filter_map(|id| self.peer(*id))
    }

    /// Advertises a new address to all peers, for example after a move to another network.
    pub fn set_advertised(&mut self, now: Time, advertised: Option<Endpoint>) {
        if self.local().advertised() == advertised.as_ref() {
            return;
        }
        let shown = advertised.as_ref().map_or_else(|| "none".to_owned(), ToString::to_string);
        tracing::info!(address = shown, "this node has another address now");
        self.links.set_advertised(now, advertised);
        self.drain(now);
    }

    /// The peer with this id, if it is connected.
    #[must_use]
    pub fn peer(&self, id: NodeId) -> Option<PeerInfo> {
        let peer = self.peers.get(&id)?;
        let info = self.links.get(peer.link).and_then(PeerInfo::of)?;
        Some(PeerInfo { penalty: peer.penalty.points(), ..info })
    }

    /// The link to a peer. It can change while the peer stays connected.
    #[must_use]
    pub fn link_to(&self, peer: NodeId) -> Option<LinkId> {
        self.peers.get(&peer).map(|peer| peer.link)
    }

    /// The number of peers.
    #[must_use]
    pub fn peer_count(&self) -> usize {
        self.peers.len()
    }

    /// Whether this node expects to get peers: it is dialling, or it has no peers and has a seed or
    /// an untried address. Addresses other than seeds can be stale, so each counts only until its
    /// first failure.
    #[must_use]
    pub fn expects_peers(&self) -> bool {
        !self.opening.is_empty() || (self.peers.is_empty() && self.has_candidates())
    }

    /// The number of broadcast ids kept for duplicate suppression, at most
    /// [`MeshConfig::max_seen`].
    #[must_use]
    pub fn seen_count(&self) -> usize {
        self.seen.len()
    }

    /// The link with this id, before or after its handshake.
    #[must_use]
    pub fn link(&self, link: LinkId) -> Option<&Link> {
        self.links.get(link)
    }

    /// A snapshot of the node's state and counters.
    #[must_use]
    pub fn status(&self, now: Time) -> MeshStatus {
        MeshStatus {
            uptime: self.started.map(|started| now.since(started)).unwrap_or_default(),
            peers: self.peers.len(),
            outgoing: self.outgoing_peers(),
            opening: self.links.iter().filter(|link| link.peer().is_none()).count(),
            dialling: self.links.dialling(),
            addresses: self.book.len(),
            deferred: self.deferred.len(),
            seen: self.seen.len(),
            clock_offset: self.clock.off,
            isolated_since: self.isolated_since(),
            observed: self.observed(),
            reached_from: self.reached_from,
            versions: self.local().versions().to_vec(),
            incompatible: self.incompatible_nodes(now).cloned().collect(),
            revoked: self.revoked().into_iter().collect(),
            counts: self.counts,
            recent_errors: self.problems.list(),
        }
    }

    pub(crate) fn tell(&mut self, event: MeshEvent) {
        self.output.push_back(Output::Event(event));
    }

    /// Allocates a unique request id, for the mesh or for a layer above.
    pub fn request_id(&mut self) -> RequestId {
        self.next_request += 1;
        RequestId(self.next_request)
    }

    /// Acts on what the links tell, and passes on what they want done.
    pub(crate) fn drain(&mut self, now: Time) {
        // What came behind the message that a handler is busy with is told when it is done.
        if self.in_handler {
            return;
        }
        while let Some(output) = self.links.poll_output() {
            match output.into_event() {
                Ok(event) => self.on_link_event(now, event),
                Err(output) => {
                    if let Output::Close { link, reason } = &output
                        && let Some(peer) = self.links.get(*link).and_then(Link::peer)
                    {
                        self.lose_peer(now, peer.id, *link, reason);
                    }
                    self.output.push_back(output);
                }
            }
        }
    }
}

impl Machine for Mesh {
    type Payload = OutFrame;
    type Event = MeshEvent;

    fn handle_input(&mut self, now: Time, input: Input) {
        self.started.get_or_insert(now);
        match input {
            Input::Message { link, message } => {
                if let Some(message) = self.links.handle_message(now, link, message) {
                    self.on_message_in(now, link, message);
                }
            }
            Input::Flushed { link, bytes } => return self.links.handle_flushed(now, link, bytes),
            Input::Heard { link } => return self.links.handle_heard(now, link),
            Input::Opened { link, origin, remote } => {
                self.links.handle_input(now, Input::Opened { link, origin, remote });
                self.check_address(now, link);
            }
            input => self.links.handle_input(now, input),
        }
        self.drain(now);
    }

    fn handle_timeout(&mut self, now: Time) {
        self.started.get_or_insert(now);
        // A busy node reuses its queue, and an idle one returns the memory.
        self.output.shrink_to_fit();
        self.links.handle_timeout(now);
        self.drain(now);
        self.seen.handle_timeout(now);
        while let Some(timer) = self.timers.pop_due(now) {
            match timer {
                Timer::Dial => self.dial_more(now),
                Timer::Ask => self.ask_for_more(now),
                Timer::Settle(link) => self.on_settle_due(now, link),
                Timer::LostPeers => self.redial_lost(now),
                Timer::Rewire => self.begin_rewire(now),
                Timer::Retire(link) => self.links.close(now, link, CloseReason::Replaced),
                Timer::DuplicateLink(link) => {
                    self.links.close(now, link, CloseReason::DuplicateLink)
                }
                Timer::Deferred(request) => self.on_deferred_due(now, request),
                Timer::SecondLink(link) => self.on_second_link_due(now, link),
                Timer::DuplicateGone => self.on_duplicate_gone(),
                Timer::Isolation => self.on_isolation_due(now),
                Timer::Admission(link) => self.end_admission(link, None),
                Timer::Stalled => self.on_stalled_due(now),
            }
            self.drain(now);
        }
    }

    #[inline]
    fn poll_output(&mut self) -> Option<Output<MeshEvent>> {
        self.output.pop_front()
    }

    #[inline]
    fn poll_timeout(&self) -> Option<Time> {
        earliest(earliest(self.links.poll_timeout(), self.timers.next()), self.seen.poll_timeout())
    }

    fn is_duplicate(&self, claimed: &MessageId) -> bool {
        // This also brings the entries for a batch of messages into the cache, side by side. Later, each
        // message would wait for its own.
        self.seen.contains(claimed)
    }

    fn is_established(&self, link: LinkId) -> bool {
        self.links.is_established(link)
    }

    fn completes(event: &MeshEvent) -> Option<RequestId> {
        match event {
            MeshEvent::ConnectResult { request, .. } | MeshEvent::Delivered { request, .. } => {
                Some(*request)
            }
            _ => None,
        }
    }
}

#[inline]
pub(crate) fn earliest(one: Option<Time>, other: Option<Time>) -> Option<Time> {
    match (one, other) {
        (Some(one), Some(other)) => Some(one.min(other)),
        _ => one.or(other),
    }
}

/// What tells this life of a node from its others, and from another node with the same id. It
/// depends on the address as well, so that clones that draw from the same seed differ.
fn instance(seed: u64, address: Option<&Endpoint>) -> u32 {
    let address = address.map(ToString::to_string).unwrap_or_default();
    let mix = |sum: u64, byte: u8| (sum ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    Xoshiro256PlusPlus::seed_from_u64(address.bytes().fold(seed, mix)).next_u32()
}
