//! Turns established links into peers, and handles closed links.

use std::io::ErrorKind;

use rs2p_base::{CloseReason, Endpoint, LinkEvent, LinkId, NodeId, Origin, Time};

use crate::custom_messages::PeerKind;
use crate::error::ConnectError;
use crate::event::MeshEvent;
use crate::machine::{Call, Dialled, Mesh, Opening, Timer};
use crate::peers::{ASK_FIRST, DuplicateLink, Peer};
use crate::scope::{Group, is_credible};

impl Mesh {
    pub(crate) fn on_link_event(&mut self, now: Time, event: LinkEvent) {
        match event {
            LinkEvent::Established { link } => self.on_established(now, link),
            LinkEvent::Repeated { .. } => {}
            LinkEvent::Message { link, message } => self.on_message_in(now, link, message),
            LinkEvent::Malformed { link, error } => {
                self.problems.note(now, format_args!("{link}: {error}"));
                self.on_malformed(now, link);
            }
            LinkEvent::Closed { link, origin, remote, peer, reason } => {
                self.note_lost(now, link, &remote, peer.as_deref(), &reason);
                if peer.is_none()
                    && let CloseReason::DuplicateId { other } = &reason
                {
                    self.on_duplicate(now, other.clone());
                    // The node that was dialled was there first.
                    if origin.is_outgoing() {
                        self.on_refused(now, other.clone());
                    }
                }
                if let CloseReason::OtherVersion(mismatch) = &reason {
                    self.on_other_version(now, origin, mismatch);
                }
                let peer = peer.map(|peer| peer.id);
                self.on_closed(now, link, origin, &remote, peer, reason);
            }
            LinkEvent::DialFailed { dial, error } => {
                self.problems.note(now, &error);
                let Some(opening) = self.opening.remove(&dial) else { return };
                self.book.failed(now, &opening.to, self.peers.is_empty(), &mut self.rng);
                if error.kind == ErrorKind::ConnectionRefused {
                    self.on_nobody_at(&opening.to);
                    self.forget_incompatible(None, Some(&opening.to));
                }
                self.connect_done(opening.calls, &Err(ConnectError::Dial(error)));
                self.dial_more(now);
            }
            _ => {}
        }
    }

    pub(crate) fn on_established(&mut self, now: Time, link: LinkId) {
        let Some(via) = self.links.get(link).filter(|link| !link.is_closing()) else { return };
        let Some(handshake) = via.peer().cloned() else { return };
        let (origin, kind) = (via.origin(), PeerKind::of(via));
        let id = handshake.id;
        let is_other =
            matches!(origin, Origin::Dialled(dial) if self.is_other_node(now, link, dial));
        if is_other || self.close_if_excluded(now, link) {
            return;
        }
        if !self.may_be_peer(now, link) {
            return self.refuse(now, link);
        }
        if self.is_second_link(now, id, link) {
            return;
        }
        self.forget_incompatible(Some(id), handshake.address.as_ref());
        let calls = self.take_opening(now, link, link);
        let is_full = self.peers.len() >= self.bounds.max_peers && !self.peers.contains_key(&id);
        if is_full && !origin.is_outgoing() {
            self.send_peers(now, link);
            self.links.close(now, link, CloseReason::Full);
            return;
        }
        if let Some(address) = &handshake.address {
            self.on_claimed_address(now, link, id, address);
        }
        let is_new = match self.choose_duplicate(id, link) {
            DuplicateLink::None => true,
            DuplicateLink::Other(other) => {
                self.drop_duplicate(now, other);
                false
            }
            DuplicateLink::This => {
                self.drop_duplicate(now, link);
                self.connect_done(calls, &Ok(id));
                return;
            }
        };
        if let Some(before) = self.peers.insert(id, Peer::new(link, id, origin.is_outgoing())) {
            self.timers.set(Timer::Settle(before.link), None);
        }
        if let Some(via) = self.links.get(link).filter(|_| !origin.is_outgoing()) {
            let remote = via.remote().clone();
            self.note_reached(&remote);
        }
        self.choose_encoding();
        self.await_admission(now, link, id, calls);
        if is_new && let Some(info) = self.peer(id) {
            tracing::info!(peer = %id, address = %info.address, outgoing = info.outgoing, "connected");
            self.tell(MeshEvent::Connected(info));
        }
        self.greet(now, link);
        self.send_peers(now, link);
        if kind == PeerKind::Js2p && !origin.is_outgoing() {
            // A js2p node that dialled a listed address sends no peers list unless it is asked.
            self.request_peers_of(now, link);
        }
        self.send_deferred(now, id);
        if let Origin::Dialled(dial) = origin {
            self.finish_rewire(now, dial);
        }
        self.plan_rewire(now);
        self.dial_more(now);
    }

