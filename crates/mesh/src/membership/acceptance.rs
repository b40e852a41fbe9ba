//! Holds back the results of calls until a new peer has accepted this node.
//!
//! A node that is full, or has banned this one, completes the handshake and then closes the link
//! unread. A peer shows its acceptance by a [welcome](crate::context::notice::Notice::Welcome), or by the answer
//! to a probe. Legacy peers refuse no node.

use std::time::Duration;

use rs2p_base::{CloseReason, Fanout, Link, LinkId, NodeId, RequestId, Time};
use rs2p_wire::{Message, MessageId};

use super::{Call, Membership};
use crate::context::notice::SeedKey;
use crate::context::{Cx, Timer};
use crate::error::{ConnectError, DeliverError};
use crate::event::MeshEvent;

/// The number of the probe that asks for acceptance.
pub(super) const PROBE: u64 = 0;
/// A peer that has kept its link for so long has accepted this node.
const ACCEPTED_AFTER: Duration = Duration::from_secs(4);

/// What waits for the decision of a peer.
#[derive(Debug)]
pub(super) struct Admission {
    peer: NodeId,
    calls: Vec<Call>,
    sent: Vec<(RequestId, MessageId)>,
    is_probed: bool,
    pub(super) has_listed: bool,
}

impl Membership {
    /// A link has become that of a peer. Calls of `connect` wait for its decision, so that the
    /// caller does not send to a node that refuses this one.
    pub(super) fn await_admission(
        &mut self,
        cx: &mut Cx,
        now: Time,
        link: LinkId,
        peer: NodeId,
        calls: Vec<Call>,
    ) {
        if !cx.links.get(link).is_some_and(Link::is_rs2p) || self.accepted_by.contains_key(&peer) {
            return self.connect_done(cx, calls, &Ok(peer));
        }
        let (calls, others): (Vec<_>, _) = calls.into_iter().partition(|call| call.node.is_none());
        self.connect_done(cx, others, &Ok(peer));
        self.admissions.insert(
            link,
            Admission { peer, calls, sent: Vec::new(), is_probed: false, has_listed: false },
        );
        cx.timers.set(Timer::Admission(link), Some(now + ACCEPTED_AFTER));
    }

    /// Sends a message on a link, and reports it as delivered once the peer has accepted this node.
    pub(crate) fn deliver(
        &mut self,
        cx: &mut Cx,
        now: Time,
        link: LinkId,
        request: RequestId,
        message: Message,
    ) {
        // The probe goes first, because the peer can stop as soon as it has the message.
        if self
            .admissions
            .get_mut(&link)
            .is_some_and(|admission| !std::mem::replace(&mut admission.is_probed, true))
        {
            self.send_probe(cx, now, link, PROBE, false);
        }
        let id = message.id();
        cx.links.send(now, link, &mut Fanout::new(message));
        match self.admissions.get_mut(&link) {
            Some(admission) => admission.sent.push((request, id)),
            None => cx.emit(MeshEvent::Delivered { request, result: Ok(id) }),
        }
    }

    pub(crate) fn on_welcome(&mut self, cx: &mut Cx, peer: NodeId, seeds: Vec<SeedKey>) {
        let Some(link) = self.peers.link_to(peer) else { return };
        self.accepted_by.insert(peer, seeds.into());
        self.end_admission(cx, link, None);
    }

    /// The peer has accepted this node, or has had time to refuse it, or the link is `closed`.
    pub(crate) fn end_admission(
        &mut self,
        cx: &mut Cx,
        link: LinkId,
        closed: Option<&CloseReason>,
    ) {
        let Some(Admission { peer, calls, sent, has_listed, .. }) = self.admissions.remove(&link)
        else {
            return;
        };
        self.admissions.shrink_to_fit();
        cx.timers.set(Timer::Admission(link), None);
        let is_refused = closed.is_some() && !self.peers.contains_key(&peer);
        for (request, id) in sent {
            let result = if is_refused { Err(DeliverError::Refused { to: peer }) } else { Ok(id) };
            cx.emit(MeshEvent::Delivered { request, result });
        }
        // A full node has listed its peers, so this node still joins through it.
        let has_failed = is_refused && self.exclusion.is_some() && !has_listed;
        let failure = if has_failed { closed.cloned() } else { None };
        let refusal = self.exclusion_of(cx, Some(peer)).or(failure);
        self.connect_done(cx, calls, &refusal.map(ConnectError::Closed).map_or(Ok(peer), Err));
    }
}
