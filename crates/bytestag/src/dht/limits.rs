//! The limits that refuse peers.

use rs2p_base::PeerLimit;

pub(crate) const RATE: PeerLimit = PeerLimit::new(
    "rate",
    "dropped a datagram, because its address sends too many",
    "block the address, unless many nodes share it (in Rust: `DhtConfig::rate`)",
);

pub(crate) const PER_PREFIX: PeerLimit = PeerLimit::new(
    "per_prefix",
    "left a node out of the routing table, which has enough nodes of its network",
    "that node can still use this one (in Rust: `TableConfig::per_prefix`)",
);

pub(crate) const VALUES_PER_KEY: PeerLimit = PeerLimit::new(
    "max_values_per_key",
    "refused a value, because its key has too many",
    "block the address if it invents descriptions of files (in Rust: \
     `DhtConfig::max_values_per_key`)",
);

pub(crate) const CLOCK: PeerLimit = PeerLimit::new(
    "clock",
    "refused a value, because it is dated in the future or too long ago",
    "check the clocks of this machine and of the peer",
);

pub(crate) const STREAMS: PeerLimit = PeerLimit::new(
    "streams",
    "refused a download, because this node sends too many values at once",
    "the peer can retry, or ask another holder",
);

pub(crate) const UPLOADS: PeerLimit = PeerLimit::new(
    "uploads",
    "ignored a download of a legacy peer, because this node sends too many values at once",
    "the peer can retry, or ask another holder (in Rust: `DhtConfig::uploads`)",
);

pub(crate) const INCOMING: PeerLimit = PeerLimit::new(
    "incoming",
    "refused a value, because this node receives too many at once",
    "other nodes can store it (in Rust: `DhtConfig::incoming`)",
);

pub(crate) const CAPACITY: PeerLimit = PeerLimit::new(
    "capacity",
    "refused a value, because the room for values of other nodes is full",
    "raise `DhtNodeBuilder::capacity`",
);

pub(crate) const VALUES: PeerLimit = PeerLimit::new(
    "max_values",
    "refused a value, because this node stores too many",
    "add nodes to the network (in Rust: `DhtConfig::max_values`)",
);

pub(crate) const RECORDS: PeerLimit = PeerLimit::new(
    "signed_records",
    "refused a signed record, because its key, its author, its network or this node has too many",
    "block the address if it floods this node, or add nodes to the network",
);
