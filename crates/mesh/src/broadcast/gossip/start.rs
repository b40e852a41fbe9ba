//! Decides which broadcasts precede the start of a node, so that it does not report them as missed.
//!
//! The node asks its first peer for all heads, and expects the numbers above them.

use std::time::Duration;

use rs2p_base::{Link, LinkId, Time};

use super::{Gossip, with_offering};
use crate::broadcast::ledger::EMPTY_SUMMARY;
use crate::context::Cx;

/// How long a node waits for the heads of its first peer. Without them, it expects every number.
const START_WITHIN: Duration = Duration::from_secs(5);

/// Whether a node knows from which numbers on it expects broadcasts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Start {
    /// The node has had no peer that knows trees, so it expects each series from its first arrival on.
    #[default]
    Unknown,
    /// The node waits for heads. It takes no position in the tree meanwhile, so the peer sends each later
    /// broadcast before its heads.
    Asking {
        /// The link to the first peer, or `None` while a dial is worth waiting for.
        link: Option<LinkId>,
        until: Time,
    },
    /// The heads have arrived, the first peer has none, or the wait has ended.
    Known,
}

impl Start {
    /// Whether the node waits for the heads of the peer on this link.
    pub(super) fn is_asking(self, link: LinkId) -> bool {
        matches!(self, Self::Asking { link: first, .. } if first == Some(link))
    }

    pub(super) fn is_overdue(self, now: Time) -> bool {
        matches!(self, Self::Asking { until, .. } if until <= now)
    }
}

impl Gossip {
    /// Asks the first peer for all its heads, or the next one if that has left.
    pub(super) fn ask_for_start(&mut self, cx: &mut Cx, now: Time) {
        let until = match self.start {
            Start::Unknown => now + START_WITHIN,
            // The peer that was asked can still answer.
            Start::Asking { link: Some(link), .. } if self.tree.link_state(link).is_some() => {
                return;
            }
            Start::Asking { until, .. } => until,
            Start::Known => return,
        };
        if self.tree.peer_links().next().is_none() {
            return;
        }
        let link = self.choose_first_peer(cx);
        self.start = Start::Asking { link, until };
        self.tree.stay_detached(until);
        let Some(link) = link else { return };
        // A peer answers an empty summary with all its heads.
        with_offering(&mut self.offerings, link, |offering| {
            offering.send_summary_once(cx, now, link, EMPTY_SUMMARY.into());
        });
        self.answer_first_peer(cx, now, link);
    }

    /// Prefers a peer that has heads, or that this node has dialled.
    fn choose_first_peer(&self, cx: &Cx) -> Option<LinkId> {
        let is_informed = |link: &LinkId| {
            self.peer_has_heads(*link) == Some(true)
                || cx.links.get(*link).is_some_and(|link| link.origin().is_outgoing())
        };
        if let Some(link) = self.tree.peer_links().find(is_informed) {
            return Some(link);
        }
        // A peer that has dialled this node can be as new, so a dial of this node is worth waiting for.
        let is_opening = |link: &Link| link.origin().is_outgoing() && link.peer().is_none();
        let is_dialling = cx.links.dialling() > 0 || cx.links.iter().any(is_opening);
        if is_dialling { None } else { self.tree.peer_links().next() }
    }

    /// Answers the summary of the first peer, if that has arrived.
    pub(super) fn answer_first_peer(&mut self, cx: &mut Cx, now: Time, link: LinkId) {
        debug_assert!(self.start.is_asking(link), "only the peer that was asked can end the start");
        match self.peer_has_heads(link) {
            // The peer has no heads to wait for.
            Some(false) => self.end_start(cx, now),
            Some(true) | None => self.compare(cx, now, link),
        }
    }

    /// Returns `None` unless a summary of the peer waits for its answer.
    fn peer_has_heads(&self, link: LinkId) -> Option<bool> {
        self.offerings.get(&link)?.peer_has_heads()
    }

    /// Turns to the other peers. One that has just started as well thus gets complete heads.
    pub(super) fn end_start(&mut self, cx: &mut Cx, now: Time) {
        debug_assert!(
            matches!(self.start, Start::Asking { .. }),
            "a start ends once, after it began"
        );
        self.start = Start::Known;
        // The node may take a position from now on.
        self.tree.stay_detached(now);
        for link in Vec::from_iter(self.tree.peer_links()) {
            self.compare(cx, now, link);
        }
        self.review_tree(cx, now);
    }
}
