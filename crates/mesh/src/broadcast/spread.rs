//! Passes a broadcast to the peers: its payload to some, and later its id to the others.

use rs2p_base::{Fanout, Link, NodeId, Time};
use rs2p_wire::{MainFlag, Message, SubFlag};

use super::Broadcast;
use super::backpressure::{has_room_to_relay, is_far_behind, watch_full_queues};
use super::number::Number;
use crate::context::Cx;
use crate::context::notice::Notice;
use crate::event::{PeerKind, Receipt};
use crate::membership::{Peer, Peers};
use crate::messages::is_for_applications;

/// Where a broadcast comes from.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Source {
    /// This node's application, which waits for room.
    Application(Option<Number>),
    /// The mesh of this node, or a layer above it.
    Layer,
    Peer(NodeId),
}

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
        }
    }

    /// Passes a broadcast to the peers for which `may` returns `true`, except the one it came from, and a legacy peer
    /// that is its author.
    pub(crate) fn flood(
        &mut self,
        cx: &mut Cx,
        peers: &Peers,
        now: Time,
        message: Message,
        from: Option<NodeId>,
        may: impl Fn(NodeId, PeerKind) -> bool,
    ) {
        self.spread(cx, peers, now, message, from.map_or(Source::Layer, Source::Peer), &may);
    }

    pub(super) fn spread(
        &mut self,
        cx: &mut Cx,
        peers: &Peers,
        now: Time,
        message: Message,
        source: Source,
        may: &dyn Fn(NodeId, PeerKind) -> bool,
    ) -> Receipt {
        let mut receipt = Receipt { id: message.id(), peers: 0, skipped: 0 };
        // Relays merge the requests for an address, so each has to try all ways.
        let follows_tree =
            message.kind() == MainFlag::Broadcast && message.sub_flag() != Some(SubFlag::Request);
        let is_own = !matches!(source, Source::Peer(_));
        let (mut is_owed, mut is_any_full, mut is_from_tree) = (false, false, false);
        let mut fanout = Fanout::new(message);
        for (id, peer) in peers.iter() {
            let branch = self.gossip.tree().branch(peer.link()).filter(|_| follows_tree);
            if source == Source::Peer(*id) {
                is_from_tree = branch.is_some();
                continue;
            }
            let (Some(link), message) = (cx.links.get(peer.link()), fanout.message()) else {
                continue;
            };
            if !may(*id, PeerKind::of(link)) || is_legacy_author(link, *id, peer, message) {
                continue;
            }
            let carries = branch.is_none_or(|branch| branch.carries(is_own));
            let is_full = link.check_room().is_err();
            let is_skipped = carries && is_full && is_too_slow(cx, link, source, message);
            is_any_full |= is_full;
            *(if is_skipped { &mut receipt.skipped } else { &mut receipt.peers }) += 1;
            if carries && !is_skipped {
                cx.links.send_by(now, peer.link(), &mut fanout, &mut cx.output);
            } else if branch.is_some() {
                self.gossip.owe(peer.link());
                is_owed = true;
            }
        }
        cx.counts.skipped += receipt.skipped as u64;
        let number = match source {
            Source::Application(number) => {
                self.is_anyone_behind = is_any_full;
                if is_any_full {
                    watch_full_queues(cx, now);
                }
                number
            }
            _ => self.number_of(cx, fanout.message()),
        };
        // A broadcast with a number is also kept for the links that open later.
        if is_owed || number.is_some() {
            self.gossip.keep(cx, now, fanout.message().clone(), number);
        }
        if follows_tree && !is_from_tree {
            self.gossip.plant_tree(cx, now, self.instance);
        }
        receipt
    }
}

/// Whether a peer with a full queue is skipped. Dictionaries, rings and peers that read no notices would not
/// notice that, so their link ends instead.
fn is_too_slow(cx: &Cx, link: &Link, source: Source, message: &Message) -> bool {
    match source {
        Source::Application(_) => link.check_room().is_err_and(is_far_behind),
        _ => {
            !has_room_to_relay(cx, link.id(), message)
                && Notice::is_read_by(link)
                && is_for_applications(message.sub_flag())
        }
    }
}

/// Whether a peer has written a message itself and must not get it back. An rs2p node may: what
/// comes from its author by way of somebody else has hardly ever been overtaken, and is how a
/// node notices another one with its id.
fn is_legacy_author(link: &Link, id: NodeId, peer: &Peer, message: &Message) -> bool {
    !link.is_rs2p() && peer.is_named(id, message.sender())
}
