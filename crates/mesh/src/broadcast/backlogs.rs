//! Reports to slow peers which broadcasts this node has not sent them.
//!
//! A relay cannot wait for a slow peer without stalling the others. It skips the peer, and sends it
//! the ids instead. If the link ends with a full queue, it reports that on the next link. The peer
//! [decides](super::gaps) what it has missed, since it can have copies from others.

use std::collections::VecDeque;
use std::time::Duration;

use rs2p_base::{CloseReason, Link, LinkId, NodeId, Time, VecMap};
use rs2p_wire::Message;

use crate::context::notice::{Gap, Mark, Notice};
use crate::context::{Cx, Timer};
use crate::membership::{Peers, has_failed};
use crate::messages::is_for_applications;

/// A relay skips a peer whose queue would exceed so many times the soft limit: 15 MiB by default.
/// The driver closes the link at 16 MiB.
const RELAYED_UP_TO: usize = 60;
/// From so many times the soft limit on, it does not even send ids.
const LISTED_UP_TO: usize = 62;
const REPORT_EVERY: Duration = Duration::from_secs(1);
/// Broadcasts that can be listed to a peer that returns.
const MAX_LOGGED: usize = 1_024;
/// Former peers that are remembered; the oldest make room.
const MAX_ABSENT: usize = 64;
/// A peer that has closed its link by itself gets a report if it returns within this time.
const RETURNS_WITHIN: Duration = Duration::from_secs(30);
/// Any other peer gets one within this time. It has had other links since, or reported its isolation.
const KEEP: Duration = Duration::from_secs(600);

/// The peers whose send queue is or was full of broadcasts.
#[derive(Debug, Default)]
pub(super) struct Backlogs {
    peers: VecMap<NodeId, Backlog>,
    /// The latest broadcasts since there is a backlog.
    log: VecDeque<Mark>,
    /// How many have ever entered the log.
    logged: u64,
}

#[derive(Debug)]
struct Backlog {
    link: LinkId,
    /// A peer that has restarted expects nothing of its former life.
    instance: Option<u32>,
    /// How many broadcasts were logged before the one that filled the queue.
    from: u64,
    /// Skipped, and not reported yet.
    skipped: Vec<Mark>,
    /// Whether there were more of those.
    has_unlisted: bool,
    /// Whether a broadcast was skipped, or the link has failed.
    has_lost: bool,
    closed: Option<Time>,
}

impl Backlogs {
    /// Whether a relay skips the peer of a link. A peer that reads no notices loses its link instead.
    pub(super) fn is_skipped(cx: &Cx, link: &Link, message: &Message) -> bool {
        let limit = cx.local().config().soft_send_limit.saturating_mul(RELAYED_UP_TO);
        link.check_room().is_err()
            && link.queued() + message.body().len() > limit
            && Notice::is_read_by(link)
            && is_for_applications(message.sub_flag())
    }

    /// A broadcast is about to be sent to the peers. Returns the queue length from which it fills one.
    #[inline]
    pub(super) fn begin(&mut self, cx: &Cx, message: &Message) -> usize {
        if !self.peers.is_empty() && is_for_applications(message.sub_flag()) {
            self.log(message);
        }
        cx.local().config().soft_send_limit.saturating_sub(message.frame().plain().len())
    }

    /// A broadcast waits in a full queue, or is skipped.
    pub(super) fn note(
        &mut self,
        cx: &mut Cx,
        now: Time,
        link: LinkId,
        message: &Message,
        is_skipped: bool,
    ) {
        let peer = cx.links.get(link).filter(|it| Notice::is_read_by(it)).and_then(Link::peer);
        let Some(peer) = peer.filter(|_| is_for_applications(message.sub_flag())) else { return };
        let (id, instance) = (peer.id, peer.instance);
        if self.peers.get(&id).is_none_or(|backlog| backlog.link != link) {
            if self.peers.is_empty() {
                self.log(message);
            }
            self.resume(cx, now, id, link);
            self.peers.insert(id, Backlog::new(link, instance, self.logged - 1));
            self.plan(cx, now);
        }
        if is_skipped && let Some(backlog) = self.peers.get_mut(&id) {
            backlog.has_lost = true;
            backlog.skipped.push(Mark::of(message));
            if backlog.skipped.len() == Notice::MAX_MARKS {
                backlog.report(cx, now);
            }
        }
    }

