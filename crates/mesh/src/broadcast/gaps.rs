//! Decides which broadcasts this node has missed, and reports them.
//!
//! A broadcast is *missing* if a peer has skipped it, or if this node has dropped it for its age or
//! its peer's rate. Another peer can still deliver it, so the node waits a moment. It then emits an
//! event, and passes the ids to its peers, which may have no other source.

use std::collections::BTreeSet;
use std::time::Duration;

use rs2p_base::{LinkId, Time};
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
    /// Whether broadcasts are missing whose ids are unknown.
    has_unlisted: bool,
    /// Since when any is missing.
    since: Option<Time>,
    /// Each peer can name them again, until they are too old.
    reported: BTreeSet<Mark>,
    /// When the latest new broadcast arrived, and on which link.
    latest: Option<(Time, LinkId)>,
    started: Time,
}

impl Gaps {
    pub(super) fn start(&mut self, now: Time) {
        self.started = now;
    }

    #[inline]
    pub(super) fn on_arrived(&mut self, now: Time, link: LinkId, message: &Message) {
        self.latest = Some((now, link));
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
            self.has_unlisted = true;
            self.plan(cx, now);
        }
    }

    pub(super) fn on_gap(
        &mut self,
        cx: &mut Cx,
        seen: &SeenCache,
        now: Time,
        gap: Gap,
        marks: &[Mark],
    ) {
        let [clock, started] = [now, self.started].map(|it| cx.network_time(it).as_secs());
        self.has_unlisted |= gap == Gap::Unlisted;
        for mark in marks {
            if seen.contains_prefix(mark.prefix) || self.reported.contains(mark) {
                continue;
            }
            if mark.written < started || !seen.would_remember(clock, mark.written) {
                self.has_unlisted |= gap != Gap::Possible;
            } else if self.missing.len() + self.reported.len() < MAX_MARKS {
                self.missing.insert(*mark);
            } else {
                self.has_unlisted = true;
            }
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
        if std::mem::take(&mut self.has_unlisted) || !missed.is_empty() {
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
        self.reported.extend(missed);
        self.reported.retain(|mark| seen.would_remember(clock, mark.written));
        cx.timers.set(Timer::Gaps, (!self.reported.is_empty()).then_some(now + SeenCache::WINDOW));
    }

    fn plan(&mut self, cx: &mut Cx, now: Time) {
        if self.since.is_none() && (self.has_unlisted || !self.missing.is_empty()) {
            self.since = Some(now);
            cx.timers.set(Timer::Gaps, Some(now + QUIET));
        }
    }
}
