//! Back-pressure: a sender waits for most of its peers, not for the slowest one.
//!
//! The send queue of a peer is *full* from [`LinkConfig::soft_send_limit`](rs2p_base::LinkConfig::soft_send_limit)
//! on. While most peers have room, messages still go out, also to those whose queue is full: a peer that is
//! only a little slower misses nothing. It is skipped when much more waits for it. A peer that reads
//! nothing at all is disconnected.

use std::time::Duration;

use rs2p_base::{CloseReason, Fanout, Link, LinkId, QueueFull, Time};
use rs2p_wire::{MainFlag, Message};

use super::backlogs::Backlogs;
use crate::context::{Cx, Timer};
use crate::error::SendError;
use crate::event::Receipt;
use crate::membership::Peers;

/// A peer is skipped when its send queue contains so many times the soft limit: 4 MiB by default.
const SKIPPED_FROM: usize = 16;
/// A peer whose queue is full is disconnected when it has read nothing for so long.
const STALLED: Duration = Duration::from_secs(1);

/// Checks whether most peers, or most dialled ones, have room in their send queues.
pub(crate) fn check_room(cx: &Cx, peers: &Peers) -> Result<(), SendError> {
    let mut full = None;
    let (mut all, mut dialled) = (Majority::default(), Majority::default());
    for peer in peers.values() {
        let room = cx.links.get(peer.link()).map_or(Ok(()), Link::check_room);
        all.add(room.is_ok());
        if peer.is_outgoing() {
            dialled.add(room.is_ok());
        }
        full = full.or(room.err());
    }
    match full {
        _ if peers.is_empty() => Err(SendError::NoPeers),
        Some(full) if !all.has_room() && !dialled.has_room() => Err(full.into()),
        _ => Ok(()),
    }
}

/// Disconnects peers that read nothing while others do. If none has room, this machine may be the
/// reason. Legacy peers do not read while they dial, so they have more time:
/// [`LinkConfig::slow_reader_timeout`](rs2p_base::LinkConfig::slow_reader_timeout).
pub(crate) fn on_stalled_due(cx: &mut Cx, peers: &Peers, now: Time) {
    let links = peers.links(&cx.links);
    let (full, free): (Vec<&Link>, Vec<&Link>) = links.partition(|link| link.check_room().is_err());
    let mut next = None;
    let mut stalled = Vec::new();
    for link in full.into_iter().filter(|link| link.is_rs2p()) {
        let Some(since) = link.stalled_since() else { continue };
        if since + STALLED > now {
            next = Some(next.map_or(since + STALLED, |next: Time| next.min(since + STALLED)));
        } else if !free.is_empty() {
            stalled.push((link.id(), link.queued()));
        }
    }
    for (link, queued) in stalled {
        let limit = cx.local().config().soft_send_limit;
        cx.links.close(now, link, CloseReason::SlowReader { queued, limit });
    }
    cx.timers.set(Timer::Stalled, next);
}

/// Sends a message of this node to all peers that are not far behind. Also returns whether
/// the send queue of any peer was full.
pub(super) fn send_to_peers(
    cx: &mut Cx,
    peers: &Peers,
    backlogs: &mut Backlogs,
    now: Time,
    message: Message,
) -> (Receipt, bool) {
    let mut receipt = Receipt { id: message.id(), peers: 0, skipped: 0 };
    let is_broadcast = message.kind() == MainFlag::Broadcast;
    let full_from = if is_broadcast { backlogs.begin(cx, &message) } else { 0 };
    let mut fanout = Fanout::new(message);
    let mut is_any_full = false;
    let mut last = None;
    for peer in peers.values() {
        if let Some(link) = cx.links.get(peer.link()).filter(|link| link.queued() >= full_from) {
            let room = link.check_room();
            is_any_full |= room.is_err();
            let is_skipped = room.is_err_and(is_far_behind);
            if is_broadcast {
                backlogs.note(cx, now, peer.link(), fanout.message(), is_skipped);
            }
            if is_skipped {
                receipt.skipped += 1;
                continue;
            }
        }
        if let Some(link) = last.replace(peer.link()) {
            cx.links.send_by(now, link, &mut fanout, &mut cx.output);
        }
        receipt.peers += 1;
    }
    if let Some(link) = last {
        cx.links.send_last(now, link, fanout, &mut cx.output);
    }
    if is_any_full {
        watch_full_queues(cx, now, receipt.skipped);
    }
    (receipt, is_any_full)
}

/// The links to all peers that are not far behind, and how many are.
pub(super) fn receivers(cx: &mut Cx, peers: &Peers, now: Time) -> (Vec<LinkId>, usize) {
    let links = || peers.links(&cx.links);
    let is_skipped = |link: &&Link| link.check_room().is_err_and(is_far_behind);
    let skipped = links().filter(is_skipped).count();
    let receivers = links().filter(|link| !is_skipped(link)).map(Link::id).collect();
    if skipped > 0 {
        watch_full_queues(cx, now, skipped);
    }
    (receivers, skipped)
}

fn watch_full_queues(cx: &mut Cx, now: Time, skipped: usize) {
    cx.counts.skipped += skipped as u64;
    if cx.timers.get(&Timer::Stalled).is_none() {
        cx.timers.set(Timer::Stalled, Some(now + STALLED));
    }
}

fn is_far_behind(full: QueueFull) -> bool {
    full.queued / SKIPPED_FROM >= full.limit
}

/// Peers with room in their send queues, and others.
#[derive(Default)]
struct Majority {
    room: usize,
    full: usize,
}

impl Majority {
    fn add(&mut self, has_room: bool) {
        *(if has_room { &mut self.room } else { &mut self.full }) += 1;
    }

    fn has_room(&self) -> bool {
        self.room > 0 && self.room >= self.full
    }
}
