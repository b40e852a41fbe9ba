//! Joining and rejoining a network.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use rand::RngExt as _;
use rs2p_base::{Endpoint, RequestId, Time};
use tracing::{debug, info, warn};

use crate::codec::address;
use crate::codec::packet::{Ask, Contact};
use crate::config::DhtConfig;
use crate::dht::bootstrap::Bootstrap;
use crate::dht::calls::Purpose;
use crate::dht::machine::{Dht, Operation};
use crate::dht::search::{Search, Wants};
use crate::error::ReachError;
use crate::event::DhtEvent;

/// A join under way.
#[derive(Debug)]
pub(crate) struct Join {
    /// Nothing when the node joins by itself.
    request: Option<RequestId>,
    addresses: Vec<SocketAddr>,
    /// Who is still to answer.
    waiting: BTreeSet<SocketAddr>,
    pub(crate) search: Option<Search>,
}

/// What a node does by itself to get into its network and to stay in it.
#[derive(Debug)]
pub(crate) struct Joiner {
    bootstrap: Bootstrap,
    /// A join has found other nodes, and not all of them have been lost since.
    is_member: bool,
    isolated_since: Option<Time>,
    /// The node's own join.
    in_flight: Option<RequestId>,
    next: Option<Time>,
    backoff: Duration,
}

impl Joiner {
    pub(crate) fn new(config: &DhtConfig) -> Self {
        Self {
            bootstrap: Bootstrap::new(config.seeds.clone(), config.ip_versions),
            is_member: false,
            isolated_since: None,
            in_flight: None,
            next: None,
            backoff: FIRST_RETRY,
        }
    }

    pub(crate) const fn poll_timeout(&self) -> Option<Time> {
        self.next
    }

    /// Since when no other node has answered, although there are addresses to try.
    pub(crate) const fn isolated_since(&self) -> Option<Time> {
        self.isolated_since
    }
}

impl Dht {
    /// Pings `address` to learn the id of its node. The result is a [`DhtEvent::Pinged`].
    pub fn ping(&mut self, now: Time, address: SocketAddr) -> RequestId {
        let request = self.next_request();
        let address = address::canonical(address);
        if let Err(error) = self.check_reach(&[address]) {
            self.tell(DhtEvent::Pinged { request, result: Err(error) });
            return request;
        }
        let timeouts = self.config.timeouts;
        self.call(now, (address, None), &Ask::Ping, timeouts, Purpose::Ping(request));
        self.keep(request, Operation::Ping);
        request
    }

    /// Joins the network through `addresses`, at least one of which must respond.
    ///
    /// The node then looks up its own id and refreshes its buckets. The result is a
    /// [`DhtEvent::Joined`]. The addresses are not retried: use [`add_seed`](Self::add_seed) for
    /// that.
    pub fn join(
        &mut self,
        now: Time,
        addresses: impl IntoIterator<Item = SocketAddr>,
    ) -> RequestId {
        let request = self.next_request();
        let addresses = addresses.into_iter().map(address::canonical);
        let mut addresses: Vec<_> = addresses.take(MAX_ADDRESSES).collect();
        if let Err(error) = self.check_reach(&addresses) {
            self.tell(DhtEvent::Joined { request: Some(request), result: Err(error) });
            return request;
        }
        addresses.retain(|address| self.config.ip_versions.reach(address));
        self.begin_join(now, request, Some(request), addresses);
        request
    }

    /// Adds a seed, as in [`DhtConfig::seeds`]. The node retries it while no other node responds,
    /// and occasionally afterwards.
    pub fn add_seed(&mut self, now: Time, seed: Endpoint) {
        if self.joiner.bootstrap.add_seed(seed) && !self.joiner.is_member {
            self.joiner.next = Some(now);
        }
    }

    /// Supplies the addresses for a [`DhtEvent::Resolve`]. Pass none if resolution failed.
    pub fn resolved(&mut self, now: Time, addresses: &[SocketAddr]) {
        self.joiner.bootstrap.set_resolved(addresses);
        if !self.table.is_empty() {
            return;
        }
        if let Some(id) = self.joiner.in_flight {
            self.extend_join(now, id, addresses);
        } else if !self.try_addresses(now) {
            self.on_nobody_answers(now, 0);
        }
    }

