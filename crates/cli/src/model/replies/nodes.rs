//! The replies that list other nodes. Earlier releases lack fields.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Tolerance;
use super::status::{RingLease, Versions};

/// Of `peers`.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct PeerList {
    pub(crate) peers: Vec<Peer>,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct Peer {
    pub(crate) id: String,
    pub(crate) addr: String,
    pub(crate) outgoing: bool,
    pub(crate) encryption: String,
    pub(crate) versions: Versions,
}

/// Of `members`.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct MemberList {
    /// In the order of the ring, if there is one.
    pub(crate) members: Vec<ListedMember>,
    pub(crate) links: Vec<[usize; 2]>,
    pub(crate) absent: Vec<AbsentMember>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tolerance: Option<Tolerance>,
    pub(crate) warnings: Vec<String>,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct ListedMember {
    pub(crate) id: String,
    pub(crate) addr: Option<String>,
    /// Only if no other member has the same.
    pub(crate) name: Option<String>,
    #[serde(rename = "self")]
    pub(crate) is_self: bool,
    #[serde(rename = "peer")]
    pub(crate) is_peer: bool,
    pub(crate) role: Option<MemberRole>,
    pub(crate) version: Option<String>,
    pub(crate) protocols: Option<BTreeMap<String, u64>>,
    pub(crate) state: String,
    pub(crate) share: Option<f64>,
    pub(crate) records: Option<usize>,
    pub(crate) bytes: Option<u64>,
    pub(crate) other_ring: bool,
    pub(crate) lease: Option<RingLease>,
    pub(crate) replicas: Option<Vec<String>>,
    pub(crate) spare_replicas: Option<usize>,
    pub(crate) has_store: Option<bool>,
}

/// A node that has been part of the network.
#[derive(Deserialize, Serialize)]
pub(crate) struct AbsentMember {
    pub(crate) id: String,
    pub(crate) addr: Option<String>,
    pub(crate) name: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum MemberRole {
    Member,
    /// The node uses a ring, and stores nothing.
    Client,
}
