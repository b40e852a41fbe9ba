//! Turns established links into peers, and handles closed links.

use std::io::ErrorKind;
use std::time::Duration;

use rs2p_base::{
    CloseReason, Endpoint, Fanout, Handshake, Link, LinkEvent, LinkId, NodeId, Origin, Time,
};
use rs2p_wire::{MainFlag, Value};

use super::has_failed;
use super::peers::Peer;
use super::{ASK_FIRST, Call, Dialled, Membership, Opening};
use crate::context::{Cx, Timer};
use crate::error::ConnectError;
use crate::event::{MeshEvent, PeerKind};
use crate::scope::{Group, is_credible};
use crate::status::{LinkError, Resolution};

/// A lost peer gets a successor if its link has lasted so long. Full nodes that list each other would
/// otherwise be dialled in turn, without backoff.
const REPLACED_FROM: Duration = Duration::from_secs(5);

/// Which of two links to one peer has to go.
#[derive(Debug, PartialEq, Eq)]
enum DuplicateLink {
    /// There is one link only.
    None,
    /// The one that was there before.
    Other(LinkId),
    /// The one that has just been established.
    This,
}

impl Membership {
    /// Makes the node at the other end of an established link a peer, and returns its id. The
    /// caller has to call [`on_admitted`](Self::on_admitted) then. Returns `None` if the node is
    /// refused, or the link is a second one that waits or closes.
    pub(crate) fn admit(&mut self, cx: &mut Cx, now: Time, link: LinkId) -> Option<NodeId> {
        let id = self.screen(cx, now, link)?.id;
        let via = cx.links.get(link)?;
        let (handshake, origin, kind) = (via.peer().cloned()?, via.origin(), PeerKind::of(via));
        if self.is_second_link(cx, now, id, link) {
            // Calls of the other node need not wait for the decision.
            self.welcome(now).send(cx, now, [link]);
            return None;
        }
        self.forget_incompatible(Some(id), handshake.address.as_ref());
        cx.problems.resolve(id, handshake.address.as_ref());
        let calls = self.take_opening(cx, now, link, link);
        let is_full = self.peers.len() >= cx.bounds.max_peers && !self.peers.contains_key(&id);
        if is_full && !origin.is_outgoing() {
            self.send_peers(cx, now, link);
            cx.links.close(now, link, CloseReason::Full);
            return None;
        }
        if let Some(address) = &handshake.address {
            self.on_claimed_address(cx, now, link, id, address);
        }
        let is_new = match self.choose_duplicate(cx, id, link) {
            DuplicateLink::None => true,
            DuplicateLink::Other(other) => {
                self.drop_duplicate(cx, now, id, other);
                false
            }
            DuplicateLink::This => {
                self.drop_duplicate(cx, now, id, link);
                self.connect_done(cx, calls, &Ok(id));
                return None;
            }
        };
        let peer = Peer::new(link, id, origin.is_outgoing());
        if let Some(before) = self.peers.insert(&cx.links, id, peer) {
            cx.timers.set(Timer::Settle(before.link), None);
        }
        if !origin.is_outgoing()
            && let Some(via) = cx.links.get(link)
        {
            let remote = via.remote().clone();
            self.note_reached(&remote);
        }
        self.await_admission(cx, now, link, id, calls);
        if is_new && let Some(info) = self.peers.info(&cx.links, id) {
            tracing::info!(peer = %id, address = %info.address, outgoing = info.outgoing, "connected");
            cx.emit(MeshEvent::Connected(info));
        }
        self.welcome(now).send(cx, now, [link]);
        self.greet(cx, now, link);
        self.send_peers(cx, now, link);
        if kind == PeerKind::Js2p && !origin.is_outgoing() {
            // A js2p node that dialled a listed address sends no peers list unless it is asked.
            cx.links.request_peers(now, link);
        }
        Some(id)
    }

    /// A link has become that of a peer: plans the next dials.
    pub(crate) fn on_admitted(&mut self, cx: &mut Cx, now: Time, link: LinkId) {
        if let Some(Origin::Dialled(dial)) = cx.links.get(link).map(Link::origin) {
            self.finish_rewire(cx, now, dial);
        }
        self.plan_rewire(cx, now);
        self.dial_more(cx, now);
    }

