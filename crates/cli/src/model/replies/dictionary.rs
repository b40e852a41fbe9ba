//! The replies of the commands on keys. [`data`](super::data) has the keys and values themselves.

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

/// Of a write in a ring.
#[derive(Deserialize, Serialize)]
pub(crate) struct Replicated {
    /// The nodes that have acknowledged the write.
    pub(crate) replicas: usize,
}

/// Of `set_if`, also when its condition does not hold.
#[derive(Deserialize, Serialize)]
pub(crate) struct Tagged {
    /// Nothing for an absent key.
    pub(crate) etag: Option<String>,
}

/// Of `ttl`.
#[derive(Deserialize, Serialize)]
pub(crate) struct TimeToLive {
    /// Nothing for a key that never expires.
    pub(crate) ttl_ms: Option<u64>,
}

/// Of `clear`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Cleared {
    pub(crate) deleted: usize,
}

/// Of `len`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Length {
    pub(crate) len: usize,
}

/// Of `ls_page` and `items_page`.
#[derive(Deserialize, Serialize)]
pub(crate) struct NextPage {
    /// The key that the next page follows. Nothing after the last page.
    pub(crate) next: Option<String>,
}

/// Of `lock_holder`, as far as the node knows the holder.
#[derive(Deserialize, Serialize)]
pub(crate) struct LockHolder {
    pub(crate) node: Option<String>,
    pub(crate) token: Option<String>,
}

/// Of `entry`. Times are in seconds since 1970.
#[derive(Deserialize, Serialize)]
pub(crate) struct Metadata {
    pub(crate) owner: Option<String>,
    pub(crate) timestamp: Option<u64>,
    pub(crate) lease_end: Option<u64>,
    pub(crate) expiry: Option<u64>,
}

/// Of `entries`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Entries {
    pub(crate) entries: Vec<Preview>,
    pub(crate) more: bool,
    /// The time of the network, in seconds since 1970.
    pub(crate) now: u64,
}

/// One key in `entries`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Preview {
    #[serde(flatten)]
    pub(crate) origin: Origin,
    /// Text, or bytes as an object.
    pub(crate) key: Json,
    pub(crate) preview: String,
    pub(crate) expiry: Option<u64>,
}

/// What each kind of dictionary adds to a [`Preview`].
#[derive(Deserialize, Serialize)]
#[serde(untagged)]
pub(crate) enum Origin {
    Replica { owner: String, lease_end: Option<u64> },
    Ring { position: String },
}

/// Of `withheld drop` and `withheld offer`: the number of keys.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Decided {
    Dropped(usize),
    Offered(usize),
}
