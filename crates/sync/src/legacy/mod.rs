//! Everything that exists only for py2p and js2p.
//!
//! Legacy peers do not compare replicas. They get everything when they connect, and then every write; what came
//! here by another way is told to them separately. They judge writes one by one, and some of what an rs2p node can
//! store makes them disconnect. The rest of the crate asks this module whom to tell what.

mod hand_over;
mod hazards;
mod judge;
mod repeat;
mod rule;

use rs2p_base::{NodeId, VecMap};
use rs2p_mesh::{PeerInfo, PeerKind};

pub(crate) use hand_over::HandOver;
pub(crate) use hazards::{Hazards, WriteKind};
pub(crate) use judge::{is_handed_over, judge_legacy, judge_legacy_delta};
use repeat::Repeats;

/// The legacy peers, and what they are still to be told.
#[derive(Debug, Default)]
pub(crate) struct Legacy {
    peers: VecMap<NodeId, PeerKind>,
    /// Peers that are being sent what this node holds.
    pub(crate) hand_overs: VecMap<NodeId, HandOver>,
    /// What peers have missed.
    repeats: VecMap<NodeId, Repeats>,
}

impl Legacy {
    pub(crate) fn has_peers(&self) -> bool {
        !self.peers.is_empty()
    }

    pub(crate) fn on_connected(&mut self, peer: &PeerInfo) {
        self.peers.insert(peer.id, peer.kind);
        self.hand_overs.insert(peer.id, HandOver::new(peer.link));
    }

    pub(crate) fn on_disconnected(&mut self, peer: NodeId) {
        self.peers.remove(&peer);
        self.hand_overs.remove(&peer);
        self.repeats.remove(&peer);
    }
}
