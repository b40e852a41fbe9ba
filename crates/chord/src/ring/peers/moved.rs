//! Follows a node to its new address.
//!
//! A peer announces that by another handshake. After a restart, the cache of a name server can still lead to a member's
//! former address. Other members that are connected to it see its IP address. The dial checks the id, so a wrong answer
//! costs one dial.

use std::net::SocketAddr;

use rs2p_base::{Endpoint, LinkId, NodeId};

use super::{Peers, Reach, Zone};
use crate::context::Cx;
use crate::ring::message::{RING, RingMessage};

impl Peers {
    /// Adopts the addresses that both ends of a link announce now. A peer without one cannot be a neighbour.
    pub(crate) fn update_addresses(&mut self, cx: &Cx<'_>, id: NodeId, link: LinkId) {
        let own = cx.mesh.local().advertised();
        if self.address.as_ref() != own {
            self.address = own.cloned();
            self.zone = Zone::own(cx);
        }
        if let Some(address) = cx.mesh.link(link).and_then(|link| link.peer()?.address.as_ref())
            && let Some(peer) = self.peers.get_mut(&id)
            && peer.address.as_ref() != Some(address)
        {
            // A zone from the peer's options stays.
            if peer.zone == peer.address.as_ref().map(Zone::of_host) {
                peer.zone = Some(Zone::of_host(address));
            }
            peer.address = Some(address.clone());
            self.has_changed = true;
        }
    }

    /// Asks the witnesses for a node that an earlier dial has not reached by its name.
    pub(super) fn seek(&mut self, cx: &mut Cx<'_>, id: NodeId) {
        self.sought.retain(|id| self.unreachable.contains_key(id));
        self.sought.insert(id);
        for witness in self.witnesses(cx.id) {
            cx.send(witness, RING, &RingMessage::Where { id });
        }
    }

    pub(in crate::ring) fn on_where(&self, cx: &mut Cx<'_>, from: NodeId, id: NodeId) {
        let link = cx.mesh.link_to(id).and_then(|link| cx.mesh.link(link));
        if self.reach(id) == Reach::Live
            && let Some(contact) = self.contact(id)
            && let Some(Endpoint::Socket(remote)) = link.map(rs2p_base::Link::remote)
        {
            let address = SocketAddr::new(remote.ip(), contact.address.port()).into();
            cx.send(from, RING, &RingMessage::Seen { id, address });
        }
    }

    pub(in crate::ring) fn on_seen(&mut self, cx: &mut Cx<'_>, id: NodeId, address: Endpoint) {
        if self.sought.remove(&id) && !self.contains(id) {
            self.connects.insert(cx.mesh.connect_node(cx.now, id, address));
        }
    }
}

/// Whether a name server has to resolve the address.
pub(in crate::ring) fn is_host_name(address: &Endpoint) -> bool {
    matches!(address, Endpoint::Name(..)) && address.key().is_none()
}
