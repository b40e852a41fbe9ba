//! The reply of `status`. The schemas in `openapi.json` of `rs2p-http` describe its fields for users.
//!
//! Times are in seconds since 1970. Earlier releases lack fields, which then have their default.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value as Json};

/// Of a node over a mesh.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Status {
    pub id: String,
    pub listen: String,
    pub encryption: String,
    pub websocket: String,
    pub uptime: f64,
    pub advertised: Option<String>,
    pub problems: Vec<Problem>,
    pub versions: Versions,
    pub incompatible: Vec<Mismatch>,
    pub limits: Vec<Limit>,
    pub peers: usize,
    pub outgoing: usize,
    pub opening: usize,
    pub dialling: usize,
    pub addresses: usize,
    pub deferred: usize,
    pub seen: usize,
    pub observed: Option<String>,
    pub reached_from: Option<String>,
    pub clock_offset: i64,
    /// The earlier name of `clock_offset`.
    pub clock_off: i64,
    pub isolated_since: Option<u64>,
    pub counts: MeshCounts,
    pub traffic: Traffic,
    pub key: Vec<String>,
    pub signed: bool,
    pub revoked: Vec<String>,
    pub excluded: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sync: Option<SyncStatus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chord: Option<ChordStatus>,
}

/// What the program adds to `status` and to the event `ready`, on every kind of node.
#[derive(Default, Deserialize, Serialize)]
pub struct Program {
    /// Only `status` has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    pub socket: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http_token_file: Option<String>,
}

/// The number of each protocol, in the order of the layers.
pub type Versions = Map<String, Json>;

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Problem {
    pub time: u64,
    pub what: String,
    /// What has happened to the connection with `addr`. Earlier releases lack both.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<ProblemKind>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub addr: Option<String>,
}

#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ProblemKind {
    Unreachable,
    Lost,
    Itself,
    /// Of a later release.
    #[serde(other)]
    Other,
}

/// A node of another version. Also of the event `incompatible`, which has no time.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Mismatch {
    pub id: String,
    pub addr: Option<String>,
    pub protocol: String,
    pub ours: u8,
    pub theirs: u8,
    pub what: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<u64>,
}

/// A limit that has refused peers.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Limit {
    pub limit: String,
    pub addr: Option<String>,
    pub count: u64,
    pub time: u64,
    pub what: String,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub struct MeshCounts {
    pub sent: u64,
    pub delivered: u64,
    pub relayed: u64,
    pub duplicates: u64,
    pub expired: u64,
    pub malformed: u64,
    pub rate_limited: u64,
    /// The earlier name of `rate_limited`.
    pub unanswered: u64,
    pub unrequested: u64,
    pub oversized: u64,
    pub over_rate: u64,
    pub skipped: u64,
    pub refused: u64,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Traffic {
    pub frames_received: u64,
    pub bytes_received: u64,
    pub frames_sent: u64,
    pub bytes_sent: u64,
    pub duplicates: u64,
    pub malformed: u64,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub struct SyncStatus {
    pub keys: usize,
    pub bytes: usize,
    pub tombstones: usize,
    pub lease: Option<u64>,
    pub store: Option<String>,
    pub store_bytes: Option<u64>,
    pub store_problem: Option<String>,
    pub handing_over: usize,
    pub exchanging: usize,
    pub same_as_peer: Option<u64>,
    pub withheld: usize,
    pub differences: Vec<Difference>,
    pub counts: SyncCounts,
}

/// Why a replica keeps differing from that of a peer.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Difference {
    pub peer: String,
    pub cause: String,
    /// Whether its cause is on this node.
    pub local: bool,
    #[serde(flatten)]
    pub advice: Advice,
}

#[derive(Clone, Default, PartialEq, Deserialize, Serialize)]
#[serde(default)]
pub struct Advice {
    pub what: String,
    pub remedy: String,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub struct SyncCounts {
    pub written: u64,
    pub taken: u64,
    pub lost: u64,
    pub no_room: u64,
    pub ahead: u64,
    pub forgotten: u64,
    pub malformed: u64,
    pub repaired: u64,
    pub unsigned: u64,
    pub given_up: u64,
    pub same: u64,
    pub different: u64,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub struct ChordStatus {
    pub partition: String,
    pub lease: Option<RingLease>,
    pub replicas: Vec<String>,
    pub membership: String,
    pub predecessor: Option<String>,
    pub successors: Vec<String>,
    pub storing_peers: usize,
    pub suspect_peers: usize,
    pub fingers: usize,
    pub shortcuts: usize,
    pub records: usize,
    pub tombstones: usize,
    pub bytes: usize,
    pub max_bytes: usize,
    pub max_records: usize,
    pub full: bool,
    pub withheld: usize,
    pub cached_bytes: usize,
    pub operations: usize,
    pub keys: Option<usize>,
    /// The earlier name of `suspect_peers`.
    pub silent_peers: usize,
    pub store: Option<String>,
    pub store_bytes: Option<u64>,
    pub store_problem: Option<String>,
    pub counts: ChordCounts,
    pub ring_id: Option<String>,
    pub replication: usize,
    pub serves: bool,
    pub problem: Option<Advice>,
    pub waits_for: Vec<String>,
    pub other_rings: Vec<OtherRing>,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub struct RingLease {
    pub from: String,
    pub to: String,
    pub epoch: u64,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub struct OtherRing {
    pub peer: String,
    pub addr: Option<String>,
    pub ring_id: Option<String>,
    pub partition: String,
    pub replication: usize,
    #[serde(flatten)]
    pub advice: Advice,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub struct ChordCounts {
    pub served: u64,
    pub routed: u64,
    pub dropped: u64,
    pub lookups: u64,
    pub hops: u64,
    pub most_hops: u64,
    pub retried: u64,
    pub leases: u64,
    pub forced: u64,
    pub transferred: u64,
    pub moved: u64,
    pub refused: u64,
    pub disk_reads: u64,
    pub failed_reads: u64,
    pub malformed: u64,
    pub suspected: u64,
    pub displaced: u64,
    pub repaired: u64,
    pub silent: u64,
    pub redated: u64,
    pub read_repairs: u64,
}

/// Of a `kad` node.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub struct KadStatus {
    pub id: String,
    pub listen: String,
    pub contacts: usize,
    pub isolated_since: Option<u64>,
    pub duplicate_id: Option<String>,
    pub seen_from: Option<String>,
    pub problems: Vec<String>,
    pub limits: Vec<Limit>,
    pub own_values: usize,
    pub foreign_values: usize,
    pub foreign_bytes: u64,
    pub capacity: u64,
    pub shared_files: usize,
    pub missing_files: usize,
    pub copies: usize,
    pub copies_until: Option<u64>,
    pub author: String,
    pub signed_records: usize,
    pub unpublished: usize,
    pub to_publish: usize,
    pub uploads: usize,
    pub downloads: usize,
    pub questions: usize,
    pub operations: usize,
    pub store: Option<String>,
    pub store_bytes: Option<u64>,
    pub versions: Versions,
    pub other_versions: Vec<OtherVersion>,
    pub store_problem: Option<String>,
    pub counts: KadCounts,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub struct OtherVersion {
    pub id: String,
    pub addr: String,
    pub version: u64,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub struct KadCounts {
    pub sent: u64,
    pub received: u64,
    pub over_rate: u64,
    pub unreadable: u64,
    pub unexpected: u64,
    pub silent: u64,
}
