//! Congestion control for records that move in the background.

use std::time::Duration;

/// How much may be in progress. It follows the delay of the replies, as in RFC 6817: offers that queue
/// up on a slow link would make claims time out, and be repeated until no reply is in time.
#[derive(Debug, Default)]
pub(crate) struct Window {
    /// Offers beyond the minimum.
    extra: usize,
    fastest: Option<Duration>,
}

impl Window {
    pub(crate) fn has_room(&self, offers: usize, bytes: usize) -> bool {
        let limit = MIN_OFFERS + self.extra;
        offers < limit && bytes < limit * BYTES_PER_OFFER
    }

    pub(crate) fn open(&mut self) {
        self.extra = MAX_OFFERS - MIN_OFFERS;
    }

    pub(crate) fn on_completed(&mut self, took: Duration) {
        let fastest = *self.fastest.insert(took.min(self.fastest.unwrap_or(MAX_BASE_DELAY)));
        self.extra = if took < fastest + TARGET_DELAY {
            (self.extra + 1).min(MAX_OFFERS - MIN_OFFERS)
        } else {
            self.extra.saturating_sub(1)
        };
    }
}

const MIN_OFFERS: usize = 32;
const MAX_OFFERS: usize = 256;
const BYTES_PER_OFFER: usize = 4 << 10;
const MAX_BASE_DELAY: Duration = Duration::from_secs(1);
const TARGET_DELAY: Duration = Duration::from_millis(400);
