//! The replies and events of a `kad` node.

use serde::{Deserialize, Serialize};

/// Of `ping`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Pong {
    pub(crate) id: String,
    pub(crate) ms: f64,
}

/// Of `join`, and of the event `joined`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Joined {
    pub(crate) contacts: usize,
}

/// A node in `find` and `table`.
#[derive(Deserialize, Serialize)]
pub(crate) struct KnownNode {
    pub(crate) id: String,
    pub(crate) addr: String,
}

/// Of `find`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Nearest {
    pub(crate) nodes: Vec<KnownNode>,
}

/// Of `table`.
#[derive(Deserialize, Serialize)]
pub(crate) struct RoutingTable {
    pub(crate) buckets: Vec<Bucket>,
}

/// The nodes whose ids share so many bits with that of this node.
#[derive(Deserialize, Serialize)]
pub(crate) struct Bucket {
    pub(crate) bucket: usize,
    pub(crate) nodes: Vec<KnownNode>,
}

/// Of each reply and event about one value.
#[derive(Deserialize, Serialize)]
pub(crate) struct OfValue {
    pub(crate) key: String,
    pub(crate) index: String,
}

/// Of `get`, and of the event `stored`.
#[derive(Deserialize, Serialize)]
pub(crate) struct ValueSize {
    pub(crate) size: u64,
}

/// Of `values KEY`.
#[derive(Deserialize, Serialize)]
pub(crate) struct FoundValues {
    pub(crate) key: String,
    pub(crate) values: Vec<FoundValue>,
}

/// A value that other nodes have listed.
#[derive(Deserialize, Serialize)]
pub(crate) struct FoundValue {
    pub(crate) index: String,
    pub(crate) size: Option<i64>,
    pub(crate) nodes: usize,
}

/// Of `values` without a key.
#[derive(Deserialize, Serialize)]
pub(crate) struct StoredValues {
    pub(crate) values: Vec<OfValue>,
    /// Values that are not listed.
    pub(crate) more: usize,
}

/// Of the event `published`: how many nodes have given each answer.
#[derive(Deserialize, Serialize)]
pub(crate) struct Publication {
    pub(crate) stored: usize,
    pub(crate) had: usize,
    pub(crate) refused: usize,
    pub(crate) silent: usize,
}

/// Of the event `isolated`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Isolated {
    pub(crate) tried: usize,
}

/// Of the event `address_changed`.
#[derive(Deserialize, Serialize)]
pub(crate) struct AddressChange {
    pub(crate) before: String,
    pub(crate) addr: String,
}

/// Of the event `forwarded`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Forwarded {
    pub(crate) port: u16,
    pub(crate) external: Option<String>,
}

/// Of the event `ready`.
#[derive(Deserialize, Serialize)]
pub(crate) struct PublicNode {
    pub(crate) public: bool,
    pub(crate) notice: String,
    pub(crate) shares: Vec<EarlierShare>,
}

/// A path that is still shared from an earlier run.
#[derive(Deserialize, Serialize)]
pub(crate) struct EarlierShare {
    pub(crate) path: String,
    pub(crate) files: usize,
    pub(crate) size: u64,
    pub(crate) magnet: Option<String>,
    /// Files that could not be restored.
    pub(crate) lost: usize,
}

/// Of the event `sharing`.
#[derive(Deserialize, Serialize)]
pub(crate) struct UpcomingShare {
    pub(crate) path: String,
    pub(crate) files: u64,
    pub(crate) size: u64,
    /// Files that were not public before.
    pub(crate) new: usize,
    pub(crate) new_paths: Vec<String>,
}

/// Of `share`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Unpublished {
    /// Values that no other node has taken.
    pub(crate) unpublished: usize,
}