    /// Both ends apply the same rule, so one link survives: the one that the node with the larger
    /// id dialled. If one node dialled both, the newer link stays, because the older one can be
    /// left over from before a restart.
    fn choose_duplicate(&self, cx: &Cx, id: NodeId, link: LinkId) -> DuplicateLink {
        let Some(other) = self.peers.get(&id).map(|peer| peer.link) else {
            return DuplicateLink::None;
        };
        let is_outgoing = |link| cx.links.get(link).is_some_and(|link| link.origin().is_outgoing());
        let keep_outgoing = cx.id() > id;
        if is_outgoing(link) != is_outgoing(other) && is_outgoing(link) != keep_outgoing {
            DuplicateLink::This
        } else {
            DuplicateLink::Other(other)
        }
    }

    /// A link that this node has dialled leads to a node, whose link from now on is `kept`. Returns the calls
    /// that wait for it.
    pub(super) fn take_opening(
        &mut self,
        cx: &mut Cx,
        now: Time,
        link: LinkId,
        kept: LinkId,
    ) -> Vec<Call> {
        let Some(via) = cx.links.get(link) else { return Vec::new() };
        let (Origin::Dialled(dial), Some(peer)) = (via.origin(), via.peer()) else {
            return Vec::new();
        };
        let (id, kind) = (peer.id, PeerKind::of(via));
        let Some(Opening { to, calls, .. }) = self.opening.remove(&dial) else { return Vec::new() };
        self.book.met(now, &to, id, kind);
        self.successors.on_reached(now, dial);
        self.forget_lost(cx, &to);
        cx.problems.resolve(id, Some(&to));
        self.forget_incompatible(None, Some(&to));
        if calls.iter().any(|call| call.node.is_none()) {
            self.book.open(&to);
        }
        if let Some(dialled) = self.dialled.get(&kept) {
            if dialled.to != to {
                self.book.is_linked(now, &to);
            }
            if !calls.is_empty() {
                self.keep_by_hand(cx, kept);
            }
        } else {
            let by_hand = !calls.is_empty();
            let dialled = Dialled {
                to,
                since: now,
                by_hand,
                is_retiring: false,
                busy_until: now,
                drains_until: now,
            };
            self.dialled.insert(kept, dialled);
        }
        calls
    }

    /// A peer says at which address it can be dialled.
    fn on_claimed_address(
        &mut self,
        cx: &Cx,
        now: Time,
        link: LinkId,
        id: NodeId,
        address: &Endpoint,
    ) {
        let Some(via) = cx.links.get(link) else { return };
        let remote = via.remote();
        if via.origin().is_outgoing() && remote == address {
            let kind = PeerKind::of(via);
            self.book.met(now, address, id, kind);
        } else if is_credible(address, remote, cx.has_key) {
            self.book.claimed(now, address, id, Group::of(remote));
        }
    }

    pub(crate) fn set_greeting(&mut self, payload: Vec<Value>) {
        self.greeting = payload;
    }

    pub(crate) fn greet_all(&mut self, cx: &mut Cx, now: Time) {
        let links: Vec<LinkId> = self.peers.values().map(|peer| peer.link).collect();
        for link in links {
            self.greet(cx, now, link);
        }
    }

    fn greet(&mut self, cx: &mut Cx, now: Time, link: LinkId) {
        let Some(encoding) = cx.links.get(link).map(Link::encoding) else { return };
        if self.greeting.is_empty() {
            return;
        }
        match cx.encode(now, MainFlag::Whisper, encoding, &self.greeting) {
            Ok(message) => cx.links.send(now, link, &mut Fanout::new(message)),
            Err(error) => cx.problems.note(now, error),
        }
    }

    /// From the moment at which its link begins to close, a node is no peer any more: nothing can
    /// be said to it.
    pub(crate) fn lose_peer(
        &mut self,
        cx: &mut Cx,
        now: Time,
        peer: NodeId,
        link: LinkId,
        reason: &CloseReason,
    ) {
        if self.peers.get(&peer).is_none_or(|peer| peer.link != link) {
            return;
        }
        self.peers.remove(&cx.links, peer);
        self.book.was_peer(now, peer);
        cx.timers.set(Timer::Settle(link), None);
        self.ask_wait = ASK_FIRST;
        if self.peers.is_empty() {
            self.book.retry_soon(now);
        }
        tracing::info!(%peer, %reason, "disconnected");
        cx.emit(MeshEvent::Disconnected { peer, reason: reason.clone() });
        self.close_surplus(cx, now, peer);
        self.admit_second_links(cx, now, peer);
        if !self.peers.contains_key(&peer) {
            self.accepted_by.remove(&peer);
            self.clocks.remove(&peer);
        }
    }

