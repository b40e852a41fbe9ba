//! The replicated dictionary as a protocol on a mesh: passes messages, timers and the calls of users to the
//! modules that handle them.
//!
//! A write of this node goes from `replica/write.rs` to a [`Writer`]. One of another node goes from
//! `on_message` to [`Remote`], which relays it and [joins](crate::merge_rule) it with what is held. Both end in
//! [`Store::put`]. What a broadcast has not brought, [`Comparisons`] fetch.

pub(crate) mod export;
mod locks;
pub(crate) mod persist;
pub(crate) mod read;
mod rows;
#[cfg(feature = "net")]
pub(crate) mod salvage;
mod withheld;
mod write;

use rand::rngs::Xoshiro256PlusPlus;
use rand::{Rng as _, SeedableRng as _};
use rs2p_base::{
    Capability, LinkId, NetworkId, NodeId, ProtocolVersion, RequestId, Time, Verifier,
};
use rs2p_mesh::{Context, MeshInit, MeshNode, PeerInfo, PeerKind, Protocol, Received};
use rs2p_wire::{MainFlag, SubFlag};

use crate::clock_repair::ClockRepair;
use crate::compare::Comparisons;
use crate::config::SyncConfig;
use crate::context::Timer;
use crate::event::SyncEvent;
use crate::legacy::Legacy;
use crate::locking::{self, LOCKS, Locks};
use crate::messages::{ASK, HASHES, LEASES, RECORDS, STATE};
use crate::migration;
use crate::proof;
use crate::remote::Remote;
use crate::source::Source;
use crate::status::SyncStatus;
use crate::store::{AROUND_VALUE, Store};
use crate::write::Writer;

/// A replica of a shared dictionary: every node holds every key, and a write is sent to all nodes.
///
/// It is a [`Protocol`], so it can share a node with others. `SyncSocket` runs it on real sockets, and
/// a [`SyncNode`] in the simulator.
#[derive(Debug)]
pub struct Replica {
    store: Store,
    comparisons: Comparisons,
    legacy: Legacy,
    clock_repair: ClockRepair,
    locks: Locks,
    loader: rows::Loader,
}

/// A node that runs a replicated dictionary and nothing else.
pub type SyncNode = MeshNode<Replica>;

impl Replica {
    /// What the nodes of a replicated dictionary announce to peers: they describe their writes in more detail
    /// than legacy peers, and compare their replicas. See `docs/protocol/sync.md`.
    pub const CAPABILITY: Capability = Capability::new(1);

    /// The network with this name. Networks with and without leases are separate, as with py2p and js2p.
    #[must_use]
    pub fn network(subnet: &str, encryption: &str, leasing: bool) -> NetworkId {
        NetworkId::new(format!("{subnet}{}", u8::from(leasing)), encryption)
    }

    /// An empty replica.
    #[must_use]
    pub fn new(config: SyncConfig) -> Self {
        Self {
            store: Store::new(config),
            comparisons: Comparisons::new(Xoshiro256PlusPlus::seed_from_u64(0)),
            legacy: Legacy::default(),
            clock_repair: ClockRepair::default(),
            locks: Locks::default(),
            loader: rows::Loader::default(),
        }
    }

    /// Whether this node holds everything that its peers held when they connected: see
    /// `SyncSocket::caught_up`.
    #[must_use]
    pub fn is_caught_up(&self) -> bool {
        self.comparisons.catch_up.is_complete
    }

    /// Whether this node can answer for its network: it [is caught up](Self::is_caught_up), or has caught up
    /// with a peer since its start. Later peers, and the loss of all peers, do not end that.
    #[must_use]
    pub fn serves(&self) -> bool {
        self.is_caught_up() || self.comparisons.catch_up.once
    }

    #[cfg(feature = "plain")]
    pub(crate) fn is_joining(&self) -> bool {
        self.comparisons.catch_up.is_joining(&self.store)
    }

    #[cfg(feature = "plain")]
    pub(crate) fn end_wait_for_seeds(&mut self) {
        self.comparisons.catch_up.has_waited = true;
    }

