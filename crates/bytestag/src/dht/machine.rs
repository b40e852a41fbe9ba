//! The node's state machine, which dispatches inputs and timeouts.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rs2p_base::{Input, LimitLog, Machine, OutFrame, Output, RequestId, Time};
use rs2p_kad::{Key, RoutingTable, Update};
use tracing::debug;

use crate::codec::address;
use crate::codec::datagram;
use crate::codec::frame::Frame;
use crate::codec::packet::{self, Ask, Contact, Extensions, Packet};
use crate::codec::tokens::{ExtendedPeers, Tokens};
use crate::codec::value::ValueId;
use crate::config::DhtConfig;
use crate::contents::{Contents, Library, MemoryContents};
use crate::dht::calls::{Call, Calls, Late, Purpose};
use crate::dht::get::Get;
use crate::dht::heard::Heard;
use crate::dht::join::{Join, Joiner};
use crate::dht::keep_alive::KeepAlive;
use crate::dht::leave::Informed;
use crate::dht::limits;
use crate::dht::maintenance::{Refresh, since_epoch};
use crate::dht::own_address::OwnAddress;
use crate::dht::peers::Peers;
use crate::dht::put::Put;
use crate::dht::rates::Rates;
use crate::dht::requests::Remembered;
use crate::dht::same_id::{Claims, SameId};
use crate::dht::schedule::Schedule;
use crate::dht::search::{Search, Wants};
use crate::dht::status::Counts;
use crate::dht::values::Values;
use crate::dht::versions::OtherVersions;
use crate::error::ContentsError;
use crate::event::{DhtEvent, Found};
use crate::transfer::downloads::{Downloads, Purpose as Download};
use crate::transfer::load::Load;
use crate::transfer::streams::Streams;
use crate::transfer::uploads::Uploads;

/// A deadline that passed so long ago was missed because the process did not run.
const LATE: Duration = Duration::from_secs(2);

/// After so long a pause, other nodes may have dropped this one from their tables.
const GIVEN_UP: Duration = Duration::from_secs(10);

/// Own values that are published at a time, and others' that are passed on.
const PUBLISHED_AT_ONCE: usize = 4;

/// A node of Bytestag's Kademlia DHT, as a state machine without I/O.
///
/// Operations ([`ping`](Self::ping), [`join`](Self::join), [`find`](Self::find),
/// [`find_value`](Self::find_value), [`get`](Self::get), [`put`](Self::put)) return a request id
/// immediately. The result arrives later as a [`DhtEvent`] with that id. Every operation
/// terminates, because requests time out after [`DhtConfig::timeouts`].
pub struct Dht {
    pub(crate) id: Key,
    pub(crate) config: DhtConfig,
    /// Cryptographic: peers see request ids, and must not be able to predict others from them.
    pub(crate) rng: StdRng,
    pub(crate) table: RoutingTable<SocketAddr>,
    pub(crate) values: Values,
    pub(crate) downloads: Downloads,
    pub(crate) uploads: Uploads,
    pub(crate) streams: Streams,
    pub(crate) publisher: Schedule,
    pub(crate) replicator: Schedule,
    pub(crate) joiner: Joiner,
    pub(crate) keep_alive: KeepAlive,
    pub(crate) own_address: OwnAddress,
    pub(crate) same_id: SameId,
    claims: Claims,
    /// Nodes that were pinged because they sent a request.
    pub(crate) greeted: Claims,
    pub(crate) informed: Informed,
    pub(crate) has_left: bool,
    pub(crate) refresh: Refresh,
    pub(crate) remembered: Remembered,
    pub(crate) load: Load,
    pub(crate) extended: ExtendedPeers,
    pub(crate) versions: OtherVersions,
    pub(crate) tokens: Tokens,
    pub(crate) calls: Calls,
    pub(crate) peers: Peers,
    pub(crate) rates: Rates,
    pub(crate) heard: Heard,
    /// Why a value could not be read, when that was last reported.
    pub(crate) failing: Option<String>,
    operations: BTreeMap<RequestId, Operation>,
    /// Operations that wait until some node is less busy with us.
    waiting: BTreeSet<RequestId>,
    pub(crate) counts: Counts,
    pub(crate) limits: LimitLog,
    outputs: VecDeque<Output<DhtEvent>>,
    next_request: u64,
    /// When the driver last called.
    called: Time,
}

