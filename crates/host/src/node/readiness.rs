//! Whether the node can serve, for the clients that follow that.

use std::time::Duration;

use rs2p_control::replies::{Affiliation, Readiness};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::node::host::Host;

impl Host {
    /// Whether the node can serve now, and with whose data.
    pub(crate) fn standing(&self) -> (Readiness, Affiliation) {
        let health = self.health();
        (health.readiness(), Affiliation { network: Some(self.network.clone()), ring: health.ring })
    }

    /// The node's readiness and affiliation, and each later change of them.
    pub(crate) fn readiness(&self) -> watch::Receiver<(Readiness, Affiliation)> {
        self.update_readiness();
        self.calls.readiness.subscribe()
    }

    /// Keeps the readiness up to date while it has readers, until the node ends.
    pub(super) async fn report_readiness(&self) {
        while !self.is_ending() {
            tokio::select! {
                () = sleep(LOOK_EVERY) => {}
                () = self.ending() => {}
            }
            if self.calls.readiness.receiver_count() > 0 {
                self.update_readiness();
            }
        }
    }

    fn update_readiness(&self) {
        self.calls.readiness.send_if_modified(|known| {
            let now = self.standing();
            std::mem::replace(known, now) != *known
        });
    }
}

const LOOK_EVERY: Duration = Duration::from_millis(500);