    pub(crate) fn writer(&mut self) -> Writer<'_> {
        Writer { store: &mut self.store, legacy: &mut self.legacy }
    }

    /// The state of the replica, for monitoring.
    #[must_use]
    pub fn status(&self) -> SyncStatus {
        SyncStatus {
            is_full: self.store.is_full(),
            keys: self.store.table.len(),
            tombstones: self.store.table.dead(),
            bytes: self.store.table.live_bytes(),
            handing_over: self.legacy.hand_overs.len(),
            exchanging: self.comparisons.busy(),
            same_as_peer: (self.store.synced > 0).then(|| Time::from_secs(self.store.synced)),
            withheld: self.store.withheld.confirmed().len(),
            differences: self.comparisons.differences(&self.store),
            counts: self.store.counts,
        }
    }

    /// Passes a message to the module that handles it.
    fn dispatch(&mut self, cx: &mut Context<'_, Self>, received: &Received) {
        let is_broadcast = received.kind() == MainFlag::Broadcast;
        let Self { store, legacy, comparisons, .. } = self;
        let compares = comparisons.includes(received.neighbour());
        let mut remote = Remote { store, legacy, comparisons };
        match received.sub_flag() {
            Some(SubFlag::Store) => remote.on_store(cx, received),
            Some(SubFlag::Delta) => remote.on_delta(cx, received),
            Some(SubFlag::Other(LEASES)) if is_broadcast => remote.on_leases(cx, received),
            // Records are an update or a batch if they are broadcast, and otherwise answer a fetch.
            Some(SubFlag::Other(RECORDS)) if is_broadcast => remote.on_update(cx, received),
            Some(SubFlag::Other(RECORDS)) if compares => remote.on_records(cx, received),
            // A comparison is between two: a broadcast would make every node answer.
            Some(SubFlag::Other(flag @ (STATE | ASK | HASHES))) if !is_broadcast && compares => {
                remote.on_comparison(cx, received, flag);
            }
            Some(SubFlag::Other(LOCKS)) => {
                let is_well_formed = self.locks.on_message(cx, received);
                if !is_well_formed {
                    self.store.counts.malformed += 1;
                }
            }
            _ => self.store.counts.malformed += 1,
        }
    }

    /// Undoes what a wrong clock has done, once it is right.
    fn repair_dates(&mut self, cx: &mut Context<'_, Self>) {
        self.store.arrivals.look(cx.now().as_secs());
        let is_corrected = self.clock_repair.is_corrected(cx);
        if std::mem::take(&mut self.clock_repair.has_restored) || is_corrected {
            self.clock_repair.revive(cx, &mut self.store);
        }
        self.clock_repair.end_search(cx, &mut self.store);
        if self.store.jumps.take_needs_times() || is_corrected {
            // Until now, this node has dropped writes of others as too old or too new.
            self.comparisons.compare_with_all(cx, &mut self.store);
        }
        for key in self.clock_repair.due(cx, &mut self.store) {
            self.writer().redate(cx, &key);
        }
    }

    /// Sends py2p and js2p peers the next keys that they lack. They cannot fetch them.
    fn serve_legacy_peers(&mut self, cx: &mut Context<'_, Self>) {
        if self.legacy.has_peers()
            && !self.comparisons.is_checking()
            && cx.mesh().peers().any(|peer| peer.kind != PeerKind::Rs2p)
        {
            self.legacy.hand_over_more(cx, &self.store);
            self.legacy.repeat_more(cx, &self.store);
        }
    }
}

fn can(cx: &mut Context<'_, Replica>, link: LinkId, capability: Capability) -> bool {
    let handshake = cx.mesh().link(link).and_then(|link| link.peer());
    handshake.is_some_and(|handshake| handshake.can(capability))
}

impl Protocol for Replica {
    const NAME: &'static str = "sync";
    const VERSION: u8 = 2;
    #[cfg(feature = "net")]
    const DURABILITY: Option<rs2p_mesh::Durability<Self>> = Some(rs2p_mesh::Durability::new());
    type Event = SyncEvent;
    type Timer = Timer;

    fn configure(&mut self, init: &mut MeshInit) {
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(init.seed);
        self.store.table.set_seed(rng.next_u64());
        init.seed = rng.next_u64();
        self.comparisons = Comparisons::new(rng);
        self.store.id = Some(init.id);
        let (config, mesh) = (&self.store.config, &mut init.config);
        self.store.signs = mesh.signer.is_some();
        self.comparisons.catch_up.is_complete = mesh.seeds.is_empty();
        // Nodes of 0.1.4 send whole maps to a peer without `ENTRIES`.
        mesh.capabilities.extend([Self::CAPABILITY, locking::CAPABILITY, Capability::ENTRIES]);
        mesh.asks_js2p = false;
        // Each value is a broadcast, with its key, names and times.
        let largest = config.max_value.saturating_add(config.max_key).saturating_add(AROUND_VALUE);
        mesh.max_broadcast = mesh.max_broadcast.max(largest);
        // The replica relays stores and deltas itself, because not every peer can read each of them.
        mesh.relayed_above.extend([SubFlag::Store, SubFlag::Delta]);
        // A comparison concerns two nodes, so its messages are never relayed.
        mesh.relayed_above.extend([STATE, ASK, HASHES].map(SubFlag::Other));
    }