    /// Returns addresses through which this node can rejoin after a restart: its closest contacts,
    /// one contact per bucket and, if these are few, contacts that stopped responding.
    #[must_use]
    pub fn known_addresses(&self) -> BTreeSet<SocketAddr> {
        let nearest = self.table.closest(&self.id).take(SAVED / 2);
        let buckets = self.table.buckets().iter();
        let of_each = buckets.filter_map(|bucket| bucket.nodes().next()).take(SAVED / 2);
        let mut known: BTreeSet<_> = nearest.chain(of_each).map(|node| node.address).collect();
        let missing = (SAVED / 2).saturating_sub(known.len());
        known.extend(self.joiner.bootstrap.lost().take(missing));
        known
    }

    /// Adds the [addresses](Self::known_addresses) of an earlier run, to be tried with the seeds.
    pub fn remember(&mut self, addresses: impl IntoIterator<Item = SocketAddr>) {
        for address in addresses {
            self.joiner.bootstrap.note_lost(address::canonical(address));
        }
    }

    /// Returns the reason why no seed or former contact has been reached so far. `own` is this
    /// node's listen address.
    #[must_use]
    pub fn unreached(&self, own: &SocketAddr) -> ReachError {
        let bootstrap = &self.joiner.bootstrap;
        let names: Vec<_> = bootstrap.names().cloned().collect();
        let addresses: Vec<_> = bootstrap.addresses().collect();
        let reaches = |address: &SocketAddr| {
            self.config.ip_versions.reach(address)
                && (address.ip().is_loopback() || !own.ip().is_loopback())
        };
        match (addresses.is_empty(), names.is_empty()) {
            (true, true) => ReachError::NoAddress,
            (true, false) => ReachError::Unresolved(names),
            _ if addresses.iter().any(reaches) => ReachError::Silent(addresses),
            _ => ReachError::IpVersion(addresses),
        }
    }

    fn check_reach(&self, addresses: &[SocketAddr]) -> Result<(), ReachError> {
        let ip_versions = self.config.ip_versions;
        match self.is_busy() {
            Some(limit) => Err(ReachError::Busy(limit)),
            None if addresses.is_empty() => Err(ReachError::NoAddress),
            None if !addresses.iter().any(|address| ip_versions.reach(address)) => {
                Err(ReachError::IpVersion(addresses.to_vec()))
            }
            None => Ok(()),
        }
    }

    fn begin_join(
        &mut self,
        now: Time,
        id: RequestId,
        request: Option<RequestId>,
        addresses: Vec<SocketAddr>,
    ) {
        let join = Join { request, addresses: Vec::new(), waiting: BTreeSet::new(), search: None };
        self.keep(id, Operation::Join(Box::new(join)));
        self.extend_join(now, id, &addresses);
    }

    /// Adds these addresses to a running join, unless a node has already answered.
    fn extend_join(&mut self, now: Time, id: RequestId, addresses: &[SocketAddr]) {
        let Some(Operation::Join(mut join)) = self.take(id) else { return };
        let ip_versions = self.config.ip_versions;
        for address in addresses.iter().copied().map(address::canonical) {
            let is_new = !join.addresses.contains(&address) && join.addresses.len() < MAX_ADDRESSES;
            if is_new && join.search.is_none() && ip_versions.reach(&address) {
                join.addresses.push(address);
                join.waiting.insert(address);
                let timeouts = self.config.timeouts;
                self.call(now, (address, None), &Ask::Ping, timeouts, Purpose::Ping(id));
            }
        }
        self.keep(id, Operation::Join(join));
    }

