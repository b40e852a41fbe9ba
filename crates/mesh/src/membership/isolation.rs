//! Detects that a node has no peers although it should, and that peers refuse it for its id.

use std::time::Duration;

use rs2p_base::{Endpoint, Time};

use super::address_book::AddressBook;
use super::peers::Peers;
use crate::context::{Cx, Timer};
use crate::error::DuplicateId;
use crate::event::MeshEvent;

/// How long a node is without peers before that is reported. Most links are replaced sooner.
const REPORTED_AFTER: Duration = Duration::from_secs(5);
/// How long a link of a refused node has to last before the node counts as accepted. A peer decides
/// within three seconds whom it refuses.
const ACCEPTED_AFTER: Duration = Duration::from_secs(4);

/// What a node knows of its isolation.
#[derive(Debug, Default)]
pub(crate) struct Isolation {
    had_peers: bool,
    /// Since when there have been peers without a pause.
    connected: Option<Time>,
    /// Since when there has been no peer that lasted, although there should be one.
    since: Option<Time>,
    is_alone: bool,
    is_reported: bool,
    /// The node that runs with the same id, when peers have refused this one for it.
    refused: Option<DuplicateId>,
}

impl Isolation {
    /// Fails while peers refuse this node for its id.
    pub(crate) fn check_id(&self) -> Result<(), DuplicateId> {
        self.refused.clone().map_or(Ok(()), Err)
    }

    /// Since when the node has been isolated, once that was reported.
    pub(crate) fn since(&self) -> Option<Time> {
        if self.is_reported { self.since } else { None }
    }

    /// Notes whether there are peers.
    pub(super) fn watch(&mut self, cx: &mut Cx, now: Time, peers: &Peers, book: &AddressBook) {
        let has_peers = !peers.is_empty();
        let knows_others = || book.others(cx.local().advertised()).next().is_some();
        let is_alone = !has_peers && (self.had_peers || knows_others());
        self.had_peers |= has_peers;
        self.connected = if has_peers { self.connected.or(Some(now)) } else { None };
        if is_alone == self.is_alone {
            return;
        }
        self.is_alone = is_alone;
        if is_alone {
            self.since.get_or_insert(now);
            let report = (!self.is_reported).then_some(now + REPORTED_AFTER);
            cx.timers.set(Timer::Isolation, report);
        } else if self.refused.is_some() {
            cx.timers.set(Timer::Isolation, Some(now + ACCEPTED_AFTER));
        } else {
            self.end(cx, now);
        }
    }

    /// The node has been without peers for a while; or one that was refused has had one.
    pub(super) fn on_due(&mut self, cx: &mut Cx, now: Time, addresses: usize) {
        if !self.is_alone {
            return self.end(cx, now);
        }
        self.is_reported = true;
        tracing::warn!(addresses, "isolated: no peer is reached, trying again");
        cx.emit(MeshEvent::Isolated);
    }

    fn end(&mut self, cx: &mut Cx, now: Time) {
        cx.timers.set(Timer::Isolation, None);
        self.refused = None;
        let since = self.since.take().unwrap_or(now);
        if std::mem::take(&mut self.is_reported) {
            let lasted = now.since(since);
            tracing::info!(seconds = lasted.as_secs(), "no longer isolated");
            cx.emit(MeshEvent::Reconnected { after: lasted });
        }
    }

    /// Whether this node has had peers for so long that they would have refused it by now.
    pub(super) fn is_accepted(&self, now: Time) -> bool {
        self.refused.is_none() && self.connected.is_some_and(|at| now.since(at) >= ACCEPTED_AFTER)
    }

    /// A peer refuses this node, since another one runs with its id. That matters if it was the only
    /// peer.
    pub(super) fn on_refused(
        &mut self,
        cx: &mut Cx,
        now: Time,
        peers: &Peers,
        other: Option<Endpoint>,
    ) {
        if peers.len() <= 1 {
            self.refused = Some(DuplicateId { other });
            // The peer can be another node than the one that refuses, and may keep its link.
            if !peers.is_empty() {
                cx.timers.set(Timer::Isolation, Some(now + ACCEPTED_AFTER));
            }
        }
    }

    /// The other node with this node's id is gone.
    pub(super) fn forget_refusal(&mut self) {
        self.refused = None;
    }

    /// Whether this node is refused because of another one at this address.
    pub(super) fn is_refused_for(&self, address: &Endpoint) -> bool {
        self.refused.as_ref().is_some_and(|refused| refused.other.as_ref() == Some(address))
    }
}
