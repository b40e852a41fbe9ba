//! The reply of `status`. The schemas in `http/openapi.json` describe its fields for users.
//!
//! Times are in seconds since 1970. Earlier releases lack fields, which then have their default.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value as Json};

/// Of a node over a mesh.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct Status {
    pub(crate) id: String,
    pub(crate) listen: String,
    pub(crate) encryption: String,
    pub(crate) websocket: String,
    pub(crate) uptime: f64,
    pub(crate) advertised: Option<String>,
    pub(crate) problems: Vec<Problem>,
    pub(crate) versions: Versions,
    pub(crate) incompatible: Vec<Mismatch>,
    pub(crate) limits: Vec<Limit>,
    pub(crate) peers: usize,
    pub(crate) outgoing: usize,
    pub(crate) opening: usize,
    pub(crate) dialling: usize,
    pub(crate) addresses: usize,
    pub(crate) deferred: usize,
    pub(crate) seen: usize,
    pub(crate) observed: Option<String>,
    pub(crate) reached_from: Option<String>,
    pub(crate) clock_offset: i64,
    /// The earlier name of `clock_offset`.
    pub(crate) clock_off: i64,
    pub(crate) isolated_since: Option<u64>,
    pub(crate) counts: MeshCounts,
    pub(crate) traffic: Traffic,
    pub(crate) key: Vec<String>,
    pub(crate) signed: bool,
    pub(crate) revoked: Vec<String>,
    pub(crate) excluded: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) sync: Option<SyncStatus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) chord: Option<ChordStatus>,
}

/// What the program adds to `status` and to the event `ready`, on every kind of node.
#[derive(Default, Deserialize, Serialize)]
pub(crate) struct Program {
    /// Only `status` has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) version: Option<String>,
    pub(crate) socket: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) http: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) http_token_file: Option<String>,
}

/// The number of each protocol, in the order of the layers.
pub(crate) type Versions = Map<String, Json>;

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct Problem {
    pub(crate) time: u64,
    pub(crate) what: String,
    /// What has happened to the connection with `addr`. Earlier releases lack both.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) kind: Option<ProblemKind>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) addr: Option<String>,
}

#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ProblemKind {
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
pub(crate) struct Mismatch {
    pub(crate) id: String,
    pub(crate) addr: Option<String>,
    pub(crate) protocol: String,
    pub(crate) ours: u8,
    pub(crate) theirs: u8,
    pub(crate) what: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) time: Option<u64>,
}

