//! The nodes of a client, and which of them it accepts.

use std::sync::{Mutex, OnceLock};
use std::time::Duration;

use rs2p_control::places::Places;
use rs2p_control::replies::Affiliation;

use crate::reach::First;

pub(crate) struct Target {
    /// Empty for a node of this machine.
    pub(crate) urls: Vec<String>,
    /// The name of that node, once it is known.
    pub(crate) name: OnceLock<String>,
    /// The directories of that node, if they are not those of this process.
    pub(crate) places: Option<Places>,
    pub(crate) timeout: Duration,
    pub(crate) user: User,
    /// Whether the client goes on with a node that has restarted without its data. It follows no new ring.
    pub(crate) follows_empty: bool,
    pub(crate) first: First,
    /// The id of the node that was reached last.
    pub(crate) latest: Mutex<Option<String>>,
}

/// What has created a client.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum User {
    /// A new lock or kept key looks for a member until the timeout.
    Application,
    /// Likewise, but a lock uses its whole wait.
    LazyApplication,
    /// A search ends when each URL has refused, or none answers. Scripts expect that of the program.
    Program,
}

impl Target {
    pub(crate) fn new(urls: Vec<String>, name: OnceLock<String>, timeout: Duration) -> Self {
        let first = First::default();
        Self {
            urls,
            name,
            places: None,
            timeout,
            user: User::Application,
            follows_empty: false,
            first,
            latest: Mutex::default(),
        }
    }

    pub(crate) fn stay_with(&self, affiliation: &Affiliation) {
        let network = if self.follows_empty { None } else { affiliation.network.clone() };
        self.first.stay_with(&Affiliation { network, ring: affiliation.ring.clone() });
    }
}
