//! Decides which broadcasts this node has missed, and reports them.
//!
//! A broadcast is *missing* if a peer has skipped it, or if this node has dropped it for its age or
//! its peer's rate. Another peer can still deliver it, so the node waits a moment. It then emits an
//! event, and passes the ids to its peers, which may have no other source.

use std::collections::BTreeSet;
use std::time::Duration;

use rs2p_base::{Link, LinkId, Time, VecMap};
use rs2p_wire::Message;

use super::seen::SeenCache;
use crate::context::notice::{Gap, Mark, Notice};
use crate::context::{Cx, Timer};
use crate::event::MeshEvent;
use crate::membership::{Peer, Peers};
use crate::messages::is_for_applications;

/// The node waits until no new broadcast has arrived for so long.
const QUIET: Duration = Duration::from_secs(2);
/// It waits no longer than this.
const LONGEST: Duration = Duration::from_secs(10);
/// Ids that are missing or reported. Beyond them, the node reports a loss without counting it.
const MAX_MARKS: usize = 16_384;

#[derive(Debug, Default)]
pub(super) struct Gaps {
    missing: BTreeSet<Mark>,
    /// If broadcasts with unknown ids are missing: on which link, and when a node first noticed.
    unlisted: Option<(LinkId, u64)>,
    /// The latest such second that was passed on. Only later ones count, so that none circulates.
    passed: u64,
    /// The clock skew at the handshake, of the peers that were behind by more than rounding explains.
    behind: VecMap<LinkId, i64>,
    /// Since when any is missing.
    since: Option<Time>,
    /// Each peer can name them again, until they are too old.
    reported: BTreeSet<Mark>,
    /// When the latest new broadcast arrived, and on which link.
    latest: Option<(Time, LinkId)>,
    /// The links that have carried broadcasts, and whether all of those were new. Such a link can be the only
    /// path to a part of the network.
    only_new: VecMap<LinkId, bool>,
    started: Time,
}

impl Gaps {
    pub(super) fn start(&mut self, now: Time) {
        self.started = now;
    }

    pub(super) fn on_established(&mut self, cx: &Cx, link: LinkId) {
        if let Some(skew) = cx.links.get(link).and_then(Link::clock_skew).filter(|it| *it < -1) {
            self.behind.insert(link, skew);
        }
    }

    pub(super) fn on_closed(&mut self, link: LinkId) {
        self.behind.remove(&link);
        self.only_new.remove(&link);
    }

    #[inline]
    pub(super) fn on_duplicate(&mut self, link: LinkId) {
        self.only_new.insert(link, false);
    }

    #[inline]
    pub(super) fn on_arrived(&mut self, now: Time, link: LinkId, message: &Message) {
        self.latest = Some((now, link));
        if self.only_new.get(&link).is_none() {
            self.only_new.insert(link, true);
        }
        if !self.missing.is_empty() {
            self.missing.remove(&Mark::of(message));
        }
    }

    /// The node has dropped a broadcast that it cannot distinguish from a copy. Copies arrive on
    /// links that are far behind the others, so the leading link carries none.
    pub(super) fn on_doubted(&mut self, cx: &mut Cx, now: Time, link: LinkId, message: &Message) {
        if self.latest.is_some_and(|(_, leading)| leading == link)
            && is_for_applications(message.sub_flag())
        {
            self.unlisted = Some((link, cx.network_time(now).as_secs()));
            self.plan(cx, now);
        }
    }

    /// A broadcast is too old. That is a loss, unless the peer's clock explains it, or it is older
    /// than this node.
    pub(super) fn on_expired(
        &mut self,
        cx: &mut Cx,
        seen: &SeenCache,
        now: Time,
        link: LinkId,
        message: &Message,
    ) {
        // A slow queue also looks like a clock that is behind, but not at the handshake.
        let skews = self.behind.get(&link).zip(cx.links.get(link).and_then(Link::clock_skew));
        let is_explained = skews.is_some_and(|(first, last)| {
            let clock = now.as_secs().saturating_add_signed(last.max(*first));
            clock.saturating_sub(message.time()) <= SeenCache::WINDOW.as_secs()
        });
        if !is_explained && message.time() >= cx.network_time(self.started).as_secs() {
            self.on_dropped(cx, seen, now, link, message);
        }
    }

