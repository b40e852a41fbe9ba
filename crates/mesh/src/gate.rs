//! Which nodes may become peers, and which messages are relayed: bans, an allow list, scores and hooks.

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

use rs2p_base::{CloseReason, Endpoint, Link, LinkId, NodeId, Origin, Time, VecMap};

use crate::event::{PeerInfo, Received};
use crate::machine::Mesh;

/// Nodes that a ban or an allow list applies to.
///
/// A banned node can return with another id. Ban its address to prevent that.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PeerMatch {
    /// The node with this id.
    Id(NodeId),
    /// Every node at this IP address. For IPv6, these are all addresses with the same first 64 bits, which
    /// usually belong to one subscriber.
    Ip(IpAddr),
}

impl PeerMatch {
    /// All addresses of one subscriber are equal.
    fn normal(self) -> Self {
        match self {
            Self::Ip(ip) => Self::Ip(match ip.to_canonical() {
                IpAddr::V6(ip) if !ip.is_loopback() => {
                    IpAddr::V6((ip.to_bits() & (u128::MAX << 64)).into())
                }
                ip => ip,
            }),
            id @ Self::Id(_) => id,
        }
    }

    fn of(address: &Endpoint) -> Option<Self> {
        match address {
            Endpoint::Socket(address) => Some(Self::Ip(address.ip()).normal()),
            Endpoint::Name(..) => None,
        }
    }
}

impl From<NodeId> for PeerMatch {
    fn from(id: NodeId) -> Self {
        Self::Id(id)
    }
}

impl From<IpAddr> for PeerMatch {
    fn from(ip: IpAddr) -> Self {
        Self::Ip(ip)
    }
}

/// The application's decision about a received message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Deliver it, and relay it if it is a broadcast.
    Accept,
    /// Drop it without a penalty.
    Ignore,
    /// Drop it, and penalize the peer that delivered it: see [`Mesh::penalize`]. All nodes should
    /// reject the same messages, because honest peers relay what they accept.
    Reject,
}

#[derive(Clone, Copy, Debug)]
struct Ban {
    until: Time,
    /// Whether these nodes may connect, and are only not dialled.
    may_connect: bool,
}

type LinkHook = Box<dyn FnMut(&PeerInfo) -> bool + Send>;
type MessageHook = Box<dyn FnMut(&Received) -> Verdict + Send>;

/// The rules of a node.
#[derive(Default)]
pub(crate) struct Gate {
    bans: VecMap<PeerMatch, Ban>,
    allowed: Option<Vec<PeerMatch>>,
    /// Nodes that are never accepted again, neither as peers nor as authors.
    pub(crate) revoked: BTreeSet<NodeId>,
    link_hook: Option<LinkHook>,
    message_hook: Option<MessageHook>,
}

impl fmt::Debug for Gate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { bans, allowed, .. } = self;
        f.debug_struct("Gate").field("bans", bans).field("allowed", allowed).finish_non_exhaustive()
    }
}

impl Gate {
    /// Bans at the same time; the one that would end first makes room.
    const MAX_BANS: usize = 1_024;

    pub(crate) fn new(allowed: Option<Vec<PeerMatch>>) -> Self {
        let allowed = allowed.map(|all| all.into_iter().map(PeerMatch::normal).collect());
        Self { allowed, ..Self::default() }
    }

    pub(crate) fn ban(&mut self, now: Time, target: PeerMatch, until: Time, may_connect: bool) {
        self.bans.retain(|_, ban| ban.until > now);
        if self.bans.len() >= Self::MAX_BANS {
            let first = self.bans.iter().min_by_key(|(_, ban)| ban.until);
            if let Some(first) = first.map(|(target, _)| *target) {
                self.bans.remove(&first);
            }
        }
        self.bans.insert(target.normal(), Ban { until, may_connect });
    }

    pub(crate) fn is_banned(&self, now: Time, target: PeerMatch) -> bool {
        self.bans.get(&target).is_some_and(|ban| ban.until > now && !ban.may_connect)
    }

    /// Whether a node may be dialled, as far as it is known.
    pub(crate) fn may_dial(&self, now: Time, id: Option<NodeId>, address: &Endpoint) -> bool {
        let targets = [id.map(PeerMatch::Id), PeerMatch::of(address)];
        let mut bans = targets.into_iter().flatten().filter_map(|target| self.bans.get(&target));
        self.bans.is_empty() || !bans.any(|ban| ban.until > now)
    }
}