    /// Does what is due to be in the network. While no node is known, it tries addresses; as a member
    /// it looks whether nodes outside the table answer, which could be of a part of the network that
    /// an outage has cut off.
    pub(crate) fn look_for_others(&mut self, now: Time) {
        self.joiner.next = None;
        if self.joiner.in_flight.is_some() {
            return;
        }
        let names: Vec<_> = self.joiner.bootstrap.names().cloned().collect();
        let has_names = !names.is_empty();
        if has_names {
            self.tell(DhtEvent::Resolve { names });
        }
        if !self.table.is_empty() {
            if self.joiner.is_member { self.probe(now) } else { self.rejoin(now, None) }
        } else if !self.try_addresses(now) {
            if has_names {
                // What they stand for comes later, if the driver resolves names at all.
                self.schedule_retry(now);
            } else if !self.joiner.bootstrap.is_empty() {
                self.on_nobody_answers(now, 0);
            }
        }
    }

    /// Joins by some of the addresses there are, if there are any.
    fn try_addresses(&mut self, now: Time) -> bool {
        let addresses = self.joiner.bootstrap.choose(MAX_ADDRESSES, &mut self.rng, |_| true);
        if addresses.is_empty() {
            return false;
        }
        let id = self.next_request();
        self.joiner.in_flight = Some(id);
        self.begin_join(now, id, None, addresses);
        true
    }

    /// Looks up the own neighbourhood by the nodes that are known, so that it knows of this one.
    /// `first` is asked whether it is near or not.
    pub(crate) fn rejoin(&mut self, now: Time, first: Option<&Contact>) {
        if self.joiner.in_flight.is_some() || self.table.is_empty() {
            return;
        }
        let id = self.next_request();
        self.joiner.in_flight = Some(id);
        let mut search = Search::new(self, self.id, Wants::Nodes);
        if let Some(first) = first {
            search.ask_also(self, now, id, first);
        }
        let (search, addresses, waiting) = (Some(search), Vec::new(), BTreeSet::new());
        self.advance_join(now, id, Box::new(Join { request: None, addresses, waiting, search }));
    }

    fn probe(&mut self, now: Time) {
        let known: BTreeSet<_> = self.contacts().map(|node| node.address).collect();
        let is_outside = |address: &SocketAddr| !known.contains(address);
        for address in self.joiner.bootstrap.choose(PROBES, &mut self.rng, is_outside) {
            let timeouts = self.config.timeouts;
            self.call(now, (address, None), &Ask::Ping, timeouts, Purpose::Probe);
        }
        self.schedule_probe(now);
    }

    /// A node outside the table answered a [`probe`](Self::probe).
    pub(crate) fn on_probed(&mut self, now: Time, node: &Contact) {
        self.rejoin(now, Some(node));
    }

    fn schedule_probe(&mut self, now: Time) {
        let is_small = self.table.len() < self.config.lookup.k.get();
        let interval = if is_small { PROBE_OF_FEW } else { PROBE_OF_MANY };
        let wait = interval.mul_f64(self.rng.random_range(0.5..1.0));
        self.joiner.next = Some(now + wait).filter(|_| !self.joiner.bootstrap.is_empty());
    }

    fn schedule_retry(&mut self, now: Time) {
        let wait = self.joiner.backoff.mul_f64(self.rng.random_range(0.5..1.0));
        self.joiner.next = Some(now + wait);
    }

    /// Something has changed for the better: the next attempt follows at once.
    pub(crate) fn reset_backoff(&mut self, now: Time) {
        self.joiner.backoff = FIRST_RETRY;
        if self.joiner.isolated_since.is_some() {
            self.joiner.next = Some(now);
        }
    }

    /// A node is known, and none was before.
    pub(crate) fn on_first_contact(&mut self, now: Time) {
        let is_joining = self.joiner.in_flight.is_some() || self.is_joining();
        if !self.joiner.is_member && !self.joiner.bootstrap.is_empty() && !is_joining {
            self.joiner.next = Some(now);
        }
    }

    /// A contact does not answer, and is not in the table any more.
    pub(crate) fn on_lost(&mut self, now: Time, address: SocketAddr) {
        self.joiner.bootstrap.note_lost(address);
        self.on_removed(now);
    }

