//! The replicated dictionary as a protocol on a mesh.

use rand::rngs::Xoshiro256PlusPlus;
use rand::{Rng as _, SeedableRng as _};
use rs2p_base::{Capability, LinkId, NetworkId, NodeId, Time, VecMap};
use rs2p_mesh::{Context, MeshInit, MeshNode, PeerInfo, PeerKind, Protocol, Received};
use rs2p_wire::{Limits, MainFlag, SubFlag};

use crate::catch_up::CatchUp;
use crate::clock_repair::ClockRepair;
use crate::compare::Exchange;
use crate::config::SyncConfig;
use crate::event::SyncEvent;
use crate::journal::Journal;
use crate::legacy::Legacy;
use crate::messages::{ASK, HASHES, LEASES, RECORDS, STATE};
use crate::owner::{Owner, Owners};
use crate::record::Record;
use crate::shares::Source;
use crate::stamp::highest_term;
use crate::status::{SyncCounts, SyncStatus};
use crate::table::Table;
use crate::write::{AROUND_VALUE, Repetition};

/// A replica of a shared dictionary: every node holds every key, and a write is sent to all nodes.
///
/// It is a [`Protocol`], so it can share a node with others. `SyncSocket` runs it on real sockets, and
/// a [`SyncNode`] in the simulator.
#[derive(Debug)]
pub struct Replica {
    /// The id of the node, once there is one.
    pub(crate) id: Option<NodeId>,
    pub(crate) config: SyncConfig,
    /// Whether owners sign their records.
    pub(crate) signs: bool,
    pub(crate) table: Table,
    pub(crate) owners: Owners,
    /// The hosts of all peers.
    pub(crate) sources: VecMap<NodeId, Source>,
    /// Comparisons with rs2p peers.
    pub(crate) exchanges: VecMap<NodeId, Exchange>,
    /// How many questions were asked in comparisons.
    pub(crate) questions: u64,
    pub(crate) legacy: Legacy,
    pub(crate) catch_up: CatchUp,
    pub(crate) clock_repair: ClockRepair,
    /// Own writes that have to be made again.
    pub(crate) repetitions: Vec<Repetition>,
    /// Keys whose lease a guard of this node holds.
    #[cfg(feature = "net")]
    pub(crate) locks: std::collections::BTreeSet<bytes::Bytes>,
    /// When the replica was last equal to that of a peer, in seconds of the network's time.
    pub(crate) synced: u64,
    /// The highest term of a deletion that was forgotten.
    pub(crate) forgotten: u64,
    pub(crate) journal: Journal,
    pub(crate) counts: SyncCounts,
    pub(crate) rng: Xoshiro256PlusPlus,
}

/// A node that runs a replicated dictionary and nothing else.
pub type SyncNode = MeshNode<Replica>;

/// What a replica waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// Compare with a random peer.
    Compare,
    /// Tell peers of records that came from others.
    Spread,
    /// Fetch from this peer, or give up doing so.
    Fetch(NodeId),
    /// This peer may have been silent for a while.
    CatchUp(NodeId),
    /// A value expires.
    Expire,
}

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
            id: None,
            config,
            signs: false,
            table: Table::new(0),
            owners: Owners::default(),
            sources: VecMap::new(),
            exchanges: VecMap::new(),
            questions: 0,
            legacy: Legacy::default(),
            catch_up: CatchUp::default(),
            clock_repair: ClockRepair::default(),
            repetitions: Vec::new(),
            #[cfg(feature = "net")]
            locks: std::collections::BTreeSet::new(),
            synced: 0,
            forgotten: 0,
            journal: Journal::default(),
            counts: SyncCounts::default(),
            rng: Xoshiro256PlusPlus::seed_from_u64(0),
        }
    }

    /// The state of the replica, for monitoring.
    #[must_use]
    pub fn status(&self) -> SyncStatus {
        SyncStatus {
            keys: self.table.len(),
            tombstones: self.table.dead(),
            bytes: self.table.live_bytes(),
            handing_over: self.legacy.hand_overs.len(),
            exchanging: self.exchanges.values().filter(|exchange| exchange.is_busy()).count(),
            same_as_peer: (self.synced > 0).then(|| Time::from_secs(self.synced)),
            counts: self.counts,
        }
    }

    /// This node, as the owner of what it writes.
    pub(crate) fn me(&mut self, cx: &mut Context<'_, Self>) -> Owner {
        let (id, encoding) = (cx.id(), cx.mesh().broadcast_encoding());
        let owner = self.owners.intern(cx.mesh().local().id_text().as_bytes(), encoding);
        owner.unwrap_or_else(|| Owner::new(id, encoding))
    }

    /// Whether a record was written while clocks were wrong, or by an author that lies about the time: it is dated
    /// in the future, or has the highest term that nodes accept.
    pub(crate) fn is_ahead(&self, record: &Record, clock: u64) -> bool {
        let latest = self.latest(clock);
        record.stamp.time > latest || record.stamp.term >= highest_term(latest, self.config.leasing)
    }

    /// The latest second at which a write of another node may be dated.
    pub(crate) fn latest(&self, clock: u64) -> u64 {
        clock.saturating_add(self.config.max_ahead.as_secs())
    }
}

