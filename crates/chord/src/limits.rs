//! The limits that refuse peers and their records, as the log and the status name them.

use rs2p_base::PeerLimit;

pub(crate) const SIZE: PeerLimit = PeerLimit::new(
    "chord.record_size",
    "refused a key or a value that is too large",
    "use the same limits on all nodes (in Rust: `ChordConfig::max_key`, `ChordConfig::max_value`)",
);

pub(crate) const FULL: PeerLimit = PeerLimit::new(
    "chord.full",
    "refused a record, because this node or one of its replicas is full",
    "add nodes, delete keys, make room on the disk, or raise `ChordBuilder::max_records` and \
     `ChordBuilder::max_bytes`",
);

pub(crate) const LOCKS: PeerLimit = PeerLimit::new(
    "chord.locks",
    "refused a request for a lock, because too many hold or wait for the locks of this node",
    "let fewer callers wait at a time, or add members",
);

pub(crate) const KEYS: PeerLimit = PeerLimit::new(
    "chord.max_keys",
    "ignored an announced key, because this node remembers too many",
    "delete keys (in Rust: `ChordConfig::max_keys`)",
);

pub(crate) const WATCHES: PeerLimit = PeerLimit::new(
    "chord.watches",
    "let a subscriber poll, because too many wait for changes at this node",
    "use fewer watches, and drop the streams of events on nodes where nobody reads them",
);

pub(crate) const WATCHED_KEYS: PeerLimit = PeerLimit::new(
    "chord.watched_keys",
    "ended a watch, or the events `add` and `delete`, because there are too many keys to follow",
    "watch a longer prefix, and drop the streams of events (in Rust: `ChordConfig::max_keys`)",
);

pub(crate) const LEGACY_WRITES: PeerLimit = PeerLimit::new(
    "chord.legacy_writes",
    "dropped a write of a legacy peer, because too many are in progress",
    "write more slowly on legacy peers",
);

pub(crate) const PEERS: PeerLimit = PeerLimit::new(
    "chord.peers",
    "disconnected a distant member, to keep room for neighbours",
    "raise `MeshConfig::max_peers`",
);
