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
        let config = self.local.config();
        if self.closing {
            None
        } else if self.peer.is_some() {
            let window = self.cold.window.as_ref().and_then(|window| window.poll_timeout());
            let deadlines =
                [window, self.full_deadline(), self.idle_deadline(), self.ping_deadline()];
            deadlines.into_iter().flatten().min()
        } else {
            let handshake = self.opened() + config.handshake_timeout;
            let encoding_timeout = (!self.greeted).then(|| self.opened() + config.encoding_timeout);
            Some(
                encoding_timeout
                    .map_or(handshake, |encoding_timeout| encoding_timeout.min(handshake)),
            )
        }
    }

    /// Acts on the first deadline, which has passed: greets, pings, or closes.
    fn on_deadline(&mut self, now: Time) {
        let config = self.local.config();
        let is_past = |deadline: Option<Time>| deadline.is_some_and(|deadline| deadline <= now);
        if self.peer.is_none() {
            if is_past(Some(self.opened() + config.handshake_timeout)) {
                let seconds = config.handshake_timeout.as_secs();
                self.close(now, CloseReason::NoHandshake { seconds });
            } else {
                self.greet(now, self.local.default_encoding());
            }
        } else if is_past(self.cold.window.as_ref().and_then(|window| window.poll_timeout())) {
            self.on_read(now);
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
