//! What all parts of a node share.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rs2p_base::{RequestId, Time};
use rs2p_kad::{Key, RoutingTable};

use crate::codec::compact::Query;
use crate::codec::frame::Frame;
use crate::codec::packet::{self, Ask, Contact, Extensions, TransferId};
use crate::codec::value::ValueId;
use crate::config::DhtConfig;
use crate::dht::calls::{Call, Calls, Purpose};
use crate::dht::outbox::Outbox;
use crate::dht::overlap::Overlap;
use crate::dht::peers::Peers;
use crate::dht::rates::Rates;
use crate::dht::store::{Store, Waiter};
use crate::transfer::load::Load;
use crate::transfer::{Transfers, downloads};

/// The time, the options and the outputs of a node, and the services on which its parts build. It
/// contains the state of no operation, and never calls a part.
pub(crate) struct Context {
    /// The time of the current call: see [`at`](Self::at).
    pub(crate) now: Time,
    pub(crate) id: Key,
    pub(crate) config: DhtConfig,
    /// Cryptographic: peers see request ids, and must not be able to predict others from them.
    pub(crate) rng: StdRng,
    pub(crate) out: Outbox,
    pub(crate) table: RoutingTable<SocketAddr>,
    pub(crate) calls: Calls,
    pub(crate) peers: Peers,
    pub(crate) rates: Rates,
    pub(crate) store: Store,
    pub(crate) transfers: Transfers,
    pub(crate) load: Load,
    pub(crate) overlap: Overlap,
    /// When a lookup last asked all of this node's neighbours.
    pub(crate) explored: Option<Time>,
    last_request: u64,
}

impl Context {
    pub(crate) fn new(id: Key, config: DhtConfig, seed: u64) -> Self {
        Self {
            now: Time::default(),
            id,
            rng: StdRng::seed_from_u64(seed),
            out: Outbox::default(),
            table: RoutingTable::new(id, config.table),
            calls: Calls::default(),
            peers: Peers::default(),
            rates: Rates::new(config.rate),
            store: Store::new(&config, &id),
            transfers: Transfers::new(&config),
            load: Load::default(),
            overlap: Overlap::default(),
            explored: None,
            last_request: 0,
            config,
        }
    }

    /// Sets the time. Each call from the driver or the user begins with this.
    pub(crate) const fn at(&mut self, now: Time) -> &mut Self {
        self.now = now;
        self
    }

    /// The time as the routing table counts it.
    pub(crate) fn table_time(&self) -> Duration {
        Duration::from_millis(self.now.as_millis())
    }

    /// The nodes of the table, bucket by bucket.
    pub(crate) fn contacts(&self) -> impl Iterator<Item = &Contact> {
        self.table.buckets().iter().flat_map(|bucket| bucket.nodes())
    }

    /// The id of a new operation.
    pub(crate) const fn next_request(&mut self) -> RequestId {
        self.last_request += 1;
        RequestId(self.last_request)
    }

    /// Pings an address, whichever node is there.
    pub(crate) fn ping(&mut self, address: SocketAddr, purpose: Purpose) {
        self.call((address, None), &Ask::Ping, self.config.timeouts, purpose);
    }

    /// Sends a request to a node, with the usual timeouts.
    pub(crate) fn ask(&mut self, node: &Contact, ask: &Ask, purpose: Purpose) {
        self.call((node.address, Some(node.id)), ask, self.config.timeouts, purpose);
    }

    /// Checks whether a contact still responds. The request is not a ping, because an rs2p node
    /// adds to other responses the address at which it sees this node.
    pub(crate) fn check_contact(&mut self, node: &Contact) {
        let ask = if self.knows_compact(node) {
            Ask::Compact(Query::Hello)
        } else {
            Ask::FindNode { key: self.id }
        };
        self.ask(node, &ask, Purpose::KeepAlive);
    }

    /// Whether this node and a peer both know the compact calls.
    pub(crate) fn knows_compact(&self, node: &Contact) -> bool {
        self.config.extended && self.peers.knows_compact(&node.address)
    }

    /// The leading bits that this node shares with all its `k` neighbours, if it has so many.
    pub(crate) fn depth(&self) -> Option<u32> {
        let farthest = self.table.closest(&self.id).nth(self.config.lookup.k.get() - 1)?;
        Some(self.id.common_prefix(&farthest.id))
    }