impl Mesh {
    /// How long [`disconnect`](Self::disconnect) keeps a peer away.
    pub(crate) const DISCONNECTED_FOR: Duration = Duration::from_secs(600);
    /// How long a peer is kept away whose penalties have reached the limit.
    const PENALIZED_FOR: Duration = Duration::from_secs(600);
    /// The penalties at which a peer is disconnected.
    const MAX_PENALTY: u32 = 100;
    /// The penalty for a message that no node of this implementation sends.
    const MALFORMED: u32 = 10;
    /// The penalty for a [rejected](Verdict::Reject) message.
    const REJECTED: u32 = 10;

    /// Disconnects a node or an IP address, and neither accepts nor dials it for `duration`. A call
    /// of [`connect`](Self::connect) that reaches it lifts the ban.
    pub fn ban(&mut self, now: Time, target: impl Into<PeerMatch>, duration: Duration) {
        let target = target.into().normal();
        self.gate.ban(now, target, now + duration, false);
        let is_its = |link: &&Link| {
            let id = link.peer().map(|peer| PeerMatch::Id(peer.id));
            id == Some(target) || PeerMatch::of(link.remote()) == Some(target)
        };
        let links: Vec<LinkId> = self.links.iter().filter(is_its).map(Link::id).collect();
        links.into_iter().for_each(|link| self.refuse(now, link));
        self.drain(now);
    }

    /// Replaces the set of nodes that this node refuses as peers and as authors of messages,
    /// however they connect. Nodes on the lists of [`Revocations`](crate::Revocations) are refused
    /// as well.
    pub fn revoke(&mut self, now: Time, nodes: impl IntoIterator<Item = NodeId>) {
        self.gate.revoked = nodes.into_iter().collect();
        let is_revoked =
            |link: &&Link| link.peer().is_some_and(|peer| self.gate.revoked.contains(&peer.id));
        let links: Vec<LinkId> = self.links.iter().filter(is_revoked).map(Link::id).collect();
        links.into_iter().for_each(|link| self.refuse(now, link));
        self.drain(now);
    }

    /// Lifts a ban. Returns `false` if there was none.
    pub fn unban(&mut self, now: Time, target: impl Into<PeerMatch>) -> bool {
        let target = target.into().normal();
        let was_banned = self.gate.is_banned(now, target);
        self.gate.bans.remove(&target);
        was_banned
    }

    /// The bans, and when each ends.
    pub fn bans(&self, now: Time) -> impl Iterator<Item = (PeerMatch, Time)> {
        let bans =
            self.gate.bans.iter().filter(move |(_, ban)| ban.until > now && !ban.may_connect);
        bans.map(|(target, ban)| (*target, ban.until))
    }

    /// Sets a hook that runs after each handshake, before the other node becomes a peer. If it
    /// returns `false`, the link is closed.
    pub fn accept_links_if(&mut self, accept: impl FnMut(&PeerInfo) -> bool + Send + 'static) {
        self.gate.link_hook = Some(Box::new(accept));
    }

    /// Sets a hook that classifies each received message before it is relayed and delivered. It
    /// does not see the mesh's own control messages.
    pub fn classify_messages(
        &mut self,
        classify: impl FnMut(&Received) -> Verdict + Send + 'static,
    ) {
        self.gate.message_hook = Some(Box::new(classify));
    }

    /// Adds penalty points to a peer, for a message that an honest node does not send. Points decay
    /// by one per second. At 100, the node disconnects the peer, and bans its address (on loopback,
    /// its id) for ten minutes.
    pub fn penalize(&mut self, now: Time, peer: NodeId, points: u32) {
        let Some(entry) = self.peers.get_mut(&peer) else { return };
        let link = entry.link;
        if entry.penalty.add(now, points) < Self::MAX_PENALTY {
            return;
        }
        tracing::info!(%peer, "disconnected for its messages");
        let remote = self.links.get(link).and_then(|link| PeerMatch::of(link.remote()));
        // Programs on this machine share its address.
        let is_local = |target: &PeerMatch| matches!(target, PeerMatch::Ip(ip) if ip.is_loopback());
        let target = remote.filter(|target| !is_local(target)).unwrap_or(PeerMatch::Id(peer));
        self.gate.ban(now, target, now + Self::PENALIZED_FOR, false);
        self.refuse(now, link);
    }