    pub(super) fn on_closed(&mut self, cx: &mut Cx, now: Time, link: LinkId, reason: &CloseReason) {
        let Some(backlog) = self.peers.values_mut().find(|it| it.link == link) else { return };
        backlog.closed = Some(now);
        backlog.has_lost |= has_failed(reason);
        let absent = || self.peers.iter().filter_map(|(id, it)| Some((it.closed?, *id)));
        if let Some((_, oldest)) = absent().min().filter(|_| absent().count() > MAX_ABSENT) {
            self.peers.remove(&oldest);
        }
        self.plan(cx, now);
    }

    /// A node has a new link: reports what the former one has lost.
    fn resume(&mut self, cx: &mut Cx, now: Time, id: NodeId, link: LinkId) {
        let Some(Backlog { instance, from, has_lost, closed, .. }) = self.peers.remove(&id) else {
            return;
        };
        let is_same =
            cx.links.get(link).and_then(Link::peer).is_some_and(|it| it.instance == instance);
        if is_same && (has_lost || closed.is_none_or(|at| now.since(at) < RETURNS_WITHIN)) {
            let count = usize::try_from(self.logged - from).unwrap_or(usize::MAX);
            if has_lost && count > self.log.len() {
                Notice::Gap(Gap::Unlisted, Vec::new()).send(cx, now, [link]);
            }
            let gap = if has_lost { Gap::Skipped } else { Gap::Possible };
            let first = self.log.len().saturating_sub(count);
            for marks in self.log.make_contiguous()[first..].chunks(Notice::MAX_MARKS) {
                Notice::Gap(gap, marks.into()).send(cx, now, [link]);
            }
        }
    }

    /// Sends all pending reports, and forgets the peers that have caught up.
    pub(super) fn report(&mut self, cx: &mut Cx, peers: &Peers, now: Time) {
        self.peers.retain(|_, it| it.closed.is_none_or(|at| now.since(at) < KEEP));
        let present: Vec<(NodeId, LinkId)> =
            self.peers.keys().filter_map(|id| Some((*id, peers.link_to(*id)?))).collect();
        for (id, link) in present {
            let Some(backlog) = self.peers.get_mut(&id).filter(|it| it.link == link) else {
                self.resume(cx, now, id, link);
                continue;
            };
            if backlog.has_unlisted || !backlog.skipped.is_empty() {
                backlog.report(cx, now);
            } else if cx.links.get(link).is_some_and(|link| link.queued() == 0) {
                self.peers.remove(&id);
            }
            self.plan(cx, now);
        }
        if self.peers.is_empty() {
            self.log = VecDeque::new();
        }
    }

    #[inline]
    fn log(&mut self, message: &Message) {
        if self.log.len() == MAX_LOGGED {
            self.log.pop_front();
        }
        self.log.push_back(Mark::of(message));
        self.logged += 1;
    }

    fn plan(&self, cx: &mut Cx, now: Time) {
        if !self.peers.is_empty() && cx.timers.get(&Timer::Backlogs).is_none() {
            cx.timers.set(Timer::Backlogs, Some(now + REPORT_EVERY));
        }
    }
}

impl Backlog {
    fn new(link: LinkId, instance: Option<u32>, from: u64) -> Self {
        Self {
            link,
            instance,
            from,
            skipped: Vec::new(),
            has_unlisted: false,
            has_lost: false,
            closed: None,
        }
    }

    fn report(&mut self, cx: &mut Cx, now: Time) {
        let limit = cx.local().config().soft_send_limit.saturating_mul(LISTED_UP_TO);
        if cx.links.get(self.link).is_some_and(|link| link.queued() <= limit) {
            let gap =
                if std::mem::take(&mut self.has_unlisted) { Gap::Unlisted } else { Gap::Skipped };
            Notice::Gap(gap, std::mem::take(&mut self.skipped)).send(cx, now, [self.link]);
        } else if self.skipped.len() == Notice::MAX_MARKS {
            self.skipped.truncate(Notice::MAX_MARKS / 2);
            self.has_unlisted = true;
        }
    }
}