    /// Sends a request, and waits for its response: no longer than `longest`, and shorter where
    /// round trips were measured. The machine passes the outcome to the part that `purpose` names.
    pub(crate) fn call(
        &mut self,
        to: (SocketAddr, Option<Key>),
        ask: &Ask,
        longest: [Duration; 2],
        purpose: Purpose,
    ) {
        let request_id = Key::random(&mut self.rng);
        let datagram = self.encode_request(&to.0, ask, &request_id);
        let timeouts =
            if purpose.is_quick() { self.peers.timeouts(&to.0, longest) } else { longest };
        let call = Call::new(self.now, to, (purpose, datagram.clone()), timeouts, longest);
        self.calls.open(request_id, call);
        self.peers.note_informed(to.0);
        self.send_request(to.0, datagram);
    }

    /// Encodes a request with the extensions for its receiver, and with times by the system's
    /// clock.
    fn encode_request(&self, to: &SocketAddr, ask: &Ask, request_id: &Key) -> Bytes {
        let mut ask = ask.clone();
        if let Ask::Store { stamp, .. } = &mut ask {
            // The node's time is ahead of the system's clock if that was set back.
            *stamp = stamp.saturating_sub(self.store.stamps().lead());
        }
        let mut extensions = self.extensions(to);
        if let Ask::Compact(_) = ask
            && let Some(extensions) = &mut extensions
        {
            // Each compact request has a field for the sender's clock.
            extensions.time = Some(self.store.stamps().to_wire(self.now));
        }
        packet::request(&self.id, &ask, Some(request_id), extensions)
    }

    /// Requests a value from an offset on. Its transfer ends with an event for `request`.
    pub(crate) fn request_value(
        &mut self,
        request: RequestId,
        (from, is_extended): (SocketAddr, bool),
        (id, offset): (ValueId, u64),
    ) -> TransferId {
        let transfer = Key::<20>::random(&mut self.rng).to_base64();
        let ask = Ask::GetValue { id, transfer: transfer.clone(), offset };
        // A peer of version 1 would answer any announced version with its own windowed transfer.
        let is_plain = self.peers.other_version(&from).is_some() && !is_extended;
        let extensions = if is_plain { None } else { self.extensions(&from) };
        let datagram = packet::request(&self.id, &ask, None, extensions);
        let timeouts = if is_extended { self.config.timeouts } else { self.config.chunk_timeouts };
        // The first wait is for the first piece, and the second for each further one.
        let waits = [timeouts[0], self.config.idle];
        let name = (transfer.clone(), from);
        let purpose = downloads::Purpose::Get(request, id);
        // Only the request to an rs2p node is repeated under the same name.
        let repeated = is_extended.then(|| datagram.clone());
        self.transfers.downloads.expect(self.now, name, purpose, waits, repeated);
        self.send_request(from, datagram);
        transfer
    }

    /// Sends a datagram whose response does not count towards the rate of the peer.
    pub(crate) fn send_request(&mut self, to: SocketAddr, datagram: Bytes) {
        self.rates.expect(self.now, to);
        self.out.send(to, datagram);
    }

    /// The extensions for a request to `to`; `None` if this node acts as a legacy peer.
    pub(crate) fn extensions(&self, to: &SocketAddr) -> Option<Extensions> {
        let DhtConfig { ip_versions, is_client, extended, .. } = self.config;
        if !extended {
            return None;
        }
        let token = self.peers.token(self.now, to);
        let time = self.peers.is_extended(to).then(|| self.store.stamps().to_wire(self.now));
        Some(Extensions { ip_versions, is_client, token, time })
    }

    /// Reads the values that transfers wait for, and sends the datagrams that they have queued.
    pub(crate) fn flush_transfers(&mut self) {
        loop {
            self.transfers.pace(self.now);
            let Some(unread) = self.transfers.poll_unread() else { break };
            let waiter = Waiter::Transfer(unread);
            if let Some(value) = self.store.read(self.now, unread.id(), waiter, &mut self.out) {
                self.transfers.provide(self.now, &mut self.rng, &self.config, unread, value);
            }
        }
        while let Some((to, datagram)) = self.transfers.poll_datagram() {
            // The rate limit does not apply to frames.
            if Frame::is_one(&datagram) {
                self.out.send(to, datagram);
            } else {
                self.send_request(to, datagram);
            }
        }
    }
}
