//! Options of a replicated dictionary.

use std::time::Duration;

use crate::stamp;

/// Options of a [`Replica`](crate::Replica). Those of the mesh are separate.
#[derive(Clone, Debug)]
pub struct SyncConfig {
    /// Whether a write leases its key to its node. All nodes of a network need the same value: networks with
    /// and without leases are separate, as with py2p and js2p. Default `true`.
    pub leasing: bool,
    /// Duration of a lease, in whole seconds from one to [`LONGEST_LEASE`](Self::LONGEST_LEASE). Legacy peers
    /// treat every lease as one hour. Default one hour.
    pub lease: Duration,
    /// Writes of other nodes that are dated further in the future are rejected. Default 60 s.
    pub max_ahead: Duration,
    /// Deletions to remember. The oldest are forgotten first; a node that has missed them
    /// [withholds](crate::Replica::withheld) its old records. Use the same value on all nodes. Default 100,000.
    pub max_tombstones: usize,
    /// Bytes of the deletions to remember. Values that have expired are remembered within limits of their own, which
    /// are equal. Default 16 MiB.
    pub max_tombstone_bytes: usize,
    /// Keys at most, without deleted ones. Default 1,000,000.
    pub max_keys: usize,
    /// The longest key in bytes. Default 1,024.
    pub max_key: usize,
    /// The largest value in bytes, as MessagePack. It also has to fit into a frame, with 512 bytes to spare:
    /// see [`Limits::frame`](rs2p_wire::Limits). Default 1 MiB.
    pub max_value: usize,
    /// Bytes of all keys and values together, as MessagePack. Default 256 MiB.
    ///
    /// A node with a store also counts 128 bytes per key for its own writes, or 224 with signatures, beyond a
    /// 32nd of the limit. The limit then bounds its file within a quarter.
    ///
    /// Writes that come from a peer whose limits are no higher may take the dictionary to twice this, and twice
    /// [`max_keys`](Self::max_keys): two nodes can each fill it before they learn of each other's writes.
    pub max_bytes: usize,
    /// How often the node compares its replica with a random peer. It also does so when it connects. Legacy
    /// peers cannot compare. Default 60 s.
    pub compare: Duration,
}

impl SyncConfig {
    /// The longest lease that other nodes respect: one day.
    pub const LONGEST_LEASE: Duration = Duration::from_secs(stamp::LONGEST_LEASE as u64);
}

impl Default for SyncConfig {
    fn default() -> Self {
        Self {
            leasing: true,
            lease: Duration::from_secs(stamp::LEASE.into()),
            max_ahead: Duration::from_secs(60),
            max_tombstones: 100_000,
            max_tombstone_bytes: 16 << 20,
            max_keys: 1_000_000,
            max_key: 1_024,
            max_value: 1 << 20,
            max_bytes: 256 << 20,
            compare: Duration::from_secs(60),
        }
    }
}