    /// Handles [`Timer::Isolation`].
    pub(crate) fn on_isolation_due(&mut self, cx: &mut Cx, now: Time) {
        self.isolation.on_due(cx, now, self.book.len());
    }

    /// Handles the end of a link or of a dial. Ignores other events.
    pub(crate) fn on_link_ended(&mut self, cx: &mut Cx, now: Time, event: LinkEvent) {
        match event {
            LinkEvent::Closed { link, origin, remote, peer, reason } => {
                self.note_lost(cx, now, link, &remote, peer.as_deref(), &reason);
                if peer.is_none()
                    && let CloseReason::DuplicateId { other } = &reason
                {
                    self.on_duplicate(cx, now, other.clone());
                    // The node that was dialled was there first, unless a peer has accepted this one.
                    if origin.is_outgoing() && !self.isolation.is_accepted(now) {
                        self.isolation.on_refused(cx, now, &self.peers, other.clone());
                    }
                }
                if let CloseReason::OtherVersion(mismatch) = &reason {
                    self.on_other_version(cx, now, origin, mismatch);
                }
                // Clients come and go, as does each node that asks for its place in a ring.
                let has_client_left = reason == CloseReason::PeerClosed
                    && peer.as_ref().is_some_and(|peer| peer.address.is_none());
                if !is_expected(&reason) && !has_client_left {
                    let is = link_error(&remote, &reason, peer.is_some());
                    let resolution = self.resolution(link, origin, peer.as_deref(), &reason);
                    cx.problems.note_link(now, format_args!("{remote}: {reason}"), is, resolution);
                }
                self.forget_link(cx, now, link, origin, peer.map(|peer| peer.id), reason);
            }
            LinkEvent::DialFailed { dial, error } => {
                let is_redial = self.opening.get(&dial).is_some_and(|opening| opening.is_redial);
                if !is_redial {
                    cx.problems.note_link(
                        now,
                        &error,
                        Some(LinkError::Unreachable(error.to.clone())),
                        Resolution::Connection(None, Some(error.to.clone())),
                    );
                }
                let Some(opening) = self.opening.remove(&dial) else { return };
                if !is_redial {
                    self.book.failed(now, &opening.to, self.peers.is_empty(), &mut cx.rng);
                }
                if error.kind == ErrorKind::ConnectionRefused {
                    self.on_nobody_at(cx, &opening.to);
                    self.forget_incompatible(None, Some(&opening.to));
                }
                let error = ConnectError::Dial(error);
                self.note_failed_dial(&opening.to, &error);
                self.connect_done(cx, opening.calls, &Err(error));
                self.dial_more(cx, now);
            }
            _ => {}
        }
    }

    /// What resolves the unexpected end of a link.
    fn resolution(
        &self,
        link: LinkId,
        origin: Origin,
        peer: Option<&Handshake>,
        reason: &CloseReason,
    ) -> Resolution {
        let opening = match origin {
            Origin::Dialled(dial) => self.opening.get(&dial),
            Origin::Accepted => None,
        };
        let has_other_link =
            peer.and_then(|peer| self.peers.get(&peer.id)).is_some_and(|peer| peer.link != link);
        match reason {
            // All nodes can have the same list of seeds.
            CloseReason::Itself => Resolution::Resolved,
            // Peers close links that they do not need. If this node needs it, its next dial fails.
            CloseReason::PeerClosed if opening.is_none() => Resolution::Resolved,
            CloseReason::PeerClosed | CloseReason::Io(_) if has_other_link => Resolution::Resolved,
            _ => {
                let dialled = opening.map(|opening| opening.to.clone());
                let address = dialled.or_else(|| peer?.address.clone());
                Resolution::Connection(peer.map(|peer| peer.id), address)
            }
        }
    }

