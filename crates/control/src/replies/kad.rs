//! The replies and events of a `kad` node.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Of `ping`.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Pong {
    pub id: String,
    pub ms: f64,
}

/// Of `join`, and of the event `joined`.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Joined {
    pub contacts: usize,
}

/// A node in `find` and `table`.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct KnownNode {
    pub id: String,
    pub addr: String,
}

/// Of `find`.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Nearest {
    pub nodes: Vec<KnownNode>,
}

/// Of `table`.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RoutingTable {
    pub buckets: Vec<Bucket>,
}

/// The nodes whose ids share so many bits with that of this node.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Bucket {
    pub bucket: usize,
    pub nodes: Vec<KnownNode>,
}

/// Of each reply and event about one value.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct OfValue {
    pub key: String,
    pub index: String,
}

/// Of `get`, and of the event `stored`.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ValueSize {
    pub size: u64,
}

/// Of `values KEY`.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FoundValues {
    pub key: String,
    pub values: Vec<FoundValue>,
}

/// A value that other nodes have listed.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FoundValue {
    pub index: String,
    pub size: Option<i64>,
    pub nodes: usize,
}

/// Of `values` without a key.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct StoredValues {
    pub values: Vec<OfValue>,
    /// Values that are not listed.
    pub more: usize,
}

/// Of the event `published`: how many nodes have given each answer.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Publication {
    pub stored: usize,
    pub had: usize,
    pub refused: usize,
    pub silent: usize,
}

/// Of the event `isolated`.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Isolated {
    pub tried: usize,
}

/// Of the event `address_changed`.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AddressChange {
    pub before: String,
    pub addr: String,
}

/// Of the event `forwarded`.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Forwarded {
    pub port: u16,
    pub external: Option<String>,
}

/// Of the event `ready`.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PublicNode {
    pub public: bool,
    pub notice: String,
    pub shares: Vec<EarlierShare>,
}

/// A path that is still shared from an earlier run.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct EarlierShare {
    pub path: String,
    pub files: usize,
    pub size: u64,
    pub magnet: Option<String>,
    /// Files that could not be restored.
    pub lost: usize,
}

/// Of the event `sharing`.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct UpcomingShare {
    pub path: String,
    pub files: u64,
    pub size: u64,
    /// Files that were not public before.
    pub new: usize,
    pub new_paths: Vec<String>,
}

/// Of `share`.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Unpublished {
    /// Values that no other node has taken.
    pub unpublished: usize,
    pub unpublished_files: usize,
}

/// Of `share`.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Confirmed {
    /// Of the value that has fewest.
    pub copies: usize,
    /// In seconds since 1970.
    pub copies_until: Option<u64>,
}

/// Of `shared`.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct StableLinks {
    /// By the shared path.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub stable: BTreeMap<String, String>,
}

/// Of `set_record` and `remove_record`.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RecordSet {
    pub author: String,
    pub sequence: u64,
    pub expires: u64,
    pub copies: usize,
    pub listed: usize,
    pub too_few_nodes: bool,
}

/// Of `get_records`.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Records {
    pub records: Vec<Record>,
    pub too_few_nodes: bool,
}

#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Record {
    pub author: String,
    pub sequence: u64,
    pub expires: u64,
    /// Text, or else the JSON form of binary data.
    pub value: serde_json::Value,
}