    /// A peer has sent something that is no message. rs2p nodes check what they relay, so it is the author;
    /// legacy peers relay anything.
    pub(crate) fn on_malformed(&mut self, now: Time, link: LinkId) {
        self.counts.malformed += 1;
        if self.links.get(link).is_some_and(Link::is_rs2p) {
            self.penalize_link(now, link, Self::MALFORMED);
        }
    }

    /// Another link can have the same id: that is not this peer's fault.
    fn penalize_link(&mut self, now: Time, link: LinkId, points: u32) {
        let id = self.links.get(link).and_then(|link| Some(link.peer()?.id));
        if let Some(id) = id.filter(|id| self.link_to(*id) == Some(link)) {
            self.penalize(now, id, points);
        }
    }

    /// Closes the link of a node that must not be a peer.
    pub(crate) fn refuse(&mut self, now: Time, link: LinkId) {
        self.counts.refused += 1;
        if let Some(id) = self.links.get(link).and_then(|link| Some(link.peer()?.id)) {
            self.lose_peer(now, id, link, &CloseReason::Refused);
        }
        self.links.close(now, link, CloseReason::Refused);
    }

    /// A peer has opened a link: refuses it if its address is banned.
    pub(crate) fn check_address(&mut self, now: Time, link: LinkId) {
        let via = self.links.get(link).filter(|link| !link.origin().is_outgoing());
        let target = via.and_then(|link| PeerMatch::of(link.remote()));
        if target.is_some_and(|target| self.gate.is_banned(now, target)) {
            self.refuse(now, link);
        }
    }

    /// Whether the node at the other end of a link may become a peer.
    pub(crate) fn may_be_peer(&mut self, now: Time, link: LinkId) -> bool {
        let Some(info) = self.links.get(link).and_then(PeerInfo::of) else { return false };
        if self.gate.revoked.contains(&info.id) {
            return false;
        }
        let remote = self.links.get(link).and_then(|link| PeerMatch::of(link.remote()));
        let targets = [Some(PeerMatch::Id(info.id)), remote];
        let dial = self.links.get(link).map(Link::origin);
        if let Some(Origin::Dialled(dial)) = dial
            && self.opening.get(&dial).is_some_and(|opening| !opening.calls.is_empty())
        {
            for target in targets.into_iter().flatten() {
                self.gate.bans.remove(&target);
            }
        } else if !self.gate.is_banned(now, PeerMatch::Id(info.id)) {
            // It has come back by itself.
            self.gate.bans.remove(&PeerMatch::Id(info.id));
        }
        let gate = &mut self.gate;
        let mut targets = targets.into_iter().flatten();
        let is_allowed = gate
            .allowed
            .as_ref()
            .is_none_or(|allowed| targets.clone().any(|target| allowed.contains(&target)));
        is_allowed
            && !targets.any(|target| gate.is_banned(now, target))
            && gate.link_hook.as_mut().is_none_or(|accept| accept(&info))
    }

    /// Whether a message is to be relayed and delivered.
    pub(crate) fn is_accepted(&mut self, now: Time, received: &Received) -> bool {
        // A refused link can still deliver what came before its handshake, in any name.
        let has_any = !self.gate.revoked.is_empty() || self.lists().next().is_some();
        let is_revoked = |id| self.is_revoked(id);
        if has_any
            && (is_revoked(received.neighbour()) || received.sender_id().is_some_and(is_revoked))
        {
            self.counts.rejected += 1;
            return false;
        }
        let Some(classify) = &mut self.gate.message_hook else { return true };
        match classify(received) {
            Verdict::Accept => true,
            verdict => {
                self.counts.rejected += 1;
                if verdict == Verdict::Reject {
                    self.penalize_link(now, received.link(), Self::REJECTED);
                }
                false
            }
        }
    }
}

/// Points against a peer, which decay by one each second.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Penalty {
    points: u32,
    at: Time,
}

impl Penalty {
    /// As they were when the last ones were added.
    pub(crate) fn points(self) -> u32 {
        self.points
    }

    fn get(self, now: Time) -> u32 {
        let seconds = u32::try_from(now.since(self.at).as_secs()).unwrap_or(u32::MAX);
        self.points.saturating_sub(seconds)
    }

    fn add(&mut self, now: Time, points: u32) -> u32 {
        let left = self.get(now);
        // A part of a second counts next time.
        let at = if left == 0 {
            now
        } else {
            self.at + Duration::from_secs(now.since(self.at).as_secs())
        };
        *self = Self { points: left.saturating_add(points), at };
        self.points
    }
}
