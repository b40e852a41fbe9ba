//! The fields of the replies and events of `rs2p demo`.

use serde::Serialize;

/// Of the event `ended`.
#[derive(Serialize)]
pub(super) struct Ended {
    pub(super) node: usize,
    pub(super) reason: String,
}

/// Of the event `settled`.
#[derive(Serialize)]
pub(super) struct Settled {
    pub(super) running: usize,
    pub(super) seconds: f64,
}

/// How other programs reach the nodes.
#[derive(Serialize)]
pub(super) struct Access {
    pub(super) token_file: String,
    pub(super) key_file: String,
    pub(super) commands: Vec<String>,
}

/// All nodes of the demo.
#[derive(Serialize)]
pub(super) struct Roster {
    pub(super) dashboard: Option<String>,
    pub(super) nodes: Vec<Listed>,
}

#[derive(Serialize)]
pub(super) struct Listed {
    pub(super) node: usize,
    pub(super) name: String,
    pub(super) id: String,
    pub(super) pid: Option<u32>,
    pub(super) addr: String,
    pub(super) http: String,
    pub(super) running: bool,
}