/// A limit that has refused peers.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct Limit {
    pub(crate) limit: String,
    pub(crate) addr: Option<String>,
    pub(crate) count: u64,
    pub(crate) time: u64,
    pub(crate) what: String,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct MeshCounts {
    pub(crate) sent: u64,
    pub(crate) delivered: u64,
    pub(crate) relayed: u64,
    pub(crate) duplicates: u64,
    pub(crate) expired: u64,
    pub(crate) malformed: u64,
    pub(crate) rate_limited: u64,
    /// The earlier name of `rate_limited`.
    pub(crate) unanswered: u64,
    pub(crate) unrequested: u64,
    pub(crate) oversized: u64,
    pub(crate) over_rate: u64,
    pub(crate) skipped: u64,
    pub(crate) refused: u64,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct Traffic {
    pub(crate) frames_received: u64,
    pub(crate) bytes_received: u64,
    pub(crate) frames_sent: u64,
    pub(crate) bytes_sent: u64,
    pub(crate) duplicates: u64,
    pub(crate) malformed: u64,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct SyncStatus {
    pub(crate) keys: usize,
    pub(crate) bytes: usize,
    pub(crate) tombstones: usize,
    pub(crate) lease: Option<u64>,
    pub(crate) store: Option<String>,
    pub(crate) store_bytes: Option<u64>,
    pub(crate) store_problem: Option<String>,
    pub(crate) handing_over: usize,
    pub(crate) exchanging: usize,
    pub(crate) same_as_peer: Option<u64>,
    pub(crate) withheld: usize,
    pub(crate) differences: Vec<Difference>,
    pub(crate) counts: SyncCounts,
}

/// Why a replica keeps differing from that of a peer.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct Difference {
    pub(crate) peer: String,
    pub(crate) cause: String,
    /// Whether its cause is on this node.
    pub(crate) local: bool,
    #[serde(flatten)]
    pub(crate) advice: Advice,
}

#[derive(Clone, Default, PartialEq, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct Advice {
    pub(crate) what: String,
    pub(crate) remedy: String,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct SyncCounts {
    pub(crate) written: u64,
    pub(crate) taken: u64,
    pub(crate) lost: u64,
    pub(crate) no_room: u64,
    pub(crate) ahead: u64,
    pub(crate) forgotten: u64,
    pub(crate) malformed: u64,
    pub(crate) repaired: u64,
    pub(crate) unsigned: u64,
    pub(crate) given_up: u64,
    pub(crate) same: u64,
    pub(crate) different: u64,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct ChordStatus {
    pub(crate) partition: String,
    pub(crate) lease: Option<RingLease>,
    pub(crate) replicas: Vec<String>,
    pub(crate) membership: String,
    pub(crate) predecessor: Option<String>,
    pub(crate) successors: Vec<String>,
    pub(crate) storing_peers: usize,
    pub(crate) suspect_peers: usize,
    pub(crate) fingers: usize,
    pub(crate) shortcuts: usize,
    pub(crate) records: usize,
    pub(crate) tombstones: usize,
    pub(crate) bytes: usize,
    pub(crate) max_bytes: usize,
    pub(crate) max_records: usize,
    pub(crate) full: bool,
    pub(crate) withheld: usize,
    pub(crate) cached_bytes: usize,
    pub(crate) operations: usize,
    pub(crate) keys: Option<usize>,
    /// The earlier name of `suspect_peers`.
    pub(crate) silent_peers: usize,
    pub(crate) store: Option<String>,
    pub(crate) store_bytes: Option<u64>,
    pub(crate) store_problem: Option<String>,
    pub(crate) counts: ChordCounts,
    pub(crate) ring_id: Option<String>,
    pub(crate) replication: usize,
    pub(crate) serves: bool,
    pub(crate) problem: Option<Advice>,
    pub(crate) waits_for: Vec<String>,
    pub(crate) other_rings: Vec<OtherRing>,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct RingLease {
    pub(crate) from: String,
    pub(crate) to: String,
    pub(crate) epoch: u64,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct OtherRing {
    pub(crate) peer: String,
    pub(crate) addr: Option<String>,
    pub(crate) ring_id: Option<String>,
    pub(crate) partition: String,
    pub(crate) replication: usize,
    #[serde(flatten)]
    pub(crate) advice: Advice,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct ChordCounts {
    pub(crate) served: u64,
    pub(crate) routed: u64,
    pub(crate) dropped: u64,
    pub(crate) lookups: u64,
    pub(crate) hops: u64,
    pub(crate) most_hops: u64,
    pub(crate) retried: u64,
    pub(crate) leases: u64,
    pub(crate) forced: u64,
    pub(crate) transferred: u64,
    pub(crate) moved: u64,
    pub(crate) refused: u64,
    pub(crate) disk_reads: u64,
    pub(crate) failed_reads: u64,
    pub(crate) malformed: u64,
    pub(crate) suspected: u64,
    pub(crate) displaced: u64,
    pub(crate) repaired: u64,
    pub(crate) silent: u64,
    pub(crate) redated: u64,
    pub(crate) read_repairs: u64,
}

/// Of a `kad` node.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct KadStatus {
    pub(crate) id: String,
    pub(crate) listen: String,
    pub(crate) contacts: usize,
    pub(crate) isolated_since: Option<u64>,
    pub(crate) duplicate_id: Option<String>,
    pub(crate) seen_from: Option<String>,
    pub(crate) problems: Vec<String>,
    pub(crate) limits: Vec<Limit>,
    pub(crate) own_values: usize,
    pub(crate) foreign_values: usize,
    pub(crate) foreign_bytes: u64,
    pub(crate) capacity: u64,
    pub(crate) shared_files: usize,
    pub(crate) unpublished: usize,
    pub(crate) to_publish: usize,
    pub(crate) uploads: usize,
    pub(crate) downloads: usize,
    pub(crate) questions: usize,
    pub(crate) operations: usize,
    pub(crate) store: Option<String>,
    pub(crate) store_bytes: Option<u64>,
    pub(crate) versions: Versions,
    pub(crate) other_versions: Vec<OtherVersion>,
    pub(crate) store_problem: Option<String>,
    pub(crate) counts: KadCounts,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct OtherVersion {
    pub(crate) id: String,
    pub(crate) addr: String,
    pub(crate) version: u64,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct KadCounts {
    pub(crate) sent: u64,
    pub(crate) received: u64,
    pub(crate) over_rate: u64,
    pub(crate) unreadable: u64,
    pub(crate) unexpected: u64,
    pub(crate) silent: u64,
}
