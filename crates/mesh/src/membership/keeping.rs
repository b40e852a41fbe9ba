//! Keeps mixing away from a link that carries a request, whichever end has dialled it.
//!
//! The dialling end announces a replacement by [`Notice::Drain`]. The other end objects by [`Notice::Keep`] if it needs
//! the link. Once it has agreed, it sends no request until the dialling end has answered a `Keep`, or closed the link.

use rs2p_base::{LinkId, NodeId, Time};

use super::Membership;
use crate::context::Cx;
use crate::context::notice::Notice;

/// What this node has answered to a peer that wants to replace their link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Consent {
    #[default]
    None,
    Given,
    /// The node has asked to keep the link after all, which can close before the peer reads that.
    Withdrawn,
}

/// The clock of a peer, as one of its messages has shown it.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(not(feature = "net"), expect(dead_code, reason = "only requests read it"))]
pub(crate) struct PeerClock {
    pub(crate) sent: Time,
    /// By this node's clock.
    pub(crate) arrived: Time,
}

impl Membership {
    /// Keeps the link to a peer until this time.
    pub(crate) fn keep_for_request(&mut self, cx: &mut Cx, now: Time, id: NodeId, until: Time) {
        let Some(peer) = self.peers.get_mut(&id) else { return };
        let link = peer.link;
        peer.needed_until = peer.needed_until.max(until);
        if peer.consent == Consent::Given {
            peer.consent = Consent::Withdrawn;
            Notice::Keep.send(cx, now, [link]);
        }
        self.keep_until(cx, link, until);
    }

    /// Whether a peer has accepted this node, and is not about to close their link.
    pub(crate) fn is_link_steady(&self, id: NodeId) -> bool {
        self.peers.get(&id).is_some_and(|peer| {
            peer.consent == Consent::None && !self.admissions.contains_key(&peer.link)
        })
    }

    /// Whether a peer is a steady one of rs2p. A legacy peer sends no welcome.
    pub(crate) fn relays_answers(&self, id: NodeId) -> bool {
        self.clocks.contains_key(&id) && self.is_link_steady(id)
    }

    /// `None` until the welcome of the peer has arrived.
    #[cfg(feature = "net")]
    pub(crate) fn clock_of(&self, id: NodeId) -> Option<PeerClock> {
        self.clocks.get(&id).copied()
    }

    /// A message of a peer has the time of its clock.
    pub(crate) fn on_clock(&mut self, now: Time, id: NodeId, sent: Time) {
        if self.peers.contains_key(&id) {
            self.clocks.insert(id, PeerClock { sent, arrived: now });
        }
    }

    pub(crate) fn on_drain(&mut self, cx: &mut Cx, now: Time, id: NodeId, link: LinkId) {
        let answer = match self.peers.get_mut(&id) {
            Some(peer) if peer.link != link => Notice::Drained,
            Some(peer) if peer.needed_until > now => Notice::Keep,
            Some(peer) => {
                peer.consent = Consent::Given;
                Notice::Drained
            }
            None => return,
        };
        answer.send(cx, now, [link]);
    }

    pub(crate) fn on_keep(&mut self, cx: &mut Cx, now: Time, link: LinkId) {
        self.keep_while_busy(cx, now, link);
        Notice::Kept.send(cx, now, [link]);
    }

    pub(crate) fn on_kept(&mut self, id: NodeId, link: LinkId) {
        if let Some(peer) = self.peers.get_mut(&id).filter(|peer| peer.link == link) {
            peer.consent = Consent::None;
        }
    }
}
