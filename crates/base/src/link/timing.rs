//! The timeouts of a link.

use super::Link;
use crate::machine::CloseReason;
use rs2p_machine::Time;

impl Link {
    /// Acts on the deadlines that have passed.
    pub fn handle_timeout(&mut self, now: Time) {
        // What one deadline causes may set another for the same moment, where the configuration
        // leaves no time between the two.
        while self.poll_timeout().is_some_and(|deadline| deadline <= now) {
            self.on_deadline(now);
        }
    }

    /// The next deadline.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Time> {
        if self.closing {
            return None;
        }
        if self.peer.is_some() {
            let deadlines = [
                self.window_deadline(),
                self.full_deadline(),
                self.idle_deadline(),
                self.ping_deadline(),
            ];
            return deadlines.into_iter().flatten().min();
        }
        let config = self.local.config();
        let give_up = self.opened() + config.handshake_timeout;
        if self.has_sent_handshake {
            return Some(give_up);
        }
        // The link waits only so long to learn the peer's encoding, and then uses the default.
        Some(give_up.min(self.opened() + config.encoding_timeout))
    }

    /// Acts on the first deadline, which has passed: sends the handshake, pings, or closes.
    fn on_deadline(&mut self, now: Time) {
        let config = self.local.config();
        let is_past = |deadline: Option<Time>| deadline.is_some_and(|deadline| deadline <= now);
        if self.peer.is_none() {
            if is_past(Some(self.opened() + config.handshake_timeout)) {
                let seconds = config.handshake_timeout.as_secs();
                self.close(now, CloseReason::NoHandshake { seconds });
            } else {
                self.send_handshake(now, self.local.default_encoding());
            }
        } else if is_past(self.window_deadline()) {
            self.reopen_window(now);
        } else if is_past(self.full_deadline()) {
            let (queued, limit) = (self.queued, config.soft_send_limit);
            self.end(CloseReason::SlowReader { queued, limit });
        } else if is_past(self.idle_deadline()) || self.is_pinged {
            let seconds = now.since(self.last_heard).as_secs();
            self.end(CloseReason::Idle { seconds });
        } else {
            self.ping(now);
        }
    }

    fn window_deadline(&self) -> Option<Time> {
        self.cold.window.as_ref()?.poll_timeout()
    }

    fn full_deadline(&self) -> Option<Time> {
        self.full_since().map(|since| since + self.local.config().slow_reader_timeout)
    }

    fn idle_deadline(&self) -> Option<Time> {
        self.local.config().idle_timeout.map(|idle| self.last_heard + idle)
    }

    /// When to ask an rs2p peer for a sign of life, or to give it up after that.
    fn ping_deadline(&self) -> Option<Time> {
        if !self.is_rs2p() {
            return None;
        }
        let keepalive = self.local.config().keepalive_interval?;
        // Counted from the ping itself: a node that has slept past both deadlines still gives the
        // peer time to answer.
        let since = if self.is_pinged { self.cold.pinged } else { self.last_heard };
        Some(since + keepalive)
    }
}
