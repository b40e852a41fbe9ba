//! Options of the DHT.

use std::time::Duration;

/// Options of a [`Chord`](crate::Chord). The mesh has its own.
#[derive(Clone, Debug)]
pub struct ChordConfig {
    /// Whether the node joins the ring when it starts, and stores data. Otherwise, or if it cannot
    /// be dialled, it is a client ("leeching"). Default `true`.
    pub joins: bool,
    /// Whether the node creates a ring if none of its peers has one. By default (`None`), a node with
    /// availability does so if it has no seeds. One with consistency first listens for five seconds, and
    /// needs the answer of most of its seeds that they have no ring either.
    ///
    /// Consistent rings never merge, so set `Some(true)` only for the first start of a new ring: the node
    /// would create another one after the loss of its store.
    pub creates: Option<bool>,
    /// What a range does without a majority of its replicas. A member needs the mode of its ring and its
    /// store. A client with availability also uses a consistent ring, with the guarantees of that.
    pub partition: Partition,
    /// How long reads and writes may take. Default 10 s, as in py2p and js2p. Time in which large values
    /// are crossing a slow link does not count, up to 30 times as much.
    pub timeout: Duration,
    /// Nodes that store each range: its owner and the members before it. From 1 to 8. Default 3.
    /// A member needs the number of its ring and its store.
    pub replicas: usize,
    /// Length of the successor list. The ring survives if fewer neighbours fail at once; with n
    /// nodes, 2 log₂ n is safe. From 2 to 64. Default 16.
    pub successors: usize,
    /// How often an idle member checks its successor and its replicas. Use the same on all nodes. From
    /// 100 ms to one day. Default 5 s.
    pub stabilise: Duration,
    /// Additional links to owners that lookups have found. Default 16.
    pub shortcuts: usize,
    /// How long a deletion keeps its record, unless there are many. Default one day.
    pub tombstone_age: Duration,
    /// Records from which the node is full; deletions do not count. A range rejects new keys if no majority of its
    /// replicas has room, so a node holds up to twice as many. Each replica and each
    /// [mirror](ChordOptions::mirrors) of a key is a record.
    /// Default 2,000,000; on Linux, a socket replaces that with one for each 600 bytes of memory.
    pub max_records: usize,
    /// The same for the bytes of all keys and values. Default 512 MiB; with a store, it
    /// [follows the free disk](ChordOptions::follows_disk).
    pub max_bytes: usize,
    /// The longest key, in bytes. Default 1,024.
    pub max_key: usize,
    /// The largest value, in bytes of its encoding. It has to fit into a frame with some 4 KiB to
    /// spare. Default 1 MiB.
    pub max_value: usize,
    /// The most keys that the node remembers from announcements. Default 1,000,000.
    pub max_keys: usize,
    /// The most concurrent operations of this node's user. Default 16,384.
    pub max_operations: usize,
}

/// Further options of a [`Chord`](crate::Chord). Begin with the [default](Default), and set fields.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ChordOptions {
    /// With [availability](Partition::Availability), whether four further positions have one copy of
    /// each key. They restore it if all its replicas fail at once. Signed records, and networks with
    /// legacy peers, always use these positions. Use the same on all nodes. Default `true`.
    pub mirrors: bool,
    /// Whether a node with a store may fill 40 % of the room on its disk, its own file included. It applies only while
    /// [`ChordConfig::max_bytes`] has its default. Default `true`.
    pub follows_disk: bool,
    /// The memory in which a node with a store keeps the values that it has used last, in bytes. It reads other values
    /// of 256 bytes or more from its file. Any size works, also 0. Default 32 MiB.
    pub cache_bytes: usize,
    /// Addresses that the application connects to itself, but that count as seeds for the
    /// [creation](ChordConfig::creates) of a ring. Default none.
    pub extra_seeds: Vec<rs2p_base::Endpoint>,
    /// Declares that the node's store is an old copy. The node then counts towards no majority until
    /// it has caught up. A file that `backup` has written declares this itself. Default `false`.
    pub restored: bool,
}

impl Default for ChordOptions {
    fn default() -> Self {
        Self {
            mirrors: true,
            follows_disk: true,
            cache_bytes: 32 << 20,
            extra_seeds: Vec::new(),
            restored: false,
        }
    }
}

/// What a range does when a majority of its replicas cannot be reached. A node cannot know whether
/// they have failed, or are running on the other side of a partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Partition {
    /// After a few seconds, the remaining nodes take over the range. Both sides of a partition
    /// accept writes. When it heals, the write with the higher epoch wins for each key.
    #[default]
    Availability,
    /// The range is not ready until enough replicas return. Each key is linearizable, whatever the
    /// clocks do. Reads cost a round trip to the replicas. Give all members a store, so that they
    /// return with their ids.
    Consistency,
}

/// Bounds of [`ChordConfig::stabilise`].
const MIN_INTERVAL: Duration = Duration::from_millis(100);
const MAX_INTERVAL: Duration = Duration::from_secs(86_400);

impl Default for ChordConfig {
    fn default() -> Self {
        Self {
            joins: true,
            timeout: Duration::from_secs(10),
            creates: None,
            partition: Partition::default(),
            replicas: 3,
            successors: 16,
            stabilise: Duration::from_secs(5),
            shortcuts: 16,
            tombstone_age: Duration::from_secs(86_400),
            max_records: 2_000_000,
            max_bytes: 512 << 20,
            max_key: 1_024,
            max_value: 1 << 20,
            max_keys: 1_000_000,
            max_operations: 16_384,
        }
    }
}

impl ChordConfig {
    pub(crate) const MAX_REPLICAS: usize = 8;

    pub(crate) fn replicas(&self) -> usize {
        self.replicas.clamp(1, Self::MAX_REPLICAS)
    }

    pub(crate) fn successors(&self) -> usize {
        self.successors.clamp(2, 64)
    }

    pub(crate) fn stabilise(&self) -> Duration {
        self.stabilise.clamp(MIN_INTERVAL, MAX_INTERVAL)
    }
}