/// Something that takes several questions.
#[derive(Debug)]
pub(crate) enum Operation {
    Ping,
    Join(Box<Join>),
    Lookup(Box<Search>),
    Refresh(Box<Search>),
    Get(Box<Get>),
    Put(Box<Put>),
}

impl Dht {
    /// Creates a node whose random choices derive from `seed`. It stores values in memory, unless
    /// you call [`with_contents`](Self::with_contents).
    #[must_use]
    pub fn new(id: Key, config: DhtConfig, seed: u64) -> Self {
        let values = Values::new(Box::new(MemoryContents::default()));
        Self {
            id,
            rng: StdRng::seed_from_u64(seed),
            table: RoutingTable::new(id, config.table),
            values,
            downloads: Downloads::new(config.incoming),
            uploads: Uploads::new(&config),
            streams: Streams::default(),
            publisher: Schedule::new(config.republish, PUBLISHED_AT_ONCE),
            replicator: Schedule::new(config.replicate, PUBLISHED_AT_ONCE),
            joiner: Joiner::new(&config),
            keep_alive: KeepAlive::default(),
            own_address: OwnAddress::default(),
            same_id: SameId::default(),
            claims: Claims::default(),
            greeted: Claims::default(),
            informed: Informed::default(),
            has_left: false,
            called: Time::default(),
            refresh: Refresh::default(),
            remembered: Remembered::default(),
            load: Load::default(),
            extended: ExtendedPeers::default(),
            versions: OtherVersions::default(),
            tokens: Tokens::new(seed),
            calls: Calls::default(),
            peers: Peers::default(),
            rates: Rates::new(config.rate),
            heard: Heard::default(),
            failing: None,
            operations: BTreeMap::new(),
            waiting: BTreeSet::new(),
            counts: Counts::default(),
            limits: LimitLog::default(),
            outputs: VecDeque::new(),
            next_request: 0,
            config,
        }
    }

    /// Stores values in `contents`, and loads those already there. The node republishes its own
    /// values as soon as it has a contact.
    ///
    /// # Errors
    /// Fails if the existing records cannot be read.
    pub fn with_contents(
        mut self,
        now: Time,
        contents: Box<dyn Contents>,
    ) -> Result<Self, ContentsError> {
        self.values = Values::new(contents);
        for id in self.values.restore()? {
            self.publisher.add(now, id);
        }
        let foreign: Vec<_> = self.values.foreign().map(|(id, _)| *id).collect();
        for id in foreign {
            self.replicator.done(now, id, &mut self.rng);
        }
        Ok(self)
    }

    /// Starts the node, which joins through the configured seeds, if any.
    pub fn start(&mut self, now: Time) {
        self.called = now;
        self.look_for_others(now);
        self.pump(now);
    }

    /// Returns the node's id.
    #[must_use]
    pub const fn id(&self) -> Key {
        self.id
    }

    /// Returns the routing table.
    #[must_use]
    pub const fn table(&self) -> &RoutingTable<SocketAddr> {
        &self.table
    }

    /// Looks up the nodes closest to `key`. The result is a [`DhtEvent::Found`], which is empty if
    /// the node has no contacts or [too many](DhtConfig::operations) operations are in progress.
    pub fn find(&mut self, now: Time, key: Key) -> RequestId {
        self.look_up(now, key, Wants::Nodes)
    }

    /// Looks up the values under `key`, optionally only the one with `index`. The lookup does not
    /// stop at the first holder. The result is a [`DhtEvent::Found`].
    pub fn find_value(&mut self, now: Time, key: Key, index: Option<Key>) -> RequestId {
        self.look_up(now, key, Wants::Values(index))
    }

    fn look_up(&mut self, now: Time, key: Key, wants: Wants) -> RequestId {
        let request = self.next_request();
        if self.is_busy().is_some() {
            self.tell(DhtEvent::Found { request, found: Found::default() });
            return request;
        }
        let search = Search::new(self, key, wants);
        self.advance_lookup(now, request, Box::new(search));
        request
    }

