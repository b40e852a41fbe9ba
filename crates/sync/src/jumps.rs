//! Keeps values from expiring after a jump of this node's clock, until its peers have had the time to correct it.

use std::time::Duration;

use rs2p_base::Time;

use crate::context::Cx;

#[derive(Debug, Default)]
pub(crate) struct Jumps {
    /// When the next look at the values is due.
    due: Option<Time>,
    holds_until: Time,
    is_new: bool,
}

impl Jumps {
    /// The time until the next look, if the next value has `left` so much. `None` if it has expired.
    pub(crate) fn wait(&mut self, cx: &mut Cx<'_>, left: Duration) -> Option<Duration> {
        // Fewer cannot outvote this node.
        let (now, has_peers) = (cx.now(), cx.mesh().peer_count() >= 2);
        if self.due.take().is_some_and(|due| has_peers && now.since(due) > TOLERATED) {
            (self.holds_until, self.is_new) = (now + HOLD, true);
        }
        let wait = left.max(self.holds_until.since(now));
        let wait = if has_peers { wait.min(LOOK_EVERY) } else { wait };
        self.due = (!wait.is_zero()).then(|| now + wait);
        self.due.map(|_| wait)
    }

    /// No value is going to expire.
    pub(crate) fn rest(&mut self) {
        self.due = None;
    }

    /// Whether the clock has jumped since the last call. The peers tell their time with any message.
    pub(crate) fn take_new(&mut self) -> bool {
        std::mem::take(&mut self.is_new)
    }
}

/// The mesh corrects no smaller difference.
const TOLERATED: Duration = Duration::from_secs(15);
const LOOK_EVERY: Duration = Duration::from_secs(5);
const HOLD: Duration = Duration::from_secs(5);
