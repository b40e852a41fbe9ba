//! The replies that only a ring has.

use serde::{Deserialize, Serialize};

/// Of `incr`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Counter {
    pub(crate) value: i64,
    pub(crate) replicas: usize,
}

/// Of `get_signed`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Sequence {
    pub(crate) sequence: Option<u64>,
}

/// Of `unjoin`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Unjoined {
    /// Records that no other member has taken.
    pub(crate) lost: usize,
}

/// Of `explain`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Routes {
    pub(crate) paths: Vec<Route>,
}

/// The way to one position of a key.
#[derive(Deserialize, Serialize)]
pub(crate) struct Route {
    pub(crate) table: String,
    pub(crate) position: String,
    pub(crate) hops: Vec<String>,
    /// The address of the last hop.
    pub(crate) addr: Option<String>,
}

/// Of `ring`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Position {
    pub(crate) position: String,
    pub(crate) membership: String,
    pub(crate) predecessor: Option<String>,
    pub(crate) successors: Vec<String>,
    /// From 0 to 1. Nothing if no other node stores.
    pub(crate) share: Option<f64>,
}
