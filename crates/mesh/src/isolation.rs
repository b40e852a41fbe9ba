//! Detects that a node has no peers although it should, and that peers refuse it for its id.

use std::time::Duration;

use rs2p_base::{Endpoint, Time};

use crate::error::DuplicateId;
use crate::event::MeshEvent;
use crate::machine::{Mesh, Timer};

/// How long a node is without peers before that is reported. Most links are replaced sooner.
const REPORTED_AFTER: Duration = Duration::from_secs(5);
/// How long a link of a refused node has to last before the node counts as accepted. A peer decides
/// within three seconds whom it refuses.
const ACCEPTED_AFTER: Duration = Duration::from_secs(4);

/// What a node knows of its isolation.
#[derive(Debug, Default)]
pub(crate) struct Isolation {
    had_peers: bool,
    /// Since when there has been no peer that lasted, although there should be one.
    since: Option<Time>,
    is_alone: bool,
    is_reported: bool,
    /// The node that runs with the same id, when peers have refused this one for it.
    refused: Option<DuplicateId>,
}

impl Mesh {
    /// Fails while this node has no peers because they refuse it as a duplicate of another node's
    /// id. It can then neither send nor receive, so a layer should not accept writes or report that
    /// a key is absent.
    ///
    /// The condition ends when the other node has stopped and a peer has accepted this one.
    ///
    /// # Errors
    /// Peers refuse this node for its id.
    pub fn check_id(&self) -> Result<(), DuplicateId> {
        self.isolation.refused.clone().map_or(Ok(()), Err)
    }

    /// Since when this node has been isolated: it has no peers, although it had some or has
    /// addresses of other nodes. It is `None` until [`MeshEvent::Isolated`] reports the isolation,
    /// after five seconds.
    #[must_use]
    pub fn isolated_since(&self) -> Option<Time> {
        self.isolation.since.filter(|_| self.isolation.is_reported)
    }

    fn knows_others(&self) -> bool {
        self.book.knows_others(self.local().advertised())
    }

    pub(crate) fn has_candidates(&self) -> bool {
        self.book.has_candidates(self.local().advertised())
    }

    /// Notes whether there are peers.
    pub(crate) fn watch_isolation(&mut self, now: Time) {
        let has_peers = !self.peers.is_empty();
        let is_alone = !has_peers && (self.isolation.had_peers || self.knows_others());
        self.isolation.had_peers |= has_peers;
        if is_alone == self.isolation.is_alone {
            return;
        }
        self.isolation.is_alone = is_alone;
        if is_alone {
            self.isolation.since.get_or_insert(now);
            let report = (!self.isolation.is_reported).then_some(now + REPORTED_AFTER);
            self.timers.set(Timer::Isolation, report);
        } else if self.isolation.refused.is_some() {
            self.timers.set(Timer::Isolation, Some(now + ACCEPTED_AFTER));
        } else {
            self.end_isolation(now);
        }
    }

    /// The node has been without peers for a while; or one that was refused has had one.
    pub(crate) fn on_isolation_due(&mut self, now: Time) {
        if !self.isolation.is_alone {
            return self.end_isolation(now);
        }
        self.isolation.is_reported = true;
        tracing::warn!(addresses = self.book.len(), "isolated: no peer is reached, trying again");
        self.tell(MeshEvent::Isolated);
    }

    fn end_isolation(&mut self, now: Time) {
        self.timers.set(Timer::Isolation, None);
        self.isolation.refused = None;
        let since = self.isolation.since.take().unwrap_or(now);
        if std::mem::take(&mut self.isolation.is_reported) {
            let lasted = now.since(since);
            tracing::info!(seconds = lasted.as_secs(), "no longer isolated");
            self.tell(MeshEvent::Reconnected { after: lasted });
        }
    }

    /// A peer refuses this node, since another one runs with its id. That matters if it was the only
    /// peer.
    pub(crate) fn on_refused(&mut self, now: Time, other: Option<Endpoint>) {
        if self.peers.len() <= 1 {
            self.isolation.refused = Some(DuplicateId { other });
            // The peer can be another node than the one that refuses, and may keep its link.
            if !self.peers.is_empty() {
                self.timers.set(Timer::Isolation, Some(now + ACCEPTED_AFTER));
            }
        }
    }

    /// The other node with this node's id is gone.
    pub(crate) fn forget_refusal(&mut self) {
        self.isolation.refused = None;
    }

    /// Nobody listens at an address any more. If the other node with this node's id was there, it
    /// refuses nothing more.
    pub(crate) fn on_nobody_at(&mut self, address: &Endpoint) {
        let refused = self.isolation.refused.as_ref();
        if refused.is_some_and(|refused| refused.other.as_ref() == Some(address)) {
            self.timers.set(Timer::DuplicateGone, None);
            self.on_duplicate_gone();
        }
    }
}