    /// A link that this node has dialled leads to a node, whose link from now on is `kept`. Returns the calls
    /// that wait for it.
    pub(crate) fn take_opening(&mut self, now: Time, link: LinkId, kept: LinkId) -> Vec<Call> {
        let Some(via) = self.links.get(link) else { return Vec::new() };
        let (Origin::Dialled(dial), Some(peer)) = (via.origin(), via.peer()) else {
            return Vec::new();
        };
        let (id, kind) = (peer.id, PeerKind::of(via));
        let Some(Opening { to, calls, .. }) = self.opening.remove(&dial) else { return Vec::new() };
        self.book.met(now, &to, id, kind);
        self.forget_lost(&to);
        self.forget_incompatible(None, Some(&to));
        if calls.iter().any(|call| call.node.is_none()) {
            self.book.open(&to);
        }
        if let Some(dialled) = self.dialled.get(&kept) {
            if dialled.to != to {
                self.book.is_linked(now, &to);
            }
            if !calls.is_empty() {
                self.keep_by_hand(kept);
            }
        } else {
            let by_hand = !calls.is_empty();
            self.dialled.insert(kept, Dialled { to, since: now, by_hand, is_retiring: false });
        }
        calls
    }

    /// A peer says at which address it can be dialled.
    fn on_claimed_address(&mut self, now: Time, link: LinkId, id: NodeId, address: &Endpoint) {
        let Some(via) = self.links.get(link) else { return };
        let remote = via.remote();
        if via.origin().is_outgoing() && remote == address {
            let kind = PeerKind::of(via);
            self.book.met(now, address, id, kind);
        } else if is_credible(address, remote) {
            self.book.claimed(now, address, id, Group::of(remote));
        }
    }

    /// From the moment at which its link begins to close, a node is no peer any more: nothing can
    /// be said to it.
    pub(crate) fn lose_peer(
        &mut self,
        now: Time,
        peer: NodeId,
        link: LinkId,
        reason: &CloseReason,
    ) {
        if self.peers.get(&peer).is_none_or(|peer| peer.link != link) {
            return;
        }
        self.peers.remove(&peer);
        self.book.was_peer(now, peer);
        self.choose_encoding();
        self.timers.set(Timer::Settle(link), None);
        self.ask_wait = ASK_FIRST;
        if self.peers.is_empty() {
            self.book.retry_soon(now);
        }
        tracing::info!(%peer, %reason, "disconnected");
        self.tell(MeshEvent::Disconnected { peer, reason: reason.clone() });
        self.admit_second_links(now, peer);
    }

    fn on_closed(
        &mut self,
        now: Time,
        link: LinkId,
        origin: Origin,
        remote: &Endpoint,
        peer: Option<NodeId>,
        reason: CloseReason,
    ) {
        let expected = matches!(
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
        );
        if !expected {
            self.problems.note(now, format_args!("{remote}: {reason}"));
        }
        self.timers.set(Timer::DuplicateLink(link), None);
        self.timers.set(Timer::Retire(link), None);
        self.forget_second_link(link);
        if let Some(peer) = peer {
            self.lose_peer(now, peer, link, &reason);
            self.settle(now, peer);
        }
        self.end_admission(link, Some(&reason));
        if let Some(dialled) = self.dialled.remove(&link) {
            let (to, alone) = (&dialled.to, self.peers.is_empty());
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
                    self.book.refused_as_duplicate(now, to, &mut self.rng);
                }
                _ => self.book.lost(now, to, now.since(dialled.since), alone, &mut self.rng),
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
                    self.book.refused_as_duplicate(now, &opening.to, &mut self.rng);
                }
                _ => {
                    self.book.refused(now, &opening.to, self.peers.is_empty(), &mut self.rng);
                }
            }
            self.connect_done(opening.calls, &Err(ConnectError::Closed(reason)));
        }
        self.dial_more(now);
    }

    pub(crate) fn connect_done(&mut self, calls: Vec<Call>, result: &Result<NodeId, ConnectError>) {
        for Call { request, node } in calls {
            let result = match (result, node) {
                (Ok(id), Some(node)) if *id != node => {
                    Err(ConnectError::Closed(CloseReason::OtherNode))
                }
                (result, _) => result.clone(),
            };
            self.tell(MeshEvent::ConnectResult { request, result });
        }
    }
}
