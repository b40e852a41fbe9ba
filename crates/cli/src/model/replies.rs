//! The fields of all replies and events. Other releases send and read them, too.
//!
//! An [`Output`](crate::model::output::Output) consists of one or more of these structs. The schemas in the HTTP
//! interface's `openapi.json` describe the fields for users.

pub(crate) mod data;
pub(crate) mod dictionary;
pub(crate) mod events;
pub(crate) mod files;
pub(crate) mod kad;
pub(crate) mod mesh;
pub(crate) mod nodes;
pub(crate) mod ring;
pub(crate) mod status;

use serde::{Deserialize, Serialize};

/// Of `export_page`.
#[derive(Deserialize, Serialize)]
pub(crate) struct ExportPage {
    pub(crate) lines: Vec<String>,
    pub(crate) total: Option<u64>,
    pub(crate) next: Option<String>,
    /// Why an export with `--force` may lack keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) warning: Option<String>,
}

/// Of `import_lines`, also when it fails.
#[derive(Clone, Copy, Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct ImportCounts {
    /// The record that was refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) index: Option<usize>,
    pub(crate) written: u64,
    pub(crate) unchanged: u64,
    pub(crate) expired: u64,
}

/// Of `hold`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Grant {
    /// As text: not every reader of JSON has integers of this size.
    pub(crate) token: String,
    pub(crate) warning: Option<String>,
}

/// Of `hold` and `lock_renewed`.
#[derive(Deserialize, Serialize)]
pub(crate) struct LockDeadline {
    pub(crate) left_ms: u64,
    pub(crate) until_ms: u64,
}

/// Of `lock_acquire` and `lock_renew`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Renewal {
    pub(crate) token: String,
    pub(crate) left_ms: u64,
}

/// Of `records`. Earlier releases lack fields.
#[derive(Deserialize, Serialize)]
pub(crate) struct Records {
    pub(crate) layer: Option<String>,
    pub(crate) ready: Option<bool>,
}

/// Of `records`, `hello` and the event `health`: whose data the node has. Earlier releases lack it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct Affiliation {
    /// Equal on all nodes of a network.
    pub(crate) network: Option<String>,
    /// The id of its consistent ring, once it has one. Two rings can have the same network.
    pub(crate) ring: Option<String>,
}

/// Of the events of `backup_stream`.
#[derive(Deserialize, Serialize)]
pub(crate) struct BackupPart {
    pub(crate) base64: String,
}

/// Of `backup_stream`.
#[derive(Deserialize, Serialize)]
pub(crate) struct BackupSize {
    pub(crate) size: u64,
}

/// Of the events of `watch`, without their keys and values.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Watched {
    pub(crate) event: WatchedKind,
    pub(crate) current: bool,
    pub(crate) reason: Option<String>,
    pub(crate) incomplete: Option<String>,
}

#[derive(Default, Deserialize, PartialEq)]
#[serde(rename_all = "snake_case")]
pub(crate) enum WatchedKind {
    CaughtUp,
    Missed,
    Stale,
    Resumed,
    #[default]
    #[serde(other)]
    Other,
}

/// Of `id`.
#[derive(Deserialize, Serialize)]
pub(crate) struct OwnId {
    pub(crate) id: String,
}

/// Of `recover`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Recovery {
    pub(crate) members: u64,
    /// Ranges that had no majority.
    pub(crate) forced: u64,
    /// Ranges that have lost all replicas, if there are any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) emptied: Option<u64>,
}

/// Of `put`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Published {
    pub(crate) key: String,
    pub(crate) index: String,
    pub(crate) stored: usize,
    pub(crate) had: usize,
    /// Why no node has the value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<String>,
}

/// Of `candidates`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Candidates {
    pub(crate) words: Vec<String>,
}

/// Of `health`, of the event of that name, and of `hello`.
#[derive(Default, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct Readiness {
    pub(crate) ready: bool,
    pub(crate) state: String,
    pub(crate) reason: Option<String>,
    pub(crate) remedy: Option<String>,
    #[serde(default)]
    pub(crate) warnings: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tolerance: Option<Tolerance>,
}

/// What a ring can bear now. Of `health` and `members`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct Tolerance {
    /// Members that can fail at once.
    pub(crate) failures: usize,
    /// Otherwise it covers only the range of the node that answers.
    pub(crate) whole_ring: bool,
    /// The lowest number of a range's replicas that are on a disk.
    pub(crate) durable_replicas: Option<usize>,
}

/// Of `help`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Help {
    pub(crate) commands: Vec<CommandHelp>,
}

/// One command in `help`.
#[derive(Deserialize, Serialize)]
pub(crate) struct CommandHelp {
    pub(crate) command: String,
    pub(crate) usage: String,
    pub(crate) help: String,
}

/// Of `cancel`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Cancelled {
    pub(crate) cancelled: usize,
}

/// Of `backup`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Backup {
    pub(crate) path: String,
    pub(crate) size: u64,
}

/// Of any reply or event that needs one.
#[derive(Deserialize, Serialize)]
pub(crate) struct Warning {
    pub(crate) warning: String,
}