    pub(crate) fn advance_lookup(
        &mut self,
        now: Time,
        request: RequestId,
        mut search: Box<Search>,
    ) {
        search.step(self, now, request);
        if search.is_done() {
            let found = search.found(self.config.lookup.k.get());
            self.tell(DhtEvent::Found { request, found });
        } else {
            self.keep(request, Operation::Lookup(search));
        }
    }

    /// Serves and publishes `values`, which maps ids to sizes, reading their bytes from `library`.
    /// This replaces the values of any earlier call.
    pub fn share(&mut self, now: Time, library: Arc<dyn Library>, values: BTreeMap<ValueId, u64>) {
        self.failing = None;
        let [added, removed] = self.values.share(library, values);
        for id in removed {
            self.publisher.remove(&id);
        }
        for id in added {
            self.publisher.add(now, id);
        }
        self.publish_due(now);
        self.pump(now);
    }

    /// Returns `true` if this node has the value.
    #[must_use]
    pub fn has(&self, id: &ValueId) -> bool {
        self.values.get(id).is_some()
    }

    /// Returns the ids of all values that this node has.
    pub fn values(&self) -> impl Iterator<Item = ValueId> {
        self.values.all()
    }

    // What operations use.

    /// The nodes of the table, bucket by bucket.
    pub(crate) fn contacts(&self) -> impl Iterator<Item = &Contact> {
        self.table.buckets().iter().flat_map(|bucket| bucket.nodes())
    }

    /// Whether a join is under way.
    pub(crate) fn is_joining(&self) -> bool {
        self.operations.values().any(|operation| matches!(operation, Operation::Join(_)))
    }

    pub(crate) fn operation_count(&self) -> usize {
        self.operations.len()
    }

    /// How many operations are allowed, if no more are.
    pub(crate) fn is_busy(&self) -> Option<usize> {
        let limit = self.config.operations;
        (self.operations.len() >= limit).then_some(limit)
    }

    pub(crate) fn next_request(&mut self) -> RequestId {
        self.next_request += 1;
        RequestId(self.next_request)
    }

    pub(crate) fn keep(&mut self, request: RequestId, operation: Operation) {
        self.operations.insert(request, operation);
    }

    pub(crate) fn take(&mut self, request: RequestId) -> Option<Operation> {
        self.operations.remove(&request)
    }

    pub(crate) fn take_get(&mut self, request: RequestId) -> Option<Box<Get>> {
        match self.operations.remove(&request)? {
            Operation::Get(get) => Some(get),
            other => {
                self.keep(request, other);
                None
            }
        }
    }

    pub(crate) fn take_put(&mut self, request: RequestId) -> Option<Box<Put>> {
        match self.operations.remove(&request)? {
            Operation::Put(put) => Some(put),
            other => {
                self.keep(request, other);
                None
            }
        }
    }

    /// The operation goes on when some node is less busy with us.
    pub(crate) fn wait_for_room(&mut self, request: RequestId) {
        self.waiting.insert(request);
    }

    pub(crate) fn tell(&mut self, event: DhtEvent) {
        self.outputs.push_back(Output::Event(event));
    }

    pub(crate) fn send(&mut self, to: SocketAddr, data: Bytes) {
        self.counts.sent += 1;
        self.outputs.push_back(Output::Datagram { to, data });
    }

    /// What requests to a node contain besides, unless this one is to speak as a legacy peer.
    pub(crate) fn extensions(&self, now: Time, to: &SocketAddr) -> Option<Extensions> {
        let DhtConfig { ip_versions, is_client, extended, .. } = self.config;
        let token = self.extended.token(now, to);
        extended.then_some(Extensions { ip_versions, is_client, token })
    }

    /// Asks a node, and waits for its answer: no longer than `longest`, and shorter where round
    /// trips were measured.
    pub(crate) fn call(
        &mut self,
        now: Time,
        to: (SocketAddr, Option<Key>),
        ask: &Ask,
        longest: [Duration; 2],
        purpose: Purpose,
    ) {
        let request_id = Key::random(&mut self.rng);
        let extensions = self.extensions(now, &to.0);
        let datagram = packet::request(&self.id, ask, Some(&request_id), extensions);
        let timeouts =
            if purpose.is_quick() { self.peers.timeouts(&to.0, longest) } else { longest };
        let call = Call::new(now, to, (purpose, datagram.clone()), timeouts, longest);
        self.calls.open(request_id, call);
        self.informed.note(to.0);
        self.rates.expect(now, to.0);
        self.send(to.0, datagram);
    }

