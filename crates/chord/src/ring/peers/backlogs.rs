//! Notices messages that have waited in their link during a cut or a pause.
//!
//! A write among them may have been repeated on another route long ago, and its record replaced or purged since.

use bytes::Bytes;
use rs2p_base::{NodeId, Time};

use super::Peers;
use crate::context::Cx;
use crate::ring::message::{RING, RingMessage};

impl Peers {
    /// Whether the present message of a peer may be such a one. If so, the peer is asked to mark the last of them.
    pub(crate) fn may_be_delayed(&self, cx: &mut Cx<'_>, id: NodeId) -> bool {
        let Some(revived) = self.peers.get(&id).and_then(|peer| peer.revived) else { return false };
        Self::find_end_of_backlog(cx, id, revived);
        true
    }

    /// The answer follows all that the peer has sent so far.
    pub(super) fn find_end_of_backlog(cx: &mut Cx<'_>, id: NodeId, revived: Time) {
        if cx.has_room(id) {
            let probe = RingMessage::Trial { number: revived.as_millis(), payload: Bytes::new() };
            cx.send(id, RING, &probe);
        }
    }

    pub(in crate::ring) fn on_end_of_backlog(&mut self, id: NodeId, number: u64) {
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.revived.take_if(|at| at.as_millis() == number);
        }
    }
}
