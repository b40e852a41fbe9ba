//! Passes a broadcast to the peers.

use rs2p_base::{Fanout, Link, NodeId, Time};
use rs2p_wire::Message;

use super::Broadcast;
use super::backlogs::Backlogs;
use crate::context::Cx;
use crate::event::PeerKind;
use crate::membership::{Peer, Peers};

impl Broadcast {
    /// Relays the broadcast of another node.
    pub(crate) fn relay(
        &mut self,
        cx: &mut Cx,
        peers: &Peers,
        now: Time,
        message: &Message,
        from: NodeId,
    ) {
        cx.counts.relayed += 1;
        // The peer that delivered it can be the only one.
        if peers.len() > 1 {
            self.flood(cx, peers, now, message.clone(), Some(from), |_, _| true);
        } else {
            self.backlogs.begin(cx, message);
        }
    }

    /// Sends to the peers for which `may` returns `true`, except the one it came from, a legacy peer
    /// that is its author, and those that are too far behind.
    pub(crate) fn flood(
        &mut self,
        cx: &mut Cx,
        peers: &Peers,
        now: Time,
        message: Message,
        from: Option<NodeId>,
        may: impl Fn(NodeId, PeerKind) -> bool,
    ) {
        let full_from = self.backlogs.begin(cx, &message);
        let mut fanout = Fanout::new(message);
        for (id, peer) in peers.iter().filter(|(id, _)| Some(**id) != from) {
            let Some(link) = cx.links.get(peer.link()) else { continue };
            if !may(*id, PeerKind::of(link)) || is_legacy_author(link, *id, peer, fanout.message())
            {
                continue;
            }
            if link.queued() >= full_from {
                let is_skipped = Backlogs::is_skipped(cx, link, fanout.message());
                self.backlogs.note(cx, now, peer.link(), fanout.message(), is_skipped);
                if is_skipped {
                    cx.counts.skipped += 1;
                    continue;
                }
            }
            cx.links.send_by(now, peer.link(), &mut fanout, &mut cx.output);
        }
    }
}

/// Whether a peer has written a message itself and must not get it back. An rs2p node may: what
/// comes from its author by way of somebody else has hardly ever been overtaken, and is how a
/// node notices another one with its id.
fn is_legacy_author(link: &Link, id: NodeId, peer: &Peer, message: &Message) -> bool {
    !link.is_rs2p() && peer.is_named(id, message.sender())
}