    /// Asks a node of a lookup something else, in the place of what it was asked.
    pub(crate) fn ask_again(&mut self, now: Time, request: RequestId, node: &Contact, ask: &Ask) {
        let to = (node.address, Some(node.id));
        self.call(now, to, ask, self.config.timeouts, Purpose::Search(request));
    }

    /// A datagram came from this node.
    pub(crate) fn learn(&mut self, now: Time, node: Contact) {
        let is_elsewhere = |known: &Contact| known.address != node.address;
        let is_claimed = self.table.get(&node.id).is_some_and(is_elsewhere);
        if is_claimed && !self.claims.begin_check(now, &node) {
            return;
        }
        self.peers.on_heard(now, node.address);
        let was_empty = self.table.is_empty();
        match self.table.update(since_epoch(now), node) {
            Update::Ping(oldest) => {
                let to = (oldest.address, Some(oldest.id));
                self.call(now, to, &Ask::Ping, self.config.timeouts, Purpose::Check);
            }
            Update::Refused if node.id != self.id => {
                self.report_limit(now, &limits::PER_PREFIX, node.address);
            }
            _ => {}
        }
        if was_empty && !self.table.is_empty() {
            self.on_first_contact(now);
            self.keep_alive(now);
            self.publish_due(now);
        }
    }

    // What comes in.

    fn on_datagram(&mut self, now: Time, from: SocketAddr, data: &Bytes) {
        self.heard.note(now, from);
        self.keep_alive.on_heard(now);
        // What belongs to no transfer is dropped at once, and costs less than to keep count of it.
        if Frame::is_one(data) {
            self.counts.received += 1;
            return self.on_frame(now, from, data);
        }
        if !self.rates.admits(now, from) {
            self.counts.over_rate += 1;
            return self.report_limit(now, &limits::RATE, from);
        }
        self.counts.received += 1;
        let mut inflated = 0;
        let object = datagram::decode_counting(data, &mut inflated);
        self.rates.charge(now, from, inflated);
        let Ok(object) = object else {
            self.counts.unreadable += 1;
            return;
        };
        match Packet::read(object) {
            Some(Packet::Reply(reply)) => self.on_reply(now, from, &reply),
            Some(Packet::Piece { transfer, chunk, request_id }) => {
                self.downloads.on_chunk(now, &(transfer, from), chunk, request_id);
            }
            Some(Packet::Request(request)) => self.on_request(now, from, request, data.len()),
            None => self.counts.unreadable += 1,
        }
    }

    fn on_frame(&mut self, now: Time, from: SocketAddr, data: &Bytes) {
        match Frame::read(data).filter(|_| self.config.extended) {
            Some(Frame::Piece(piece)) => {
                if !self.downloads.on_piece(now, from, &piece) {
                    self.counts.unexpected += 1;
                }
            }
            Some(Frame::Ack(ack)) => self.streams.on_ack(now, from, &ack),
            Some(Frame::End { transfer, is_right }) => {
                self.streams.on_end(now, from, transfer, is_right);
            }
            Some(Frame::Refused { transfer, reason }) => {
                self.downloads.on_refused(now, from, transfer, reason);
            }
            Some(Frame::Challenge { transfer, token }) => {
                if let Some(request) = self.downloads.renew_request(from, transfer, token) {
                    self.extended.note(now, from, Some(token));
                    self.send(from, request);
                }
            }
            None => self.counts.unreadable += 1,
        }
    }

    /// Notices that the process was stopped, or its machine asleep: a deadline has passed long ago,
    /// and nobody called. That says nothing about other nodes, but they may have given up this one.
    fn notice_pause(&mut self, now: Time) {
        let late = self.poll_timeout().map_or(Duration::ZERO, |due| now.since(due));
        let paused = late.min(now.since(std::mem::replace(&mut self.called, now)));
        if paused >= LATE {
            debug!(?paused, "this node was stopped for a while");
            self.calls.wait_again(now);
        }
        if paused >= GIVEN_UP {
            self.network_changed(now);
        }
    }