/// The time of the network, in seconds.
pub(crate) fn clock(cx: &Context<'_, Replica>) -> u64 {
    cx.network_time().as_secs()
}

pub(crate) fn limits(cx: &mut Context<'_, Replica>) -> Limits {
    cx.mesh().local().config().limits
}

/// Whether a peer is an rs2p node that compares its replica.
fn compares(cx: &mut Context<'_, Replica>, link: LinkId) -> bool {
    let handshake = cx.mesh().link(link).and_then(|link| link.peer());
    handshake.is_some_and(|handshake| handshake.can(Replica::CAPABILITY))
}

impl Protocol for Replica {
    const NAME: &'static str = "sync";
    type Event = SyncEvent;
    type Timer = Timer;

    fn configure(&mut self, init: &mut MeshInit) {
        self.rng = Xoshiro256PlusPlus::seed_from_u64(init.seed);
        self.table.set_seed(self.rng.next_u64());
        init.seed = self.rng.next_u64();
        self.id = Some(init.id);
        let (config, mesh) = (&self.config, &mut init.config);
        self.signs = mesh.signer.is_some();
        self.catch_up.is_complete = mesh.seeds.is_empty();
        mesh.capabilities.push(Self::CAPABILITY);
        mesh.asks_js2p = false;
        // Each value is a broadcast, with its key, names and times.
        let largest = config.max_value.saturating_add(config.max_key).saturating_add(AROUND_VALUE);
        mesh.max_broadcast = mesh.max_broadcast.max(largest);
        mesh.relayed_above.extend([SubFlag::Store, SubFlag::Delta]);
        mesh.relayed_above.extend([STATE, ASK, HASHES].map(SubFlag::Other));
    }

    fn accepts(&self, message: &Received) -> bool {
        matches!(
            message.sub_flag(),
            Some(
                SubFlag::Store
                    | SubFlag::Delta
                    | SubFlag::Other(LEASES | STATE | ASK | HASHES | RECORDS)
            )
        )
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, received: &Received) {
        let is_broadcast = received.kind() == MainFlag::Broadcast;
        let compares = self.exchanges.contains_key(&received.neighbour());
        match received.sub_flag() {
            Some(SubFlag::Store) => self.on_store(cx, received),
            Some(SubFlag::Delta) => self.on_delta(cx, received),
            Some(SubFlag::Other(LEASES)) if is_broadcast => self.on_leases(cx, received),
            Some(SubFlag::Other(RECORDS)) if is_broadcast => self.on_update(cx, received),
            Some(SubFlag::Other(RECORDS)) if compares => self.on_records(cx, received),
            // A comparison is between two: a broadcast would make every node answer.
            Some(SubFlag::Other(flag @ (STATE | ASK | HASHES))) if !is_broadcast && compares => {
                self.on_comparison(cx, received, flag);
            }
            _ => self.counts.malformed += 1,
        }
    }

    fn on_connected(&mut self, cx: &mut Context<'_, Self>, peer: &PeerInfo) {
        let host = cx.mesh().link(peer.link).map(|link| link.remote().host());
        self.sources.insert(peer.id, Source::host(&host.unwrap_or_default()));
        let compares = compares(cx, peer.link);
        self.begin_catching_up(cx, peer, !compares);
        if compares {
            self.begin_exchange(cx, peer);
        } else {
            self.legacy.on_connected(peer);
        }
    }

    fn on_disconnected(&mut self, cx: &mut Context<'_, Self>, peer: NodeId) {
        self.sources.remove(&peer);
        self.legacy.on_disconnected(peer);
        self.end_exchange(cx, peer);
        self.end_catching_up(cx, peer);
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
        match timer {
            Timer::Compare => self.compare_with_random_peer(cx),
            Timer::Spread => self.spread(cx),
            Timer::Fetch(peer) => self.on_fetch_due(cx, peer),
            Timer::CatchUp(peer) => self.on_silence(cx, peer),
            Timer::Expire => self.expire(cx),
        }
    }

    fn flush(&mut self, cx: &mut Context<'_, Self>) {
        // Values can have expired while the node was offline.
        if self.table.next_expiry().is_some() && cx.timer(Timer::Expire).is_none() {
            self.expire(cx);
        }
        self.repair_clocks(cx);
        self.repeat_writes(cx);
        if self.legacy.has_peers() && cx.mesh().peers().any(|peer| peer.kind != PeerKind::Rs2p) {
            self.hand_over_more(cx);
            self.repeat_more(cx);
        }
        self.answer_more(cx);
        self.report_caught_up(cx);
    }
}
