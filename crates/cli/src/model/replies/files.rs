//! The replies and events of `share` and `fetch`.

use std::collections::BTreeMap;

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

/// Of `shared`.
#[derive(Deserialize, Serialize)]
pub(crate) struct SharedFiles {
    pub(crate) files: Vec<SharedFile>,
}

/// One entry of `shared`. A private one has `files` and `link`, a public one `magnet`.
#[derive(Deserialize, Serialize)]
pub(crate) struct SharedFile {
    pub(crate) path: String,
    pub(crate) size: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) files: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) link: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) magnet: Option<String>,
}

/// Of `unshare`, and of the events `sent` and `withdrawn`.
#[derive(Deserialize, Serialize)]
pub(crate) struct OfPath {
    pub(crate) path: String,
}

/// Of the `share` of a temporary node.
#[derive(Deserialize, Serialize)]
pub(crate) struct Audience {
    pub(crate) reach: String,
    pub(crate) addresses: Vec<String>,
}

/// Of a private `share`: the first entries that it leaves out.
#[derive(Deserialize, Serialize)]
pub(crate) struct SkippedPaths {
    pub(crate) skipped_paths: Vec<String>,
}

/// Of `share`, and of the event `sharing`.
#[derive(Deserialize, Serialize)]
pub(crate) struct SkippedCounts {
    pub(crate) skipped: u64,
    /// The count for each kind of reason.
    pub(crate) skipped_by: BTreeMap<String, u64>,
}

/// Of a private `fetch`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Arrival {
    pub(crate) received: u64,
    pub(crate) renamed: u64,
}

/// Of `fetch` and of the event `sent`: a number of entries, and the first of them.
#[derive(Deserialize, Serialize)]
#[serde(untagged)]
pub(crate) enum Noted {
    Replaced { replaced: u64, replaced_paths: Vec<String> },
    Skipped { skipped: u64, skipped_paths: Vec<String> },
    Outdated { outdated: u64, outdated_paths: Vec<String> },
    Extra { extra: u64, extra_paths: Vec<String> },
    Missing { missing: u64, missing_paths: Vec<String> },
}

/// The field of `fetch` that counts the entries which the sharer has changed since.
pub(crate) const OUTDATED: &str = "outdated";
