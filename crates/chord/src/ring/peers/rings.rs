//! The rings to which the peers belong.

use std::mem;

use rs2p_base::NodeId;

use super::{Greeting, Peer, Peers, Reach};
use crate::ring::message::{Hello, Role};
use crate::space::RingSettings;

impl Peers {
    /// Members of one ring, without links.
    #[cfg(test)]
    pub(crate) fn of_members(ids: impl Iterator<Item = NodeId>) -> Self {
        let (mut peers, mut hello) = (Self::default(), Hello::default());
        hello.ring.id = Some(crate::space::RingId(1));
        for id in ids {
            let new = Peer::new(rs2p_base::Time::default());
            peers.peers.insert(id, Peer { greeting: Greeting::Member, hello: Some(hello), ..new });
        }
        peers.clear_strangers();
        peers
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = NodeId> {
        self.peers.keys().copied()
    }

    pub(crate) fn hello(&self, id: NodeId) -> Option<&Hello> {
        self.peers.get(&id)?.hello.as_ref()
    }

    pub(crate) fn hellos(&self) -> impl Iterator<Item = (NodeId, &Hello)> {
        self.peers.iter().filter_map(|(id, peer)| Some((*id, peer.hello.as_ref()?)))
    }

    /// The rings of the peers that are members, or have been.
    pub(crate) fn rings(&self) -> impl Iterator<Item = RingSettings> {
        let held =
            |peer: &Peer| peer.hello.filter(|hello| hello.role == Role::Holder || peer.is_member());
        self.peers
            .values()
            .filter_map(held)
            .map(|hello| hello.ring)
            .filter(|ring| ring.id.is_some())
    }

    /// The live peers that have the settings of this node, but no ring.
    pub(crate) fn without_ring(&self) -> impl Iterator<Item = (NodeId, &Hello)> {
        self.hellos()
            .filter(|(id, hello)| hello.ring.id.is_none() && self.reach(*id) == Reach::Live)
    }

    /// Whether the ring of a live peer is not known yet.
    pub(crate) fn awaits_hello(&self) -> bool {
        self.peers.values().any(|peer| !peer.is_introduced() && !peer.is_suspect())
    }

    /// Whether the messages of a peer count: it has stated that it is in no other ring.
    pub(crate) fn is_admitted(&self, id: NodeId) -> bool {
        self.peers.get(&id).is_some_and(Peer::is_admitted)
    }

    /// Whether a peer is a member of this node's ring, even if it is suspect.
    pub(crate) fn has_joined(&self, id: NodeId) -> bool {
        self.peers.get(&id).is_some_and(|peer| peer.is_member() && peer.is_admitted())
    }

    /// The peer is not admitted until the next call of [`admit`](Self::admit).
    pub(crate) fn on_hello(&mut self, id: NodeId, hello: Hello) {
        if let Some(peer) = self.peers.get_mut(&id) {
            self.departures.on_hello(id, hello.has_left);
            let before = peer.hello.replace(hello);
            peer.is_foreign |= before.is_none_or(|before| before.ring != hello.ring);
            self.has_changed |= before != Some(hello);
            if peer.greeting != Greeting::Awaited {
                peer.owes = None;
            }
        }
    }

    /// Compares the rings of all peers with that of this node. `shuns_rings`: it has none, and may join none of theirs.
    pub(crate) fn admit(&mut self, own: &Hello, shuns_rings: bool) {
        let ours = &own.ring;
        for peer in self.peers.values_mut() {
            let is_foreign = peer.hello.is_some_and(|hello| {
                let is_shunned = shuns_rings && hello.ring.id.is_some();
                !ours.admits(&hello.ring) || is_shunned || own.is_apart_from(&hello)
            });
            self.has_changed |= mem::replace(&mut peer.is_foreign, is_foreign) != is_foreign;
        }
    }
}
