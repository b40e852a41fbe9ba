//! The replies that list other nodes. Earlier releases lack fields.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::replies::Tolerance;
use crate::replies::status::{RingLease, Versions};

/// Of `peers`.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub struct PeerList {
    pub peers: Vec<Peer>,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Peer {
    pub id: String,
    pub addr: String,
    pub outgoing: bool,
    pub encryption: String,
    pub versions: Versions,
}

/// Of `members`.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub struct MemberList {
    /// In the order of the ring, if there is one.
    pub members: Vec<ListedMember>,
    pub links: Vec<[usize; 2]>,
    pub absent: Vec<AbsentMember>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tolerance: Option<Tolerance>,
    pub warnings: Vec<String>,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub struct ListedMember {
    pub id: String,
    pub addr: Option<String>,
    /// Only if no other member has the same.
    pub name: Option<String>,
    #[serde(rename = "self")]
    pub is_self: bool,
    #[serde(rename = "peer")]
    pub is_peer: bool,
    pub role: Option<MemberRole>,
    pub version: Option<String>,
    pub protocols: Option<BTreeMap<String, u64>>,
    pub state: String,
    pub share: Option<f64>,
    pub records: Option<usize>,
    pub bytes: Option<u64>,
    pub other_ring: bool,
    pub lease: Option<RingLease>,
    pub replicas: Option<Vec<String>>,
    pub spare_replicas: Option<usize>,
    pub has_store: Option<bool>,
}

/// A node that has been part of the network.
#[derive(Deserialize, Serialize)]
pub struct AbsentMember {
    pub id: String,
    pub addr: Option<String>,
    pub name: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum MemberRole {
    Member,
    /// The node uses a ring, and stores nothing.
    Client,
}
