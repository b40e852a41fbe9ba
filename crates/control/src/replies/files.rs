//! The replies and events of `share` and `fetch`.
//!
//! The reply to a temporary `share` adds `reach`: `machine`, `network`, `ipv6` or `anyone`. The
//! reply to a private `fetch` has these counts:
//!
//! | count | entries |
//! | --- | --- |
//! | `missing` | that the copy lacks |
//! | `skipped` | that no share contains, such as links that lead outside |
//! | `outdated` | that the copy has as the link names them, and the sharer has changed since |
//! | `replaced` | that an update has replaced |
//! | `extra` | that only the updated copy has, if it is complete |

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Of a private `share`.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PrivateShare {
    pub link: String,
    pub path: String,
    pub files: u64,
    pub size: u64,
    /// Only if there are several.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub paths: Vec<String>,
}

/// Of `share` and of the event `shared`, on a `kad` node.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PublicShare {
    pub magnet: String,
    pub path: String,
    pub files: usize,
    pub size: u64,
}

/// Of `fetch`. An incomplete copy has only its path.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FetchedCopy {
    pub path: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub files: Option<u64>,
}

/// Of `share`: likely mistakes.
#[derive(Default, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Mistakes {
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Of `shared`, besides its files.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SharedPaths {
    pub paths: Vec<String>,
}

/// Of `identify_path`.
#[derive(Deserialize, Serialize)]
pub struct Identity {
    /// Nothing if the path leads nowhere.
    pub identity: Option<String>,
}

/// Of the event `progress`. It counts either bytes or values.
#[derive(Default, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Advance {
    pub command: String,
    pub doing: String,
    pub path: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub magnet: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub files: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub files_done: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes_done: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub values: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub values_done: Option<u64>,
}

/// Of `shared`.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SharedFiles {
    pub files: Vec<SharedFile>,
}

/// One entry of `shared`. A private one has `files` and `link`, a public one `magnet`.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SharedFile {
    pub path: String,
    pub size: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub files: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub link: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub magnet: Option<String>,
}

/// Of `unshare`, and of the events `sent` and `withdrawn`.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct OfPath {
    pub path: String,
}

/// Of the `share` of a temporary node.
#[derive(Deserialize, Serialize)]
pub struct Audience {
    pub reach: String,
    pub addresses: Vec<String>,
}

/// Of `share`: the first entries that it leaves out.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SkippedPaths {
    pub skipped_paths: Vec<String>,
}

/// Of `share`, and of the event `sharing`.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SkippedCounts {
    pub skipped: u64,
    /// The count for each kind of reason.
    pub skipped_by: BTreeMap<String, u64>,
}

/// Of a private `fetch`.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Arrival {
    pub received: u64,
    pub renamed: u64,
}

/// Of `fetch` and of the event `sent`: a number of entries, and the first of them.
#[derive(Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum Noted {
    Replaced { replaced: u64, replaced_paths: Vec<String> },
    Skipped { skipped: u64, skipped_paths: Vec<String> },
    Outdated { outdated: u64, outdated_paths: Vec<String> },
    Extra { extra: u64, extra_paths: Vec<String> },
    Missing { missing: u64, missing_paths: Vec<String> },
}

/// The field of `fetch` that counts the entries which the sharer has changed since.
pub const OUTDATED: &str = "outdated";
