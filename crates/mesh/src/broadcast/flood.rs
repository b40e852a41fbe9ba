//! Passes a broadcast to the peers.

use rs2p_base::{Fanout, Link, NodeId, Time};
use rs2p_wire::Message;

use crate::context::Cx;
use crate::event::PeerKind;
use crate::membership::{Peer, Peers};

/// Relays the broadcast of another node.
pub(crate) fn relay(cx: &mut Cx, peers: &Peers, now: Time, message: &Message, from: NodeId) {
    cx.counts.relayed += 1;
    // The peer that delivered it can be the only one.
    if peers.len() > 1 {
        flood(cx, peers, now, message.clone(), Some(from));
    }
}

/// Sends to all peers but the one it came from, and a legacy peer that is its author.
pub(crate) fn flood(cx: &mut Cx, peers: &Peers, now: Time, message: Message, from: Option<NodeId>) {
    let mut fanout = Fanout::new(message);
    for (id, peer) in peers.iter() {
        if Some(*id) != from && !is_legacy_author(cx, *id, peer, fanout.message()) {
            cx.links.send_by(now, peer.link(), &mut fanout, &mut cx.output);
        }
    }
}

/// As [`flood`], to the peers for which `may` returns `true`.
pub(crate) fn flood_where(
    cx: &mut Cx,
    peers: &Peers,
    now: Time,
    message: Message,
    from: Option<NodeId>,
    may: impl Fn(NodeId, PeerKind) -> bool,
) {
    let mut fanout = Fanout::new(message);
    for (id, peer) in peers.iter() {
        let kind = cx.links.get(peer.link()).map(PeerKind::of);
        let may = kind.is_some_and(|kind| may(*id, kind));
        let may = may && Some(*id) != from;
        if may && !is_legacy_author(cx, *id, peer, fanout.message()) {
            cx.links.send_by(now, peer.link(), &mut fanout, &mut cx.output);
        }
    }
}

/// Whether a peer has written a message itself and must not get it back. An rs2p node may: what
/// comes from its author by way of somebody else has hardly ever been overtaken, and is how a
/// node notices another one with its id.
fn is_legacy_author(cx: &Cx, id: NodeId, peer: &Peer, message: &Message) -> bool {
    !cx.links.get(peer.link()).is_some_and(Link::is_rs2p) && peer.is_named(id, message.sender())
}
