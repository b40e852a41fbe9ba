//! Applies the rules of the [gate](crate::gate) to links and messages.

use std::time::Duration;

use rs2p_base::{CloseReason, Link, LinkId, NodeId, Origin, Time};

use super::Membership;
use crate::context::Cx;
use crate::event::{PeerInfo, Received};
use crate::gate::{PeerMatch, Verdict};
use crate::status::PENALTY;

/// How long `disconnect` keeps a peer away.
const DISCONNECTED_FOR: Duration = Duration::from_secs(600);
/// How long a peer is kept away whose penalties have reached the limit.
const PENALIZED_FOR: Duration = Duration::from_secs(600);
/// The penalties at which a peer is disconnected.
const MAX_PENALTY: u32 = 100;
/// The penalty for a message that no node of this implementation sends.
const MALFORMED: u32 = 10;
/// The penalty for a [rejected](Verdict::Reject) message.
const REJECTED: u32 = 10;

impl Membership {
    /// Closes all links to a peer, and does not dial it for a while. `may_return`: it can reconnect.
    pub(crate) fn disconnect(
        &mut self,
        cx: &mut Cx,
        now: Time,
        peer: NodeId,
        may_return: bool,
    ) -> bool {
        if !self.peers.contains_key(&peer) {
            return false;
        }
        self.book.forget_node(peer);
        self.gate.ban(now, peer.into(), now + DISCONNECTED_FOR, may_return);
        self.take_second_links(cx, peer);
        let is_its = |link: &&Link| link.peer().is_some_and(|handshake| handshake.id == peer);
        let links: Vec<LinkId> = cx.links.iter().filter(is_its).map(Link::id).collect();
        for link in links {
            self.lose_peer(cx, now, peer, link, &CloseReason::Requested);
            cx.links.close(now, link, CloseReason::Requested);
        }
        true
    }

    /// Bans nodes, and closes their links.
    pub(crate) fn ban(&mut self, cx: &mut Cx, now: Time, target: PeerMatch, duration: Duration) {
        let target = target.normal();
        self.gate.ban(now, target, now + duration, false);
        let is_its = |link: &&Link| {
            let id = link.peer().map(|peer| PeerMatch::Id(peer.id));
            id == Some(target) || PeerMatch::of(link.remote()) == Some(target)
        };
        let links: Vec<LinkId> = cx.links.iter().filter(is_its).map(Link::id).collect();
        for link in links {
            self.refuse(cx, now, link);
        }
    }

    /// Replaces the set of refused nodes, and closes their links.
    pub(crate) fn revoke(
        &mut self,
        cx: &mut Cx,
        now: Time,
        nodes: impl IntoIterator<Item = NodeId>,
    ) {
        self.gate.set_revoked(nodes.into_iter().collect());
        let is_revoked =
            |link: &&Link| link.peer().is_some_and(|peer| self.gate.revoked().contains(&peer.id));
        let links: Vec<LinkId> = cx.links.iter().filter(is_revoked).map(Link::id).collect();
        for link in links {
            self.refuse(cx, now, link);
        }
    }

    /// Adds penalty points. At the limit, the peer is disconnected and banned.
    pub(crate) fn penalize(&mut self, cx: &mut Cx, now: Time, peer: NodeId, points: u32) {
        let Some(entry) = self.peers.get_mut(&peer) else { return };
        let link = entry.link;
        if entry.penalty.add(now, points) < MAX_PENALTY {
            return;
        }
        tracing::info!(%peer, "disconnected for its messages");
        cx.report_limit(now, &PENALTY, Some(link));
        let remote = cx.links.get(link).and_then(|link| PeerMatch::of(link.remote()));
        // Programs on this machine share its address, and members can share that of a proxy.
        let is_shared = |target: &PeerMatch| {
            cx.has_key || matches!(target, PeerMatch::Ip(ip) if ip.is_loopback())
        };
        let target = remote.filter(|target| !is_shared(target)).unwrap_or(PeerMatch::Id(peer));
        self.gate.ban(now, target, now + PENALIZED_FOR, false);
        self.refuse(cx, now, link);
    }

    /// A peer has sent something that is no message. rs2p nodes check what they relay, so it is the author;
    /// legacy peers relay anything.
    pub(crate) fn on_malformed(&mut self, cx: &mut Cx, now: Time, link: LinkId) {
        cx.counts.malformed += 1;
        if cx.links.get(link).is_some_and(Link::is_rs2p) {
            self.penalize_link(cx, now, link, MALFORMED);
        }
    }

    /// Another link can have the same id: that is not this peer's fault.
    fn penalize_link(&mut self, cx: &mut Cx, now: Time, link: LinkId, points: u32) {
        let id = cx.links.get(link).and_then(|link| Some(link.peer()?.id));
        if let Some(id) = id.filter(|id| self.peers.link_to(*id) == Some(link)) {
            self.penalize(cx, now, id, points);
        }
    }

    /// Closes the link of a node that must not be a peer.
    pub(crate) fn refuse(&mut self, cx: &mut Cx, now: Time, link: LinkId) {
        cx.counts.refused += 1;
        if let Some(id) = cx.links.get(link).and_then(|link| Some(link.peer()?.id)) {
            self.lose_peer(cx, now, id, link, &CloseReason::Refused);
        }
        cx.links.close(now, link, CloseReason::Refused);
    }

    /// A peer has opened a link: refuses it if its address is banned.
    pub(crate) fn check_address(&mut self, cx: &mut Cx, now: Time, link: LinkId) {
        let via = cx.links.get(link).filter(|link| !link.origin().is_outgoing());
        let target = via.and_then(|link| PeerMatch::of(link.remote()));
        if target.is_some_and(|target| self.gate.is_banned(now, target)) {
            self.refuse(cx, now, link);
        }
    }

    /// Closes an established link if the rules of the mesh refuse the node at its other end. Otherwise returns it.
    pub(crate) fn screen(&mut self, cx: &mut Cx, now: Time, link: LinkId) -> Option<PeerInfo> {
        let via = cx.links.get(link).filter(|link| !link.is_closing())?;
        let (info, origin, remote) = (PeerInfo::of(via)?, via.origin(), via.remote().clone());
        let is_other =
            matches!(origin, Origin::Dialled(dial) if self.is_other_node(cx, now, link, dial));
        if is_other || self.close_if_excluded(cx, now, link) {
            return None;
        }
        let is_requested = matches!(origin, Origin::Dialled(dial)
            if self.opening.get(&dial).is_some_and(|opening| !opening.calls.is_empty()));
        if !self.gate.admits(now, &info, &remote, is_requested) {
            self.refuse(cx, now, link);
            return None;
        }
        Some(info)
    }

    /// Whether a message comes from or through a revoked node.
    pub(crate) fn is_from_revoked(&self, received: &Received) -> bool {
        // A refused link can still deliver what came before its handshake, in any name.
        let has_any = !self.gate.revoked().is_empty() || self.lists().next().is_some();
        let is_revoked = |id| self.is_revoked(id);
        has_any
            && (is_revoked(received.neighbour()) || received.sender_id().is_some_and(is_revoked))
    }

    /// Counts a message that is neither relayed nor delivered.
    pub(crate) fn on_dropped(&mut self, cx: &mut Cx, now: Time, link: LinkId, verdict: Verdict) {
        cx.counts.rejected += 1;
        if verdict == Verdict::Reject {
            self.penalize_link(cx, now, link, REJECTED);
        }
    }
}