    /// A contact is not in the table any more, because it does not answer or has left.
    pub(crate) fn on_removed(&mut self, now: Time) {
        if self.table.is_empty() {
            self.joiner.is_member = false;
            self.joiner.next = Some(now);
        }
    }

    fn on_nobody_answers(&mut self, now: Time, tried: usize) {
        self.schedule_retry(now);
        self.joiner.backoff = (self.joiner.backoff * 2).min(LONGEST_RETRY);
        debug!(tried, "no other node answers");
        if self.joiner.isolated_since.is_none() {
            self.joiner.isolated_since = Some(now);
            warn!(tried, "isolated: no other node answers, trying again until one does");
            self.tell(DhtEvent::Isolated { tried });
        }
    }

    /// Somebody answered, or nobody, at an address that was pinged.
    pub(crate) fn on_ping_ended(
        &mut self,
        now: Time,
        request: RequestId,
        address: SocketAddr,
        node: Option<Contact>,
    ) {
        match self.take(request) {
            Some(Operation::Ping) => {
                let result = node.ok_or_else(|| ReachError::Silent(vec![address]));
                self.tell(DhtEvent::Pinged { request, result });
            }
            Some(Operation::Join(mut join)) => {
                join.waiting.remove(&address);
                // A node that is told to join by its own address, too, has not met anybody by that.
                if join.search.is_none() && node.is_some_and(|node| node.id != self.id) {
                    join.search = Some(Search::new(self, self.id, Wants::Nodes));
                }
                self.advance_join(now, request, join);
            }
            Some(other) => self.keep(request, other),
            None => {}
        }
    }

    pub(crate) fn advance_join(&mut self, now: Time, id: RequestId, mut join: Box<Join>) {
        let is_over = match &mut join.search {
            Some(search) => {
                search.step(self, now, id);
                search.is_done()
            }
            None => join.waiting.is_empty(),
        };
        if !is_over {
            return self.keep(id, Operation::Join(join));
        }
        if self.joiner.in_flight == Some(id) {
            self.joiner.in_flight = None;
        }
        let was_member = self.joiner.is_member;
        let has_joined = join.search.as_ref().is_some_and(|search| search.answers() > 0);
        let contacts = self.table.len();
        if has_joined {
            self.on_joined(now, contacts);
        } else if self.table.is_empty() && join.request.is_none() && !join.addresses.is_empty() {
            self.on_nobody_answers(now, join.addresses.len());
        } else if !was_member && !self.joiner.bootstrap.is_empty() {
            self.joiner.next.get_or_insert(now);
        }
        let result =
            if has_joined { Ok(contacts) } else { Err(ReachError::Silent(join.addresses)) };
        if join.request.is_some() || has_joined && !was_member {
            self.tell(DhtEvent::Joined { request: join.request, result });
        }
    }

    fn on_joined(&mut self, now: Time, contacts: usize) {
        let since = self.joiner.isolated_since.take();
        if !self.joiner.is_member {
            let isolated_secs = since.map(|since| now.since(since).as_secs());
            info!(contacts, isolated_secs, "joined the network");
            self.publisher.retry_failed(now);
        }
        self.joiner.is_member = true;
        self.joiner.backoff = FIRST_RETRY;
        self.schedule_probe(now);
        self.refresh_all(now);
    }
}

/// Addresses that one join tries.
const MAX_ADDRESSES: usize = 32;

/// Addresses outside the table that are tried at a time while there is a table.
const PROBES: usize = 2;

/// Addresses that are kept for the next run.
const SAVED: usize = 32;

/// How long after an attempt that reached nobody the next one follows, at most; twice as long after
/// each further one.
const FIRST_RETRY: Duration = Duration::from_secs(2);

/// How long after a failed attempt the next one follows at most. The attempt itself takes up to the
/// sum of [`DhtConfig::timeouts`].
const LONGEST_RETRY: Duration = Duration::from_secs(15);

/// How often a node that knows few others looks for further ones among its seeds and lost contacts.
const PROBE_OF_FEW: Duration = Duration::from_secs(60);

/// The same for a node that knows many.
const PROBE_OF_MANY: Duration = Duration::from_secs(900);