    /// Carries on what transfers have brought about, until nothing is left to do.
    pub(crate) fn pump(&mut self, now: Time) {
        loop {
            while let Some(unread) = self.streams.poll_unread() {
                let value = self.read_to_send(&unread.id);
                self.streams.provide(now, &unread, value);
            }
            while let Some(unread) = self.uploads.poll_unread() {
                let value = self.read_value(&unread.id);
                self.uploads.provide(now, &mut self.rng, &self.config, (unread, value));
            }
            while let Some((to, data)) = self.streams.poll_datagram() {
                self.send(to, data);
            }
            while let Some((to, data)) = self.uploads.poll_datagram() {
                self.rates.expect(now, to);
                self.send(to, data);
            }
            while let Some((to, data)) = self.downloads.poll_datagram() {
                if !Frame::is_one(&data) {
                    self.rates.expect(now, to);
                }
                self.send(to, data);
            }
            if let Some(ended) = self.streams.poll_ended() {
                if ended.has_begun {
                    self.uploads.remember(now, (ended.to, ended.transfer.to_base64()));
                }
                if let Some((request, node)) = ended.job {
                    self.on_value_sent(now, request, &node, ended.outcome);
                }
            } else if let Some(((request, node), outcome)) = self.uploads.poll_ended() {
                self.on_value_sent(now, request, &node, outcome);
            } else if let Some(ended) = self.downloads.poll_ended() {
                match ended.purpose {
                    Download::Get(request) => self.on_get_ended(now, request, ended),
                    Download::Store(id, record) => self.on_store_ended(now, ended, id, record),
                }
            } else if let Some((request, transfer)) = self.downloads.poll_slow() {
                self.on_slow_transfer(now, request, &transfer);
            } else if self.load.take_freed() && !self.waiting.is_empty() {
                for request in std::mem::take(&mut self.waiting) {
                    if let Some(operation) = self.take(request) {
                        self.advance(now, request, operation);
                    }
                }
            } else if self.poll_publishing().is_some_and(|due| due <= now) {
                self.publish_due(now);
            } else {
                return;
            }
        }
    }
}

impl Machine for Dht {
    type Payload = OutFrame;
    type Event = DhtEvent;

    fn handle_input(&mut self, now: Time, input: Input) {
        // An answer would have others believe that a node that leaves is back.
        if self.has_left {
            return;
        }
        self.notice_pause(now);
        if let Input::Datagram { from, data } = input {
            let from = address::canonical(from);
            self.on_datagram(now, from, &data);
            self.report_transfers(now, from);
            self.pump(now);
        }
    }

    fn handle_timeout(&mut self, now: Time) {
        self.notice_pause(now);
        while let Some(late) = self.calls.pop_late(now) {
            match late {
                // The request that it follows may have been forged.
                Late::Again(call, _) if call.purpose == Purpose::SameId => {}
                Late::Again(call, datagram) => {
                    self.rates.expect(now, call.to);
                    self.send(call.to, datagram);
                    self.on_delay(now, &call);
                }
                Late::Overdue(call) => self.on_overdue(now, &call),
                Late::Silent(call) => self.on_timeout(now, call),
            }
        }
        self.uploads.handle_timeout(now, &mut self.rng, &self.config);
        self.streams.handle_timeout(now, self.config.idle);
        self.downloads.handle_timeout(now);
        self.look_after(now);
        self.pump(now);
    }

    fn poll_output(&mut self) -> Option<Output<DhtEvent>> {
        self.outputs.pop_front()
    }

    fn poll_timeout(&self) -> Option<Time> {
        let transfers = [
            self.uploads.poll_timeout(),
            self.streams.poll_timeout(),
            self.downloads.poll_timeout(),
        ];
        let own = [self.calls.poll_timeout(), self.poll_upkeep()];
        transfers.into_iter().chain(own).flatten().min()
    }

    fn completes(event: &DhtEvent) -> Option<RequestId> {
        match event {
            DhtEvent::Pinged { request, .. }
            | DhtEvent::Found { request, .. }
            | DhtEvent::Got { request, .. } => Some(*request),
            DhtEvent::Joined { request, .. } | DhtEvent::Published { request, .. } => *request,
            _ => None,
        }
    }
}
