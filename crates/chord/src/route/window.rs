//! Congestion control for records that move in the background.

use std::time::Duration;

use rs2p_base::Time;

use super::calls::Completed;
use crate::error::Unavailable;

/// How much may be in progress. It follows the delay of the replies, as in RFC 6817: records that queue up on a slow
/// link would delay the requests of users, and make claims time out. On such a link, large ones move one at a time.
#[derive(Debug)]
pub(crate) struct Window {
    /// In units of [`UNIT`] bytes.
    size: usize,
    fastest: Duration,
}

impl Default for Window {
    fn default() -> Self {
        Self { size: USUAL_SIZE, fastest: MAX_BASE_DELAY }
    }
}

impl Window {
    /// Whether another call may join those in progress, which have so many bytes.
    pub(crate) fn has_room(&self, calls: usize, bytes: usize) -> bool {
        calls < self.size.max(USUAL_SIZE) && bytes < self.size * UNIT
    }

    pub(crate) fn open(&mut self) {
        self.size = MAX_SIZE;
    }

    /// A call for a record of so many bytes has ended.
    pub(crate) fn on_completed(&mut self, now: Time, call: &Completed, bytes: usize) {
        // The answers of this node itself say nothing about its links.
        if call.result.as_ref().is_ok_and(|reply| reply.route.is_at_client()) {
            return;
        }
        let took = now.since(call.began);
        self.fastest = self.fastest.min(took);
        // An offer can end with its check, which says little about the line.
        let units = if call.was_sent { (bytes / UNIT).max(1) } else { 1 };
        if took < self.fastest + TARGET_DELAY {
            self.size = (self.size + units).min(MAX_SIZE);
        } else if matches!(call.result, Ok(_) | Err(Unavailable::NoReply)) {
            self.size = self.size.saturating_sub(units).max(MIN_SIZE);
        } else if self.size > USUAL_SIZE {
            // The call has waited for its range, and not for the line.
            self.size -= 1;
        }
    }
}

const UNIT: usize = 4 << 10;
const MIN_SIZE: usize = 2;
/// Also the number of small records that may always be in progress.
const USUAL_SIZE: usize = 32;
const MAX_SIZE: usize = 256;
const MAX_BASE_DELAY: Duration = Duration::from_secs(1);
const TARGET_DELAY: Duration = Duration::from_millis(400);
