//! Whether large messages are moving on a link.
//!
//! On a slow link, pings and replies wait behind a large message. Its sender cannot see it move,
//! because the operating system has accepted the bytes long ago. So the receiver reports progress.
//! Its report is urgent, and is the heartbeat of a link that is busy in both directions.

use std::mem;
use std::time::Duration;

use rs2p_base::Time;

#[derive(Debug, Default)]
pub(super) struct Flow {
    /// When the large message that is still arriving was announced.
    arriving: Option<Time>,
    /// Whether one was announced since the last tick.
    is_announced: bool,
    /// When either side last saw progress.
    moved: Option<Time>,
}

impl Flow {
    pub(super) fn is_moving(&self, now: Time) -> bool {
        self.moved.is_some_and(|at| now.since(at) < MOVING_FOR)
    }

    /// Whether a large message is arriving on a link that last received bytes at `heard`.
    pub(super) fn is_arriving(&self, now: Time, heard: Time) -> bool {
        self.arriving.is_some() && now.since(heard) < LONGEST_GAP
    }

    pub(super) fn needs_ticks(&self) -> bool {
        self.is_announced || self.arriving.is_some()
    }

    pub(super) fn on_announced(&mut self, now: Time) {
        self.arriving = Some(now);
        self.is_announced = true;
    }

    pub(super) fn on_message(&mut self) {
        self.arriving = None;
    }

    pub(super) fn on_progress(&mut self, now: Time) {
        self.moved = Some(now);
    }

    /// Returns whether there is progress to report.
    pub(super) fn on_tick(&mut self, now: Time, heard: Time) -> bool {
        self.arriving.take_if(|since| now.since(*since) >= LONGEST_MESSAGE);
        let has_moved = mem::take(&mut self.is_announced) || self.is_arriving(now, heard);
        if has_moved {
            self.on_progress(now);
        }
        has_moved
    }
}

const MOVING_FOR: Duration = Duration::from_secs(1);
/// A link reports a part of a message at most once per second, and an encrypted one only 64 KiB at once.
const LONGEST_GAP: Duration = Duration::from_secs(6);
const LONGEST_MESSAGE: Duration = Duration::from_secs(120);
