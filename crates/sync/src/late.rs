//! Broadcasts that have waited so long that only a comparison can tell whether their writes still count.
//!
//! A deletion that has followed such a write may be forgotten. And a write that was dated ahead looks right after the
//! wait, although its author has redated it meanwhile. Peers hold neither of them any more.

use std::time::Duration;

use rs2p_base::{Machine as _, Time};

use crate::context::Cx;
use crate::horizon::Horizon;

/// Notices when this node has been paused.
#[derive(Debug, Default)]
pub(crate) struct Lateness {
    /// When the node is to run again, at the latest.
    due: Option<Time>,
    /// What arrives before this time has waited for the end of a pause, or behind a late broadcast.
    backlog_until: Time,
}

impl Lateness {
    /// To be called at the end of each step of the node.
    pub(crate) fn on_step(&mut self, cx: &mut Cx<'_>) {
        let now = cx.now();
        if self.is_overdue(now) {
            self.backlog_until = now + BACKLOG;
        }
        self.due = cx.mesh().poll_timeout().map(|due| due.max(now));
    }

    /// Whether a broadcast that is dated to this second is left to a comparison. So are those that have waited behind
    /// it: what they replace would extend the horizon over its write.
    pub(crate) fn is_late(&mut self, cx: &Cx<'_>, horizon: &Horizon, written: u64) -> bool {
        let is_old = cx.network_time().since(Time::from_secs(written)) > LATE;
        if is_old && written <= horizon.time() {
            self.backlog_until = cx.now() + BACKLOG;
        }
        self.is_overdue(cx.now()) || cx.now() < self.backlog_until
    }

    fn is_overdue(&self, now: Time) -> bool {
        self.due.is_some_and(|due| now.since(due) > LATE)
    }
}

/// Clocks can differ by so much without a correction.
const LATE: Duration = Duration::from_secs(20);
/// How long a node takes to read what has waited.
const BACKLOG: Duration = Duration::from_secs(2);
