//! Keeps the network connected and well mixed.
//!
//! Peers lists lead to peers of peers, which produces thinly linked clusters that a few failures
//! can separate. A node therefore periodically swaps a peer for one of that peer's peers: often
//! after it has joined, then at growing intervals. The old and the new peer stay linked, so a swap
//! cannot split the network (Mahlmann and Schindelhauer, "Peer-to-peer networks based on random
//! transformations of connected regular undirected graphs", 2005).
//!
//! A partition would never heal if both sides had enough links. A node therefore keeps redialling
//! peers whose link failed, at growing intervals.
//!
//! Links to legacy peers, links that the user opened and links that carry a file or a request are never
//! replaced. Links that deliver new broadcasts first are preferably kept, which hinders eclipse
//! attacks.

use std::time::Duration;

use rand::RngExt as _;
use rs2p_base::{CloseReason, DialId, Endpoint, Handshake, Link, LinkId, NodeId, Time};

use super::{Membership, REWIRE_FIRST, Rewire, has_failed};
use crate::context::notice::Notice;
use crate::context::{Cx, Timer};
use crate::scope::is_credible;

/// The longest wait between two swaps.
const REWIRE_LAST: Duration = Duration::from_secs(600);
/// How long links are looked for in the place of those that others had opened.
const EXTRA_FOR: Duration = Duration::from_secs(180);
/// How long the link that gives way is still listened to.
const UNDER_WAY: Duration = Duration::from_secs(2);
/// How long it is listened to at most, if its queues are long. Broadcasts expire after that.
const DRAINED_WITHIN: Duration = Duration::from_secs(60);
/// How long a link counts as busy after the last message of a transfer.
const BUSY_FOR: Duration = Duration::from_secs(10);

impl Membership {
    /// A link has ended. A peer that closed it knows what it does, but one that fell silent may
    /// still be there, beyond what came in between.
    pub(super) fn note_lost(
        &mut self,
        cx: &mut Cx,
        now: Time,
        link: LinkId,
        remote: &Endpoint,
        peer: Option<&Handshake>,
        reason: &CloseReason,
    ) {
        let Some(peer) = peer else { return };
        if !has_failed(reason) || cx.bounds.max_outgoing == 0 {
            return;
        }
        self.doubt_seeds();
        let is_there = self.peers.get(&peer.id).is_some_and(|current| current.link != link);
        let dialled = self.dialled.get(&link).map(|dialled| &dialled.to);
        let claimed =
            peer.address.as_ref().filter(|address| is_credible(address, remote, cx.has_key));
        if !is_there && let Some(address) = dialled.or(claimed) {
            self.lost_peers.note(now, address, peer.id, &mut cx.rng);
            cx.timers.set(Timer::LostPeers, self.lost_peers.next());
        }
        // A circle of friends with links enough among themselves would not notice that they have
        // lost all others.
        if dialled.is_none() && self.rewire.extra < cx.bounds.max_outgoing {
            self.rewire.extra += 1;
        }
        self.rewire.extra_until = now + EXTRA_FOR;
        self.rewire.wait = REWIRE_FIRST;
        if cx.timers.get(&Timer::Rewire).is_some_and(|at| at > now + 2 * REWIRE_FIRST) {
            cx.timers.set(Timer::Rewire, None);
            self.plan_rewire(cx, now);
        }
    }

    /// This node has reached a node at this address.
    pub(super) fn forget_lost(&mut self, cx: &mut Cx, address: &Endpoint) {
        self.lost_peers.forget(address);
        cx.timers.set(Timer::LostPeers, self.lost_peers.next());
    }

    pub(crate) fn redial_lost(&mut self, cx: &mut Cx, now: Time) {
        while let Some((address, id)) = self.lost_peers.due(now, &mut cx.rng) {
            if self.taken(cx).binary_search(&&address).is_err() {
                self.dial_known(cx, address, id);
            }
        }
        cx.timers.set(Timer::LostPeers, self.lost_peers.next());
    }