    pub(super) fn on_dropped(
        &mut self,
        cx: &mut Cx,
        seen: &SeenCache,
        now: Time,
        link: LinkId,
        message: &Message,
    ) {
        if is_for_applications(message.sub_flag()) {
            self.on_gap(cx, seen, now, link, Gap::Skipped, &[Mark::of(message)]);
        }
    }

    /// A peer has missed broadcasts that it cannot list. So has this node, unless it has another source.
    pub(super) fn on_loss(&mut self, cx: &mut Cx, now: Time, link: LinkId, noticed: u64) {
        let has_other_source = self.only_new.get(&link) != Some(&true)
            && self.latest.is_some_and(|(_, it)| it != link && cx.links.get(it).is_some());
        let is_plausible = noticed <= (cx.network_time(now) + SeenCache::WINDOW).as_secs();
        if noticed > self.passed && is_plausible && !has_other_source {
            self.unlisted.get_or_insert((link, noticed));
            self.plan(cx, now);
        }
    }

    pub(super) fn on_gap(
        &mut self,
        cx: &mut Cx,
        seen: &SeenCache,
        now: Time,
        link: LinkId,
        gap: Gap,
        marks: &[Mark],
    ) {
        let [clock, started] = [now, self.started].map(|it| cx.network_time(it).as_secs());
        let mut has_unlisted = gap == Gap::Unlisted;
        for mark in marks {
            if seen.contains_prefix(mark.prefix) || self.reported.contains(mark) {
                continue;
            }
            if mark.written < started || !seen.would_remember(clock, mark.written) {
                has_unlisted |= gap != Gap::Possible;
            } else if self.missing.len() + self.reported.len() < MAX_MARKS {
                self.missing.insert(*mark);
            } else {
                has_unlisted = true;
            }
        }
        if has_unlisted {
            self.unlisted = Some((link, clock));
        }
        self.plan(cx, now);
    }

    pub(super) fn on_due(&mut self, cx: &mut Cx, seen: &SeenCache, peers: &Peers, now: Time) {
        if let Some((since, (latest, _))) = self.since.zip(self.latest) {
            let due = (latest + QUIET).min(since + LONGEST);
            if now < due && peers.len() > 1 {
                return cx.timers.set(Timer::Gaps, Some(due));
            }
        }
        self.since = None;
        let missed = Vec::from_iter(std::mem::take(&mut self.missing));
        let unlisted = self.unlisted.take();
        if unlisted.is_some() || !missed.is_empty() {
            let count = missed.len().max(1) as u64;
            tracing::warn!(
                count,
                "missed broadcasts: they were sent faster than they could arrive"
            );
            cx.emit(MeshEvent::Missed { count });
        }
        for marks in missed.chunks(Notice::MAX_MARKS) {
            Notice::Gap(Gap::Possible, marks.into()).send(cx, now, peers.values().map(Peer::link));
        }
        let clock = cx.network_time(now).as_secs();
        // The peers ignore ids that are too old to check when they arrive.
        let is_late =
            missed.iter().any(|it| !seen.would_remember(clock + QUIET.as_secs(), it.written));
        let (source, noticed) = unlisted.unzip();
        if let Some(noticed) = noticed.or(is_late.then_some(clock)) {
            self.passed = self.passed.max(noticed);
            let others = peers.values().map(Peer::link).filter(|it| Some(*it) != source);
            Notice::Loss(noticed).send(cx, now, others);
        }
        self.reported.extend(missed);
        self.reported.retain(|mark| seen.would_remember(clock, mark.written));
        cx.timers.set(Timer::Gaps, (!self.reported.is_empty()).then_some(now + SeenCache::WINDOW));
    }

    fn plan(&mut self, cx: &mut Cx, now: Time) {
        if self.since.is_none() && (self.unlisted.is_some() || !self.missing.is_empty()) {
            self.since = Some(now);
            cx.timers.set(Timer::Gaps, Some(now + QUIET));
        }
    }
}
