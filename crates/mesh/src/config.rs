//! Configuration of a mesh node.

use std::num::NonZeroU32;
use std::time::Duration;

use rs2p_base::{Capability, Endpoint, Identity, LinkConfig};
use rs2p_wire::SubFlag;

use crate::gate::PeerMatch;

/// Options of a [`Mesh`](crate::Mesh).
///
/// # Limits
///
/// Counters with plain names are fields of `MeshStatus::counts`.
///
/// | limit | default | reason for the default | if exceeded | counter |
/// | --- | --- | --- | --- | --- |
/// | peers (`max_peers`); only those that connect by themselves are refused | 512 | a seed of a large network | the node receives a peers list, and is disconnected | `limit="max_peers"` |
/// | nodes in a list of revocations (`RevocationList::MAX_NODES`) | 10,000, fixed | a list is one message: half of the largest broadcast | `rs2p network revoke` fails | |
/// | lists of revocations of which none contains another (`Revocations::MAX_LISTS`) | 32, fixed | they fit into one value of a store | the list is not adopted, and `status` reports it until the administrator revokes all nodes with one key file | |
/// | size of a broadcast | see `max_broadcast` | every node sends it to several others | own ones fail; those of others are dropped | `oversized` |
/// | decompressed size of a broadcast | 64 for each received byte, if it exceeds 64 KiB | as for connections; relays send it uncompressed as well | it is dropped | `oversized` |
/// | new broadcasts of a peer (`broadcast_rate`) | 400,000 per second, twice as many at once | one link of the tree can carry the broadcasts of all nodes | they are dropped, and can arrive from other peers | `over_rate` |
/// | remembered broadcasts | see `max_seen` | 2 MiB | the older half is forgotten; for 30 s, broadcasts without a number that have the same dates are dropped, unless they are at most 2 s old | `expired` |
/// | messages that wait for a slow peer | 16 times `soft_send_limit`: 4 MiB; 15 MiB for relayed ones | a peer that is a little slower misses nothing | it gets their ids, and fetches them or reports `MeshEvent::Missed` | `skipped` |
/// | broadcasts that are kept for peers to fetch | 32 MiB, for 60 s, fixed | twice a send queue, and the window of the seen cache | the oldest is dropped | |
/// | offered broadcasts that a node waits for | 262,144, in equal shares; 12 MiB of one peer | the peer keeps little more | it asks for them at once | |
/// | authors whose numbers a node follows; each restart counts as another | 16,384, fixed | under 2 MiB | the quarter that has been silent longest is forgotten, losses of that age go unreported, and such an author's next broadcast causes a false report | |
/// | gaps in those numbers | 65,536, fixed | | further ones are reported at once | |
/// | time for which a peer reads nothing while others do | 1 s; legacy peers 10 s | most interruptions are shorter | it is disconnected | `reason="slow_reader"` |
/// | addresses of other nodes (`max_addresses`) | 64, without seeds | some for each peer | those of the source that named most are dropped | |
/// | addresses from one source | 16 | more than a node dials | more are ignored | |
/// | addresses in one IPv4 /16 or IPv6 /32 prefix, or on one machine of a local network | 4; loopback is exempt | one party rarely owns several prefixes | more are ignored | |
/// | successors of lost peers | 4 for each of 8 lost peers, for 3 minutes | each failed dial takes up to 10 s | the node dials other addresses | |
/// | peers lists | one for each request and handshake, 64 nodes each | legacy peers send one after the handshake | they are dropped | `unrequested` |
/// | answers with a peers list | one per second to each peer | py2p can ask thousands of times | the request is ignored | `rate_limited` |
/// | requests for addresses whose answers are relayed | 1,024, for 20 s | twice the time for which a node waits | the oldest is forgotten | |
/// | different answers to such a request | 3 | a wrong one does not suppress the correct one | they are dropped | |
/// | replies that wait for an address | see `max_deferred` | | the call fails, but the first one for a node displaces the newest of the node for which most wait | |
/// | correction of the clock | 1 h if two peers agree, or what three quarters of at least three peers agree on | time zones | it is reported | |
/// | penalties of a peer | 100 points, which decay by one per second; an invalid or rejected message costs 10 | ten of them within seconds are no accident | its address, or with a key its id, is banned for ten minutes | `refused` |
/// | bans | 1,024 | 100 KiB | the one that ends first is dropped | |
#[derive(Clone, Debug)]
pub struct MeshConfig {
    /// Options of each connection.
    pub link: LinkConfig,
    /// Addresses for joining the network. The node dials them at its start and whenever it has too
    /// few peers, and never forgets them. Parts of a network with a common seed meet within a minute.
    pub seeds: Vec<Endpoint>,
    /// Number of connections that the node opens automatically, to listed and to lost peers. Connections opened
    /// by [`connect`](crate::Mesh::connect) count towards it, but are not limited. For a few
    /// minutes after inbound connections have failed, the node can open twice as many. With fewer than 3,
    /// a network partitions easily. Default 4, as in legacy peers.
    pub max_outgoing: usize,
    /// Whether the node also requests peers lists from js2p peers while it has too few outgoing
    /// connections. A js2p dictionary node responds with its whole content. Default `true`.
    pub asks_js2p: bool,
    /// Number of peers at which the node rejects inbound ones. It sends them a peers list and
    /// disconnects. Default 512.
    pub max_peers: usize,
    /// Maximum number of nodes in a peers list for an rs2p peer. Layers with their own discovery
    /// need few. Legacy peers depend on the lists, so this limit does not apply to them. Default
    /// and maximum 64.
    pub max_listed: usize,
    /// Maximum number of stored addresses, without seeds. The node first evicts addresses of the
    /// source that has listed the most. A node with enough connections keeps 16 unused ones. Default 64.
    pub max_addresses: usize,
    /// Maximum number of broadcast ids that the node keeps for duplicate suppression. If more
    /// arrive within two minutes, it evicts the older half early. For 30 s, it can then drop
    /// messages without a number whose author's clock is wrong by more than two seconds. Each id takes at most 16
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
    /// a single peer relays nothing, and has no such limit. Default 400,000.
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
            broadcast_rate: NonZeroU32::MIN.saturating_add(399_999),
            max_deferred: 1_024,
            defer: Duration::from_secs(10),
            allowed: None,
            signer: None,
            capabilities: Vec::new(),
            relayed_above: Vec::new(),
        }
    }
}
