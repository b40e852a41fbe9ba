//! Configuration of a mesh node.

use std::num::NonZeroU32;
use std::time::Duration;

use rs2p_base::{Capability, Endpoint, Identity, LinkConfig};
use rs2p_wire::SubFlag;

use crate::gate::PeerMatch;

/// Options of a [`Mesh`](crate::Mesh).
#[derive(Clone, Debug)]
pub struct MeshConfig {
    /// Options of each link.
    pub link: LinkConfig,
    /// Addresses for joining the network. The node dials them at its start and whenever it has too
    /// few peers, and never forgets them.
    pub seeds: Vec<Endpoint>,
    /// Number of links that the node opens automatically, to listed and to lost peers. Links opened
    /// by [`connect`](crate::Mesh::connect) count towards it, but are not limited. For a few
    /// minutes after inbound links have failed, the node can open twice as many. With fewer than 3,
    /// a network partitions easily. Default 4, as in legacy peers.
    pub max_outgoing: usize,
    /// Whether the node also requests peers lists from js2p peers while it has too few outgoing
    /// links. A js2p dictionary node responds with its whole content. Default `true`.
    pub asks_js2p: bool,
    /// Number of peers at which the node rejects inbound ones. It sends them a peers list and
    /// disconnects. Default 512.
    pub max_peers: usize,
    /// Maximum number of nodes in a peers list for an rs2p peer. Layers with their own discovery
    /// need few. Legacy peers depend on the lists, so this limit does not apply to them. Default
    /// and maximum 64.
    pub max_listed: usize,
    /// Maximum number of stored addresses, without seeds. The node first evicts addresses of the
    /// source that has listed the most. A node with enough links keeps 16 unused ones. Default 64.
    pub max_addresses: usize,
    /// Maximum number of broadcast ids that the node keeps for duplicate suppression. If more
    /// arrive within two minutes, it evicts the older half early. For 30 s, it can then drop
    /// messages whose author's clock is wrong by more than two seconds. Each id takes at most 16
    /// bytes, allocated only under load. Default 131,072.
    pub max_seen: usize,
    /// Maximum size of a sent or received broadcast in bytes, plus 1 KiB for ids and times. Every
    /// node sends and receives each broadcast, so this is lower than the limit for a message to one
    /// peer. The node neither delivers nor relays larger broadcasts, including those of legacy
    /// peers. It also drops those over 64 KiB with a compression ratio above 64. Use the same limit
    /// on all nodes. Default 1 MiB.
    pub max_broadcast: usize,
    /// Maximum number of new broadcasts per second that the node accepts from one peer, with bursts
    /// of twice as many. It drops the excess, which can still arrive from other peers. A node with
    /// a single peer relays nothing, and has no such limit. Default 50,000, which is more than a
    /// processor core can relay to eight peers.
    pub broadcast_rate: NonZeroU32,
    /// Maximum number of messages that wait for their receiver's address. Default 1,024.
    pub max_deferred: usize,
    /// Timeout for finding and dialling the receiver of a message, if it is not a peer. Default 10
    /// s.
    pub defer: Duration,
    /// Accepts only these nodes as peers, also those that the node dials. Default: all.
    pub allowed: Option<Vec<PeerMatch>>,
    /// Signs all broadcasts of this node. The node's id has to be that of the identity. Default: none, and
    /// nothing is signed.
    pub signer: Option<Identity>,
    /// The capabilities that higher layers announce to peers.
    pub capabilities: Vec<Capability>,
    /// Sub-flags of broadcasts that the mesh does not relay automatically. The layer above inspects
    /// them, and calls [`relay_where`](crate::Mesh::relay_where). Use it for messages that harm
    /// some legacy peers.
    pub relayed_above: Vec<SubFlag>,
}

/// Bytes of a broadcast that do not count towards its limit.
const HEADERS: usize = 1 << 10;

/// The options that are asked for while a node runs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bounds {
    pub(crate) max_outgoing: usize,
    pub(crate) asks_js2p: bool,
    pub(crate) max_peers: usize,
    pub(crate) max_listed: usize,
    pub(crate) max_deferred: usize,
    pub(crate) defer: Duration,
    pub(crate) max_broadcast: usize,
    /// Time that each new broadcast of a peer takes from its budget.
    pub(crate) broadcast_interval: Duration,
}

impl From<&MeshConfig> for Bounds {
    fn from(config: &MeshConfig) -> Self {
        let MeshConfig { max_outgoing, asks_js2p, max_peers, max_listed, .. } = *config;
        let MeshConfig { max_deferred, defer, max_broadcast, broadcast_rate, .. } = *config;
        let broadcast_interval = Duration::from_secs(1) / broadcast_rate.get();
        Self {
            max_outgoing,
            asks_js2p,
            max_peers,
            max_listed,
            max_deferred,
            defer,
            max_broadcast: max_broadcast.saturating_add(HEADERS),
            broadcast_interval,
        }
    }
}

impl Default for MeshConfig {
    fn default() -> Self {
        Self {
            link: LinkConfig::default(),
            seeds: Vec::new(),
            max_outgoing: 4,
            asks_js2p: true,
            max_peers: 512,
            max_listed: 64,
            max_addresses: 64,
            max_seen: 131_072,
            max_broadcast: 1 << 20,
            broadcast_rate: NonZeroU32::MIN.saturating_add(49_999),
            max_deferred: 1_024,
            defer: Duration::from_secs(10),
            allowed: None,
            signer: None,
            capabilities: Vec::new(),
            relayed_above: Vec::new(),
        }
    }
}
