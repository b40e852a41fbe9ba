//! The revisions of the protocol, which peers announce as capabilities. A node refuses the peers that lack one.

use rs2p_base::{Capability, NodeId};

use super::Peers;
use crate::context::Cx;
use crate::space::Contact;
use crate::status::NotServing;

impl Peers {
    /// Why this node refuses a peer that runs rs2p 0.1.2 or earlier, if it has one.
    pub(crate) fn earlier_release(&self) -> Option<NotServing> {
        let (id, _) = self.peers.iter().find(|(_, peer)| peer.is_outdated)?;
        Some(self.refusal(*id))
    }

    pub(super) fn refusal(&self, peer: NodeId) -> NotServing {
        let address = self.contact(peer).map(|Contact { address, .. }| address);
        NotServing::EarlierRelease { peer, address }
    }
}

/// Whether a peer lacks a revision. It gets no hello, so it does not count on this node either.
pub(in crate::ring) fn is_outdated(cx: &Cx<'_>, id: NodeId) -> bool {
    let handshake = cx.mesh.link_to(id).and_then(|link| cx.mesh.link(link)?.peer());
    handshake.is_some_and(|peer| !REVISIONS.into_iter().all(|revision| peer.can(revision)))
}

/// The additions of rs2p 0.1.1, 0.1.2 and 0.1.3.
pub(crate) const REVISIONS: [Capability; 3] =
    [Capability::new(5), Capability::new(6), Capability::new(9)];