    /// There is a peer: sooner or later another one takes its place.
    pub(super) fn plan_rewire(&mut self, cx: &mut Cx, now: Time) {
        if cx.timers.get(&Timer::Rewire).is_none() {
            let wait = self.rewire.wait.mul_f64(cx.rng.random_range(0.75..1.25));
            cx.timers.set(Timer::Rewire, Some(now + wait));
        }
    }

    /// Asks a peer whom it is linked to: one of those is to take its place.
    pub(crate) fn begin_rewire(
        &mut self,
        cx: &mut Cx,
        now: Time,
        is_lazy: &dyn Fn(LinkId) -> bool,
    ) {
        self.rewire.with = None;
        if self.peers.is_empty() {
            self.rewire = Rewire::default();
            return;
        }
        let candidates = self.choose_candidates(cx, now, is_lazy);
        if self.rewire.extra_until <= now {
            self.rewire.extra = 0;
        }
        if !self.lacks_links(cx) && !candidates.is_empty() {
            let chosen = candidates[cx.rng.random_range(0..candidates.len())];
            self.rewire.with = Some((chosen, None));
            cx.links.request_peers(now, chosen);
        }
        self.rewire.wait = (3 * self.rewire.wait / 2).min(REWIRE_LAST);
        self.plan_rewire(cx, now);
    }

    /// A peer has told whom it is linked to. If this is the one asked, it gives way: at once, if it
    /// shares a peer with this node and there are too many links; else to one of its own peers.
    /// Either way this node can still reach it.
    pub(super) fn continue_rewire(
        &mut self,
        cx: &mut Cx,
        now: Time,
        link: LinkId,
        listed: &[(Endpoint, NodeId)],
    ) {
        if self.rewire.with != Some((link, None)) {
            return;
        }
        let is_peer = |id: &NodeId| self.peers.contains_key(id);
        if self.has_too_many_links(cx) {
            self.rewire.with = None;
            self.rewire.extra = self.rewire.extra.saturating_sub(1);
            if listed.iter().any(|(_, id)| is_peer(id)) {
                self.retire_link(cx, now, link);
            }
            return;
        }
        let taken = self.taken(cx);
        let is_new = |(address, id): &&(Endpoint, NodeId)| {
            !is_peer(id) && *id != cx.id() && taken.binary_search(&address).is_err()
        };
        let new: Vec<&(Endpoint, NodeId)> = listed.iter().filter(is_new).collect();
        if new.is_empty() {
            self.rewire.with = None;
            return;
        }
        let mut rng = cx.rng.clone();
        let (to, id) = new[rng.random_range(0..new.len())].clone();
        cx.rng = rng;
        let dial = self.dial_known(cx, to, id);
        self.rewire.with = Some((link, Some(dial)));
    }

    /// A dial has led to a peer. If it is the new one of a swap, the old one gives way.
    pub(super) fn finish_rewire(&mut self, cx: &mut Cx, now: Time, dial: DialId) {
        if let Some((link, Some(new))) = self.rewire.with
            && new == dial
        {
            self.rewire.with = None;
            self.retire_link(cx, now, link);
        }
    }

    /// The user wants this node's own link to a peer, which is there already.
    pub(super) fn keep_by_hand(&mut self, cx: &mut Cx, link: LinkId) {
        if let Some(dialled) = self.dialled.get_mut(&link) {
            dialled.by_hand = true;
            dialled.is_retiring = false;
            cx.timers.set(Timer::Retire(link), None);
        }
    }

    /// A protocol transfers data on a link. Replacing it would lose what is under way.
    pub(crate) fn keep_while_busy(&mut self, cx: &mut Cx, now: Time, link: LinkId) {
        self.keep_until(cx, link, now + BUSY_FOR);
    }

    pub(super) fn keep_until(&mut self, cx: &mut Cx, link: LinkId, until: Time) {
        let Some(dialled) = self.dialled.get_mut(&link) else { return };
        dialled.busy_until = dialled.busy_until.max(until);
        if std::mem::take(&mut dialled.is_retiring) {
            cx.timers.set(Timer::Retire(link), None);
        }
    }

