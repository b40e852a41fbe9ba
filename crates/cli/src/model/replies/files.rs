//! The replies and events of `share` and `fetch`.

use serde::{Deserialize, Serialize};

/// Of a private `share`.
#[derive(Deserialize, Serialize)]
pub(crate) struct PrivateShare {
    pub(crate) link: String,
    pub(crate) path: String,
    pub(crate) files: u64,
    pub(crate) size: u64,
    /// Only if there are several.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) paths: Vec<String>,
}

/// Of `share` and of the event `shared`, on a `kad` node.
#[derive(Deserialize, Serialize)]
pub(crate) struct PublicShare {
    pub(crate) magnet: String,
    pub(crate) path: String,
    pub(crate) files: usize,
    pub(crate) size: u64,
}

/// Of `fetch`. An incomplete copy has only its path.
#[derive(Deserialize, Serialize)]
pub(crate) struct FetchedCopy {
    pub(crate) path: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) size: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) files: Option<u64>,
}

/// Of `share` and `fetch`: likely mistakes.
#[derive(Default, Deserialize, Serialize)]
pub(crate) struct Mistakes {
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) warnings: Vec<String>,
}

/// Of `shared`, besides its files.
#[derive(Deserialize, Serialize)]
pub(crate) struct SharedPaths {
    pub(crate) paths: Vec<String>,
}

/// Of `identify_path`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Identity {
    /// Nothing if the path leads nowhere.
    pub(crate) identity: Option<String>,
}

/// Of the event `progress`. It counts either bytes or values.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct Advance {
    pub(crate) command: String,
    pub(crate) doing: String,
    pub(crate) path: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) magnet: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) files: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) files_done: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) bytes_done: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) values: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) values_done: Option<u64>,
}

/// The field of `fetch` that counts the entries which the sharer has changed since.
pub(crate) const OUTDATED: &str = "outdated";