    fn forget_link(
        &mut self,
        cx: &mut Cx,
        now: Time,
        link: LinkId,
        origin: Origin,
        peer: Option<NodeId>,
        reason: CloseReason,
    ) {
        cx.timers.set(Timer::DuplicateLink(link), None);
        cx.timers.set(Timer::Retire(link), None);
        self.forget_second_link(cx, link);
        self.second_links.surplus.remove(&link);
        if let Some(peer) = peer {
            self.lose_peer(cx, now, peer, link, &reason);
            self.settle(cx, now, peer);
        }
        self.end_admission(cx, link, Some(&reason));
        if let Some(dialled) = self.dialled.remove(&link) {
            let is_gone = has_left(&reason) && peer.is_some_and(|id| !self.peers.contains_key(&id));
            let was_needed = !dialled.is_retiring && now.since(dialled.since) >= REPLACED_FROM;
            self.successors.on_closed(now, link, is_gone && was_needed);
            if is_gone {
                self.on_seed_left(cx, &dialled.to, was_needed);
            }
            let (to, alone) = (&dialled.to, self.peers.is_empty());
            self.note_ended_link(to, now.since(dialled.since), &reason);
            match reason {
                CloseReason::DuplicateLink => {
                    self.book.is_linked(now, to);
                    // The link that was kept can have ended first.
                    if let Some(peer) = peer.filter(|peer| !self.peers.contains_key(peer)) {
                        self.book.was_peer(now, peer);
                    }
                }
                CloseReason::Replaced => {}
                CloseReason::DuplicateId { .. } => {
                    self.book.refused_as_duplicate(now, to, &mut cx.rng);
                }
                _ => self.book.lost(now, to, now.since(dialled.since), alone, &mut cx.rng),
            }
        }
        if let Origin::Dialled(dial) = origin
            && let Some(opening) = self.opening.remove(&dial)
        {
            match reason {
                CloseReason::Itself => self.book.is_this_node(now, &opening.to),
                CloseReason::OtherNetwork { .. } => {
                    self.book.forget(now, &opening.to);
                }
                CloseReason::DuplicateId { .. } => {
                    self.book.refused_as_duplicate(now, &opening.to, &mut cx.rng);
                }
                _ => {
                    self.book.refused(now, &opening.to, self.peers.is_empty(), &mut cx.rng);
                }
            }
            let error = ConnectError::Closed(reason);
            self.note_failed_dial(&opening.to, &error);
            self.connect_done(cx, opening.calls, &Err(error));
        }
        self.dial_more(cx, now);
    }

    /// Reports the result of a dial to the calls that wait for it.
    pub(super) fn connect_done(
        &self,
        cx: &mut Cx,
        calls: Vec<Call>,
        result: &Result<NodeId, ConnectError>,
    ) {
        for Call { request, node } in calls {
            let result = match (result, node) {
                (Ok(id), Some(node)) if *id != node => {
                    Err(ConnectError::Closed(CloseReason::OtherNode))
                }
                (result, _) => result.clone(),
            };
            cx.emit(MeshEvent::ConnectResult { request, result });
        }
    }
}

/// Whether a link has closed because its peer has failed or stopped.
fn has_left(reason: &CloseReason) -> bool {
    *reason == CloseReason::PeerClosed || has_failed(reason)
}

/// Whether a link can close for this reason without being reported as a problem.
fn is_expected(reason: &CloseReason) -> bool {
    matches!(
        reason,
        CloseReason::Requested
            | CloseReason::DuplicateLink
            | CloseReason::Replaced
            | CloseReason::Shutdown
            | CloseReason::Full
            | CloseReason::Refused
            | CloseReason::PeerRevoked
            | CloseReason::OtherNode
            // Told as a lasting problem.
            | CloseReason::DuplicateId { .. }
            | CloseReason::Revoked
            | CloseReason::OtherVersion(_)
    )
}

/// Before the handshake, an error of the transport can also mean a wrong key.
fn link_error(remote: &Endpoint, reason: &CloseReason, was_peer: bool) -> Option<LinkError> {
    let is_lost = match reason {
        CloseReason::Itself => return Some(LinkError::Itself(remote.clone())),
        CloseReason::PeerClosed
        | CloseReason::PeerClosedInFrame { .. }
        | CloseReason::Idle { .. } => true,
        CloseReason::Io(_) => was_peer,
        _ => false,
    };
    is_lost.then(|| LinkError::Lost(remote.clone()))
}
