//! The events that all kinds of node have, and those of watches.

use serde::{Deserialize, Serialize};

/// Of `ready`. Only a node over a mesh has the last two fields.
#[derive(Deserialize, Serialize)]
pub(crate) struct Ready {
    pub(crate) id: String,
    pub(crate) listen: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) websocket: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) encryption: Option<String>,
}

/// Of `ready`: the name by which other processes find the node.
#[derive(Deserialize, Serialize)]
pub(crate) struct NodeName {
    pub(crate) name: String,
}

/// Of the events that report a failure or an end.
#[derive(Deserialize, Serialize)]
pub(crate) struct Reason {
    pub(crate) reason: String,
}

/// Of `missed`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Missed {
    /// 0 if the number is unknown.
    pub(crate) count: u64,
    /// The loss has happened on the way to the node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) broadcasts: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<String>,
}

/// Of `unreachable`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Unreachable {
    /// The option that names the nodes.
    pub(crate) command: String,
    pub(crate) reason: String,
}

/// Of `duplicate_id`.
#[derive(Deserialize, Serialize)]
pub(crate) struct DuplicateId {
    pub(crate) addr: Option<String>,
}

/// Of `store`.
#[derive(Deserialize, Serialize)]
pub(crate) struct StoreState {
    /// Nothing once all data is saved again.
    pub(crate) problem: Option<String>,
}

/// Of `network`.
#[derive(Deserialize, Serialize)]
pub(crate) struct NetworkState {
    pub(crate) fault: String,
    /// The name that does not resolve.
    pub(crate) host: Option<String>,
    /// Nothing once the fault is over.
    pub(crate) problem: Option<String>,
}

/// Of `update`, if its author is known.
#[derive(Deserialize, Serialize)]
pub(crate) struct Writer {
    pub(crate) owner: String,
    pub(crate) timestamp: u64,
}

/// Of an `update` that reports a value from before the watch.
#[derive(Deserialize, Serialize)]
pub(crate) struct Current {
    pub(crate) current: bool,
}

/// Of each reply or event that may lack a part of its data.
#[derive(Deserialize, Serialize)]
pub(crate) struct Gap {
    pub(crate) incomplete: String,
}

/// Of `withheld`.
#[derive(Deserialize, Serialize)]
pub(crate) struct WithheldCount {
    pub(crate) keys: usize,
}
