//! Closes the links that the ring does not need.

use rs2p_base::NodeId;

use super::{Peer, Peers};
use crate::context::Cx;
use crate::limits;
use crate::timeouts::UNUSED_AFTER;

impl Peers {
    /// Closes links that this module has opened, and that are no longer used.
    pub(crate) fn release_unused(&mut self, cx: &mut Cx<'_>) {
        let now = cx.now;
        self.unreachable.retain(|_, at| now.since(*at) < UNUSED_AFTER);
        self.runs.forget_old(now, |id| self.peers.contains_key(&id));
        let is_unused = |peer: &Peer| {
            let used = peer.heard.max(peer.needed.unwrap_or_default());
            // A suspect may be beyond a partition, and its link finds the other ring later.
            peer.is_dialled && !peer.is_suspect() && now.since(used) >= UNUSED_AFTER
        };
        for (id, _) in
            self.peers.iter().filter(|(_, peer)| is_unused(peer)).skip(SPARE_LINKS).take(2)
        {
            cx.mesh.release(now, *id);
        }
    }

    /// Near the limit of the mesh, closes the least used link that is only a finger or shortcut of another member.
    ///
    /// Such links lead to a member in proportion to its range, and the largest of N ranges is ln N times the
    /// mean. If they took all places, new neighbours and replicas would take this node for dead.
    pub(crate) fn keep_room(&self, cx: &mut Cx<'_>) {
        if cx.mesh.peer_count() <= self.capacity - self.capacity.div_ceil(8) {
            return;
        }
        let members: Vec<NodeId> = self.members_before(cx.id).collect();
        let near = cx.config.replicas();
        let distant = members.iter().skip(near).rev().skip(near);
        let unneeded =
            distant.filter_map(|id| Some((*id, self.peers.get(id)?))).filter(|(id, peer)| {
                peer.needed.is_none_or(|at| cx.now.since(at) >= UNUSED_AFTER)
                    && cx.mesh.peer(*id).is_some_and(|info| !info.outgoing)
            });
        if let Some((id, _)) = unneeded.min_by_key(|(_, peer)| peer.heard) {
            cx.counts.displaced += 1;
            cx.mesh.report_limit(cx.now, &limits::PEERS, Some(id));
            cx.mesh.release(cx.now, id);
        }
    }
}

const SPARE_LINKS: usize = 4;
