//! Keeps values from expiring after a jump of this node's clock, until its peers have had the time to correct it.

use std::time::Duration;

use rs2p_base::Time;

use crate::context::Cx;

#[derive(Debug, Default)]
pub(crate) struct Jumps {
    /// When the next look at the values is due, in network time: a correction can be a wrong jump, too.
    due: Option<Time>,
    holds_until: Time,
    needs_times: bool,
}

impl Jumps {
    /// The time until the next look, if the next value has `left` so much. `None` if it has expired.
    pub(crate) fn wait(&mut self, cx: &mut Cx<'_>, left: Duration) -> Option<Duration> {
        // Fewer cannot outvote this node.
        let (now, has_peers) = (cx.now(), cx.mesh().peer_count() >= 2);
        let time = cx.network_time();
        if self.due.take().is_some_and(|due| has_peers && time.since(due) > TOLERATED) {
            self.holds_until = now + HOLD;
        }
        self.needs_times = now < self.holds_until;
        // The timers of a driver stand still during a suspend, and miss a step of the clock.
        let usual = left.min(LOOK_EVERY);
        // The mesh judges the clock at most once per second, and only when a message arrives.
        let wait = if self.needs_times { ASK_EVERY } else { usual };
        self.due = (!wait.is_zero()).then(|| time + wait);
        self.due.map(|_| wait)
    }

    /// No value is going to expire.
    pub(crate) fn rest(&mut self) {
        self.due = None;
    }

    /// Whether the peers should tell their time, which they do with any message.
    pub(crate) fn take_needs_times(&mut self) -> bool {
        std::mem::take(&mut self.needs_times)
    }
}

/// The mesh corrects no smaller difference.
const TOLERATED: Duration = Duration::from_secs(15);
const LOOK_EVERY: Duration = Duration::from_secs(5);
const ASK_EVERY: Duration = Duration::from_millis(1_500);
const HOLD: Duration = Duration::from_secs(5);
