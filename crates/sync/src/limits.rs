//! The limits that refuse writes of other nodes, as the log and the status name them.

use rs2p_base::PeerLimit;

pub(crate) const KEY: PeerLimit = PeerLimit::new(
    "sync.max_key",
    "dropped a write whose key is too long",
    "use the same limit on all nodes (in Rust: `SyncConfig::max_key`)",
);

pub(crate) const VALUE: PeerLimit = PeerLimit::new(
    "sync.max_value",
    "dropped a write whose value is too large",
    "use the same `SyncConfig::max_value` on all nodes",
);

pub(crate) const KEYS: PeerLimit = PeerLimit::new(
    "sync.max_keys",
    "dropped a write, because the dictionary has too many keys",
    "delete keys, or raise `SyncBuilder::max_keys` on all nodes",
);

pub(crate) const BYTES: PeerLimit = PeerLimit::new(
    "sync.max_bytes",
    "dropped a write, because the dictionary is full",
    "delete keys, or raise `SyncBuilder::max_bytes` on all nodes",
);

pub(crate) const FORGOTTEN: PeerLimit = PeerLimit::new(
    "sync.forgotten",
    "dropped an old record that the network may have deleted",
    "to keep its key, write it again",
);

pub(crate) const AHEAD: PeerLimit = PeerLimit::new(
    "sync.max_ahead",
    "dropped a write that is dated in the future",
    "check the clocks of all nodes",
);
