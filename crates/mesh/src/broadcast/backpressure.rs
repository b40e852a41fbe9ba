//! Back-pressure: a sender waits for most of its peers, not for the slowest one.
//!
//! The send queue of a peer is *full* from [`LinkConfig::soft_send_limit`]
//! on. While most peers have room, messages still go out, also to those whose queue is full: a peer that is
//! only a little slower misses nothing. It is skipped when much more waits for it. A peer that reads
//! nothing at all is disconnected.

use std::time::Duration;

use rs2p_base::{CloseReason, Link, LinkConfig, LinkId, QueueFull, Time};
use rs2p_wire::Message;

use crate::context::{Cx, Timer};
use crate::error::SendError;
use crate::membership::Peers;

/// A peer is skipped when its send queue contains so many times the soft limit: 4 MiB by default.
const SKIPPED_FROM: usize = 16;
/// A relay skips a peer whose queue would exceed so many times the soft limit: 15 MiB by default.
/// The driver closes the link at 16 MiB.
const RELAYED_UP_TO: usize = 60;
/// From so many times the soft limit on, even ids wait.
const OFFERED_UP_TO: usize = 61;
/// A peer whose queue is full is disconnected when it has read nothing for so long.
const STALLED: Duration = Duration::from_secs(1);

/// Checks whether most peers have room for a whisper, and most of those for which `is_eager` returns `true` for a
/// broadcast.
pub(super) fn check_room(
    cx: &Cx,
    peers: &Peers,
    is_eager: impl Fn(LinkId) -> bool,
) -> Result<(), SendError> {
    if peers.is_empty() {
        return Err(SendError::NoPeers);
    }
    if peers.links(&cx.links).any(|link| link.check_room().is_err()) {
        check_most(cx, peers, &|_| true)?;
        check_most(cx, peers, &is_eager)?;
    }
    Ok(())
}

/// Checks whether most of some peers, or most dialled ones among them, have room in their send queues.
fn check_most(cx: &Cx, peers: &Peers, counts: &dyn Fn(LinkId) -> bool) -> Result<(), QueueFull> {
    let mut full = None;
    let (mut all, mut dialled) = (Majority::default(), Majority::default());
    for peer in peers.values().filter(|peer| counts(peer.link())) {
        let room = cx.links.get(peer.link()).map_or(Ok(()), Link::check_room);
        all.add(room.is_ok());
        if peer.is_outgoing() {
            dialled.add(room.is_ok());
        }
        full = full.or(room.err());
    }
    match full {
        Some(full) if !all.has_room() && !dialled.has_room() => Err(full),
        _ => Ok(()),
    }
}

/// Disconnects peers that read nothing while others do. If none has room, this machine may be the
/// reason. Legacy peers do not read while they dial, so they have more time:
/// [`LinkConfig::slow_reader_timeout`].
pub(crate) fn on_stalled_due(cx: &mut Cx, peers: &Peers, now: Time) {
    let links = peers.links(&cx.links);
    let (full, free): (Vec<&Link>, Vec<&Link>) = links.partition(|link| link.check_room().is_err());
    let mut next = None;
    let mut stalled = Vec::new();
    for link in full.into_iter().filter(|link| link.is_rs2p()) {
        let Some(since) = link.stalled_since() else { continue };
        let due = (since + STALLED).max(cx.long_whispers.get(&link.id()).copied().unwrap_or(since));
        if due > now {
            next = Some(next.map_or(due, |next: Time| next.min(due)));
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

/// A long whisper leaves in parts that take seconds on a slow line, so its reader only seems to be stalled.
/// [`LinkConfig::slow_reader_timeout`] still applies.
pub(crate) fn on_whisper(cx: &mut Cx, now: Time, link: LinkId, bytes: usize) {
    let LinkConfig { soft_send_limit, slow_reader_timeout, .. } = *cx.local().config();
    if bytes > soft_send_limit / 2 {
        let queues = u32::try_from(bytes.div_ceil(soft_send_limit.max(1))).unwrap_or(u32::MAX);
        cx.long_whispers.retain(|_, until| *until > now);
        cx.long_whispers.insert(link, now + slow_reader_timeout.saturating_mul(queues));
    }
}

/// Whether a link takes the payload of another node's broadcast.
pub(crate) fn has_room_to_relay(cx: &Cx, link: LinkId, message: &Message) -> bool {
    has_room(cx, link, message.body().len(), RELAYED_UP_TO)
}

pub(super) fn has_room_for_ids(cx: &Cx, link: LinkId) -> bool {
    has_room(cx, link, 0, OFFERED_UP_TO)
}

fn has_room(cx: &Cx, link: LinkId, bytes: usize, times_the_limit: usize) -> bool {
    let is_over =
        |full: QueueFull| full.queued + bytes > full.limit.saturating_mul(times_the_limit);
    cx.links.get(link).is_some_and(|link| !link.check_room().is_err_and(is_over))
}

/// The links to all peers that are not far behind, and how many are.
pub(super) fn receivers(cx: &mut Cx, peers: &Peers, now: Time) -> (Vec<LinkId>, usize) {
    let links = || peers.links(&cx.links);
    let is_skipped = |link: &&Link| link.check_room().is_err_and(is_far_behind);
    let skipped = links().filter(is_skipped).count();
    let receivers = links().filter(|link| !is_skipped(link)).map(Link::id).collect();
    if skipped > 0 {
        cx.counts.skipped += skipped as u64;
        watch_full_queues(cx, now);
    }
    (receivers, skipped)
}

pub(crate) fn watch_full_queues(cx: &mut Cx, now: Time) {
    if cx.timers.get(&Timer::Stalled).is_none() {
        cx.timers.set(Timer::Stalled, Some(now + STALLED));
    }
}

pub(super) fn is_far_behind(full: QueueFull) -> bool {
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
        if has_room {
            self.room += 1;
        } else {
            self.full += 1;
        }
    }

    fn has_room(&self) -> bool {
        self.room > 0 && self.room >= self.full
    }
}
