//! What peers tell each other about members that are only half broken.
//!
//! - **Silence.** After `GRACE` and after `SUSPECT` ticks without a reply, a node sends `Silent` to
//!   the neighbours of a member. Unless they have just heard from the member, they ping it, and
//!   count on from there.
//! - **One-way cuts.** The silent member gets that message too, and `Unheard` from its neighbours.
//!   It answers the latter with `Silent` to the node at once, so that its own pings do not pass for
//!   signs of life.
//! - **Witnesses.** A node asks them about replicas that are dead, or that it has dialled for
//!   `GRACE` ticks. They name those that they have heard within `RECENT`, and that can store.

use std::mem;

use rs2p_base::{NodeId, Time};

use super::{Peer, Peers, Reach, is_quiet, last_heard};
use crate::config::ChordConfig;
use crate::context::Cx;
use crate::ring::message::{RING, RingMessage};
use crate::timeouts::{GRACE, LATE, RECENT, STALLED};

impl Peers {
    /// Whether a peer is a member that answers, and can store records.
    pub(crate) fn is_sound(&self, id: NodeId) -> bool {
        self.peers.get(&id).is_some_and(|peer| peer.is_live_member() && !peer.is_failing)
    }

    /// The same, if its reply may still be on its way over a thin line.
    pub(crate) fn may_be_sound(&self, id: NodeId) -> bool {
        let is_fit = |peer: &Peer| !peer.is_failing && peer.owes < Some(STALLED);
        self.has_joined(id) && self.peers.get(&id).is_some_and(is_fit)
    }

    /// The peers that have announced that they cannot store records.
    pub(crate) fn failing(&self) -> impl Iterator<Item = NodeId> {
        self.peers.iter().filter(|(_, peer)| peer.is_failing).map(|(id, _)| *id)
    }

    /// Whether a message of a peer has arrived within the last second.
    pub(crate) fn is_recent(&self, now: Time, id: NodeId) -> bool {
        self.peers.get(&id).is_some_and(|peer| now.since(peer.heard) < RECENT)
    }

    /// Whether a node keeps restarting, and has to run for some time before it joins.
    pub(crate) fn is_in_crash_loop(&self, now: Time, id: NodeId) -> bool {
        self.runs.is_in_crash_loop(now, id)
    }

    pub(crate) fn is_failing(&self, id: NodeId) -> bool {
        self.peers.get(&id).is_some_and(|peer| peer.is_failing)
    }

    /// Whether a peer answers, even if it has withdrawn.
    pub(crate) fn answers(&self, id: NodeId) -> bool {
        self.peers.get(&id).is_some_and(|peer| peer.is_admitted() && !peer.is_suspect())
    }

    /// Whether a node is dead, or its dial is so late that a witness may know better.
    pub(crate) fn is_missing(&self, id: NodeId) -> bool {
        self.reach(id) == Reach::Dead
            || self.is_dialling(id) && self.dials.get(&id).is_some_and(|dial| dial.ticks >= GRACE)
    }

    /// Some members, beginning with those that replicate this node's range.
    pub(crate) fn witnesses(&self, me: NodeId) -> impl Iterator<Item = NodeId> {
        self.members_before(me).take(WITNESSES)
    }

    pub(in crate::ring) fn on_failing(&mut self, id: NodeId, is_failing: bool) {
        if let Some(peer) = self.peers.get_mut(&id) {
            self.has_changed |= mem::replace(&mut peer.is_failing, is_failing) != is_failing;
        }
    }

    /// A peer has no answer to its pings, although this node receives them.
    pub(in crate::ring) fn on_complaint(&mut self, cx: &mut Cx<'_>, id: NodeId) {
        self.ping(cx, id);
        // The answers can be behind a large message. Only a bandwidth probe shows whether that is the peer's fault.
        if let Some(peer) = self.peers.get_mut(&id).filter(|peer| !peer.flow.is_moving(cx.now)) {
            peer.has_one_way_cut = true;
            peer.owes = peer.owes.max(Some(LATE));
        }
    }

    /// An idle node that is cut off from a peer would otherwise notice that only after the others have.
    pub(in crate::ring) fn pass_on_complaint(&self, cx: &mut Cx<'_>, by: NodeId, to: NodeId) {
        if self.is_live_member(to) {
            cx.send(to, RING, &RingMessage::Unheard { by });
        }
    }

    /// A peer has reported that this node is silent. If only its own messages are lost, it would take a ping for a
    /// sign of life, and count again from the beginning.
    pub(in crate::ring) fn on_unheard(&mut self, cx: &mut Cx<'_>, by: NodeId) {
        if self.contains(by) && is_quiet(cx, by) {
            cx.send(by, RING, &RingMessage::Silent { id: by });
        }
        self.on_silent(cx, by);
    }

    /// Tells a peer which of its replicas are alive, and tells those that the peer cannot reach them.
    pub(in crate::ring) fn on_missing(&mut self, cx: &mut Cx<'_>, from: NodeId, ids: &[NodeId]) {
        let mut members = Vec::new();
        for &id in ids.iter().take(2 * ChordConfig::MAX_REPLICAS) {
            // One that has withdrawn still votes, for an heir that reaches it.
            if self.reach(id) != Reach::Live || self.is_failing(id) {
                continue;
            }
            self.ping(cx, id);
            if cx.now.since(last_heard(cx, id)) <= RECENT {
                members.extend(self.contact(id));
                cx.send(id, RING, &RingMessage::Silent { id: from });
            }
        }
        cx.send(from, RING, &RingMessage::Present { members });
    }
}

const WITNESSES: usize = 4;