    fn verifier(&self) -> Option<Verifier> {
        Some(proof::verify)
    }

    fn network_setting(&self) -> Option<ProtocolVersion> {
        Some(ProtocolVersion::setting("leasing", self.store.config.leasing))
    }

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        self.store.drop_partial_fetch();
        if !self.store.withheld.is_empty() {
            self.store.report_withheld(cx);
        }
        if self.store.signs {
            migration::sign_all(cx, &mut self.store);
        } else {
            self.store.table.drop_signatures();
        }
    }

    fn event_size(event: &SyncEvent) -> Option<usize> {
        Some(event.size())
    }

    fn completes(event: &SyncEvent) -> Option<RequestId> {
        if let SyncEvent::Lock { request, .. } = event { Some(*request) } else { None }
    }

    fn accepts(&self, message: &Received) -> bool {
        matches!(
            message.sub_flag(),
            Some(
                SubFlag::Store
                    | SubFlag::Delta
                    | SubFlag::Other(LEASES | STATE | ASK | HASHES | LOCKS | RECORDS)
            )
        )
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, received: &Received) {
        // Own writes that still wait are older than whatever this message causes.
        self.store.send_batch(cx);
        self.store.on_time_of_peer(cx, received.time());
        self.dispatch(cx, received);
    }

    fn on_connected(&mut self, cx: &mut Context<'_, Self>, peer: &PeerInfo) {
        self.store.send_batch(cx);
        self.store.sources.insert(peer.id, Source::peer(peer.id));
        self.locks.on_connected(cx, peer);
        let compares = can(cx, peer.link, Self::CAPABILITY);
        self.comparisons.catch_up.on_connected(cx, &self.store, peer, !compares);
        if compares {
            self.comparisons.begin_exchange(cx, &mut self.store, peer);
        } else {
            self.legacy.on_connected(peer);
        }
    }

    fn on_disconnected(&mut self, cx: &mut Context<'_, Self>, peer: NodeId) {
        self.store.send_batch(cx);
        self.store.sources.remove(&peer);
        self.store.peer_limits.remove(&Source::peer(peer));
        self.legacy.on_disconnected(peer);
        self.locks.on_disconnected(cx, peer);
        self.comparisons.end_exchange(cx, &mut self.store, peer);
        self.comparisons.catch_up.on_disconnected(cx, &self.store, peer);
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
        self.store.send_batch(cx);
        match timer {
            Timer::Compare => self.comparisons.compare_with_random_peer(cx, &mut self.store),
            Timer::Spread => self.comparisons.spread(cx, &mut self.store),
            Timer::Fetch(peer) => self.comparisons.on_fetch_due(cx, &mut self.store, peer),
            Timer::CatchUp(peer) => self.comparisons.catch_up.on_silence(cx, peer),
            // `flush` follows.
            Timer::Locks | Timer::Batch => {}
            Timer::Check => self.comparisons.end_check(),
            Timer::Report => self.store.report_more(cx),
            Timer::Expire => self.store.expire(cx),
        }
    }

    fn end_batch(&mut self, cx: &mut Context<'_, Self>) {
        self.store.send_batch(cx);
    }

    fn flush(&mut self, cx: &mut Context<'_, Self>) {
        // Answers must get no record without its signature.
        if self.comparisons.busy() > 0 {
            self.store.send_batch(cx);
        }
        // Values can have expired while the node was offline.
        if self.store.table.next_expiry().is_some() && cx.timer(Timer::Expire).is_none() {
            self.store.expire(cx);
        }
        self.repair_dates(cx);
        if std::mem::take(&mut self.store.has_unsent) {
            self.comparisons.plan_spreading(cx);
        }
        self.comparisons.in_flight.count_writes(cx.now(), &self.store.counts);
        if self.store.table.has_unreported() && cx.timer(Timer::Report).is_none() {
            self.store.report_more(cx);
        }
        self.serve_legacy_peers(cx);
        self.comparisons.answer_more(cx, &mut self.store);
        self.comparisons.catch_up.report(cx, &mut self.store);
        self.locks.advance(cx, &mut Writer { store: &mut self.store, legacy: &mut self.legacy });
        self.store.lateness.on_step(cx);
    }
}
