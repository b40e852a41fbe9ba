//! What a node may be told.

use std::time::Duration;

use rs2p_base::Endpoint;
use rs2p_kad::{LookupConfig, TableConfig};

use crate::address::IpVersions;

/// Limits and timeouts of a node. The defaults are those of the reference where it has any (spec,
/// section 1).
#[derive(Clone, Debug)]
pub struct DhtConfig {
    /// The routing table.
    pub table: TableConfig,
    /// The IP versions that datagrams can be sent over; the node asks for no addresses of another.
    /// [`DhtNode`](crate::DhtNode) takes them from where it listens. Default: IPv4 alone.
    pub ip_versions: IpVersions,
    /// Whether the node only uses the network: rs2p nodes answer it, but do not enter it in their
    /// routing tables, so none of them waits for it once it has gone. For nodes that run for seconds,
    /// or that others cannot reach. What it publishes is kept by other nodes alone. `false`.
    pub is_client: bool,
    /// Searches.
    pub lookup: LookupConfig,
    /// Nodes to join by: tried for as long as no other node answers, and from time to time after
    /// that, so that parts of a network that were cut off from each other meet again. Names are
    /// resolved for each attempt. None by default, 1,024 at most.
    pub seeds: Vec<Endpoint>,
    /// How long to wait at most for the answer to a question before it is sent once more, and how
    /// long after that. 1 s and 3 s. After the first, another node is asked as well. Once round trips
    /// have been measured, lookups wait for as long as these take, and go on without a late answer;
    /// a node that gives none within the sum of these times is dropped from the table.
    pub timeouts: [Duration; 2],
    /// The same for a question whether a value may be stored, which old nodes take seconds to
    /// answer. 5 s each.
    pub store_timeouts: [Duration; 2],
    /// How long to wait for the confirmation of a piece before it is sent once more, and how long
    /// after that, among nodes without the windowed transfer. 5 s each.
    pub chunk_timeouts: [Duration; 2],
    /// How long a transfer may be silent before it is given up. 10 s.
    pub idle: Duration,
    /// How long after a node's leave to send a value, or its wish to have one, the first piece
    /// leaves: old nodes often miss one that comes at once (spec, D2). Also how long they have to
    /// file a value before they are asked for it. 40 ms; not used between nodes of rs2p.
    pub legacy_delay: Duration,
    /// Nodes a value is stored on. 20, the `k` of Kademlia.
    pub copies: usize,
    /// Nodes that are sent the same value at a time. 3.
    pub parallel: usize,
    /// How long values live (86,490 s), from their last publication on; values far from their
    /// place live shorter.
    pub expire: Duration,
    /// How often a node's own values are published. 86,400 s, a little less than values live.
    pub republish: Duration,
    /// How often values of others are passed on to the nodes nearest to them. 3,600 s.
    pub replicate: Duration,
    /// How long a bucket may go without news before a key in it is looked up. 3,600 s.
    pub refresh: Duration,
    /// How long nothing may be heard of other nodes before a contact is pinged, then more of them
    /// until one answers. 60 s; longer saves a datagram a minute and notices an outage later.
    pub keep_alive: Duration,
    /// Bytes of others' values that are kept: 256 MiB, since they may be in memory. A node with a
    /// [store](crate::DhtNodeBuilder::store) uses a tenth of the free disk instead. With 0 every one is
    /// refused, and the node still serves its own, which have no limit. Each value also counts 192
    /// bytes of bookkeeping, which together may exceed the capacity by a 64th, or by 64 KiB.
    pub capacity: u64,
    /// How many values of others are kept, whatever their size: each takes some 300 bytes of
    /// memory. 1,000,000.
    pub max_values: usize,
    /// How many values of others are kept under the key of a file, and how many of them from one
    /// [network](rs2p_kad::Address::prefix): 64 and 4. A file has one description, or a few, but any
    /// node can store false ones. At the limit, the network with most values loses one.
    pub max_values_per_key: [usize; 2],
    /// Whether a value is kept under a key that is neither its SHA-1 nor that of the file it
    /// describes. Nothing ties such a value to its key (spec, D21). `false`.
    pub keeps_foreign_keys: bool,
    /// Values that are being sent to legacy peers, at most: 64, and 8 to one address. A request beyond
    /// is not answered, as by a busy node.
    pub uploads: [usize; 2],
    /// Values of others that are being received at the same time, at most: 64, and 8 from one
    /// address. Beyond that, stores are refused.
    pub incoming: [usize; 2],
    /// Operations of the user that are under way at the same time: 16,384. One more fails at once.
    pub operations: usize,
    /// Datagrams a second that are taken from one address, and as many at once after a pause.
    /// 5,000; the loopback network counts by port. Those that decompress to more than 2 KiB count as
    /// several.
    pub rate: u32,
    /// Whether the extensions of rs2p are spoken to nodes that know them. `true`.
    pub extended: bool,
    /// Whether a value that was fetched is stored on the nearest node that was asked and lacks it
    /// (Kademlia, section 2.3). `true`.
    pub caches: bool,
}

impl Default for DhtConfig {
    fn default() -> Self {
        Self {
            table: TableConfig::default(),
            ip_versions: IpVersions::V4,
            is_client: false,
            lookup: LookupConfig::default(),
            seeds: Vec::new(),
            timeouts: [Duration::from_secs(1), Duration::from_secs(3)],
            store_timeouts: [Duration::from_secs(5); 2],
            chunk_timeouts: [Duration::from_secs(5); 2],
            idle: Duration::from_secs(10),
            legacy_delay: Duration::from_millis(40),
            copies: 20,
            parallel: 3,
            expire: Duration::from_secs(86_490),
            republish: Duration::from_secs(86_400),
            replicate: Duration::from_secs(3_600),
            refresh: Duration::from_secs(3_600),
            keep_alive: Duration::from_secs(60),
            capacity: 256 << 20,
            max_values: 1_000_000,
            max_values_per_key: [64, 4],
            keeps_foreign_keys: false,
            uploads: [64, 8],
            incoming: [64, 8],
            operations: 16_384,
            rate: 5_000,
            extended: true,
            caches: true,
        }
    }
}

/// The longest value, in bytes: a receiver takes no more (spec, section 1).
pub const MAX_VALUE: usize = 1 << 20;