    fn retire_link(&mut self, cx: &mut Cx, now: Time, link: LinkId) {
        if let Some(dialled) =
            self.dialled.get_mut(&link).filter(|dialled| dialled.busy_until <= now)
        {
            dialled.is_retiring = true;
            cx.timers.set(Timer::Retire(link), Some(now + UNDER_WAY));
            if cx.links.get(link).is_some_and(Notice::is_read_by) {
                dialled.drains_until = now + DRAINED_WITHIN;
                Notice::Drain.send(cx, now, [link]);
            }
        }
    }

    /// All that was queued on a link before the swap has arrived, in both directions.
    pub(crate) fn on_drained(&mut self, now: Time, link: LinkId) {
        if let Some(dialled) = self.dialled.get_mut(&link) {
            dialled.drains_until = now;
        }
    }

    pub(crate) fn on_retire_due(&self, cx: &mut Cx, now: Time, link: LinkId) {
        if self.dialled.get(&link).is_some_and(|dialled| now < dialled.drains_until) {
            cx.timers.set(Timer::Retire(link), Some(now + UNDER_WAY));
        } else {
            cx.links.close(now, link, CloseReason::Replaced);
        }
    }

    /// The links that this node has opened by itself beyond those that it needs, as for direct messages, in order.
    pub(crate) fn spare_links(&self, cx: &Cx) -> Vec<LinkId> {
        let newer = self.dialled.iter().skip(cx.bounds.max_outgoing.max(2) + self.rewire.extra);
        newer.filter(|(_, dialled)| !dialled.by_hand).map(|(link, _)| *link).collect()
    }

    fn has_too_many_links(&self, cx: &Cx) -> bool {
        let leaving = self.dialled.values().filter(|dialled| dialled.is_retiring).count();
        self.peers.outgoing() > cx.bounds.max_outgoing + leaving
    }

    /// The links that can be replaced now: those to peers that have not delivered any new broadcast lately. If
    /// all have, the newer half, and of that the lazy links if it has any.
    ///
    /// Hostile nodes list only each other, so a link to one of them never leads back
    /// to an honest node. If useful links could be replaced by such links, a node would lose all of them in time.
    ///
    /// Hostile nodes can also outrun honest peers for a while, and then stop. So in the older half, a peer counts
    /// as useful if it has ever delivered a new broadcast (compare the anchors in Heilman et al., "Eclipse attacks
    /// on Bitcoin's peer-to-peer network", 2015).
    fn choose_candidates(
        &mut self,
        cx: &Cx,
        now: Time,
        is_lazy: &dyn Fn(LinkId) -> bool,
    ) -> Vec<LinkId> {
        let mut candidates: Vec<LinkId> = self.replaceable(cx, now).collect();
        candidates.sort_by_key(|link| self.dialled.get(link).map(|dialled| dialled.since));
        let (older, newer) = candidates.split_at(candidates.len() / 2);
        let mut idle = Vec::new();
        for peer in self.peers.values_mut() {
            let is_anchor = peer.has_delivered && older.contains(&peer.link);
            if peer.news == 0 && !is_anchor && candidates.contains(&peer.link) {
                idle.push(peer.link);
            }
            peer.has_delivered |= peer.news > 0;
            peer.news /= 2;
        }
        idle.sort_unstable();
        let lazy = Vec::from_iter(newer.iter().copied().filter(|link| is_lazy(*link)));
        [idle, lazy].into_iter().find(|links| !links.is_empty()).unwrap_or_else(|| newer.to_vec())
    }

    /// Links that may give way at all: those that this node opened by itself to rs2p nodes, for the old
    /// ones take a closed link badly.
    fn replaceable(&self, cx: &Cx, now: Time) -> impl Iterator<Item = LinkId> {
        let dialled = self.dialled.iter();
        dialled
            .filter(move |(link, dialled)| {
                !dialled.by_hand
                    && dialled.busy_until <= now
                    && !dialled.is_retiring
                    && cx.links.get(**link).is_some_and(Link::is_rs2p)
                    && self.peers.values().any(|peer| peer.link == **link)
            })
            .map(|(link, _)| *link)
    }
}
