//! How much a transfer asks for at a time: enough to fill its line, and too little to build a queue.
//!
//! If `n` pages were in flight and the last has taken the time `t`, the line carries `n` pages in `t` (Little's law).
//! The window is what it carries in the *target* time: the fastest round trip, and as much again up to a tick. So the
//! window doubles with each round trip while pages do not wait, and other messages wait little behind them.
//!
//! Rounds, pings and `Prepare` wait behind a page too. So on a thin line, a page has only what the line carries in a tick, and
//! two of them are in flight. If even a single record takes longer, one request is in flight.
//!
//! At most 7 MiB or 8,192 records are in flight. With a round trip of 200 ms, that is 35 MiB or
//! 40,000 records per second, reached after about five round trips. A copy delays other requests on
//! its connection by up to about one round trip. Below 8 Mbit/s, that is about half a second, or
//! the time of the largest record.
//!
//! The receiver repeats a request after twice the time that the last answer took, but within 1 to 4
//! s, so that repeated pages do not fill a slow line.

use std::time::Duration;

use crate::context::LARGE;
use crate::replica::message::Listed;
use crate::space::Wire as _;
use crate::timeouts::{LATE, PING_BLOCKED, TICK};

#[derive(Debug)]
pub(super) struct Window {
    /// The most unanswered requests.
    pub(super) requests: usize,
    /// The records in a list of changes, and in a request for records.
    pub(super) listed: usize,
    pub(super) fetched: usize,
    /// The bytes of keys and values in a page.
    pub(super) bytes: usize,
    fastest: Duration,
}

impl Default for Window {
    fn default() -> Self {
        Self {
            requests: 1,
            listed: PAGE_RECORDS,
            fetched: PAGE_RECORDS,
            bytes: FIRST_PAGE_BYTES,
            fastest: Duration::MAX,
        }
    }
}

impl Window {
    /// A list of so many records has arrived.
    pub(super) fn on_listed(&mut self, records: usize, took: Duration) {
        let target = self.target(took);
        // A short list shows no limit of the line.
        let listed = if took <= target {
            self.listed.max(scale(records, target, took))
        } else {
            scale(self.listed, target, took)
        };
        self.listed = listed.clamp(PAGE_RECORDS, MAX_LISTED);
    }

    /// The answer to the last of so many requests has arrived. The sender lets `limit` requests wait.
    pub(super) fn on_answered(&mut self, in_flight: usize, took: Duration, limit: u64) {
        let limit = limit.clamp(1, MAX_REQUESTS as u64) as usize;
        let mut requests = scale(in_flight, self.target(took), took);
        // With a single small page in flight, the line would be idle for much of the time.
        if self.bytes < PAGE_BYTES && self.wait(took) <= LONGEST_WAIT {
            requests = requests.max(2);
        }
        self.requests = requests.clamp(1, limit);
    }

    /// A page of so many records and bytes has arrived. The next requests ask for as many as fill a page.
    pub(super) fn on_page(&mut self, records: usize, bytes: usize, took: Duration) {
        self.resize_pages(bytes.min(PAGE_BYTES), took);
        // On a thin line, pings wait behind a page, and its sender would become suspect.
        let most = if took >= TICK * PING_BLOCKED {
            SMALL_PAGE
        } else if took < TICK || self.requests > 1 {
            PAGE_RECORDS
        } else {
            self.fetched.max(SMALL_PAGE)
        };
        self.fetched = (records * self.bytes).checked_div(bytes).unwrap_or(most).clamp(1, most);
    }

    fn resize_pages(&mut self, bytes: usize, took: Duration) {
        let wait = self.wait(took);
        // A small page that was late has waited for something else.
        if wait > LONGEST_WAIT && bytes >= LARGE {
            self.bytes = self.bytes.min(scale(bytes, TICK, wait));
        } else if wait < TICK {
            // The fastest answer took some of the line's time too. So pages at most double, unless a whole round trip
            // shows that the line carries more.
            let proven = bytes * TICK.as_millis() as usize / took.as_millis().max(1) as usize;
            self.bytes = self.bytes.max(scale(bytes, TICK, wait)).max(proven);
        }
        self.bytes = self.bytes.clamp(LARGE, PAGE_BYTES);
    }

    /// By how much an answer has exceeded the fastest one.
    fn wait(&self, took: Duration) -> Duration {
        took.saturating_sub(self.fastest)
    }

    fn target(&mut self, took: Duration) -> Duration {
        self.fastest = self.fastest.min(took);
        (self.fastest + self.fastest.min(TICK) + SLACK).min(LONGEST_TARGET)
    }
}

/// What fits into the target time, if `amount` has taken this long. It is at most twice as much.
fn scale(amount: usize, target: Duration, took: Duration) -> usize {
    let fitting = (amount as u128 * target.as_millis()).div_ceil(took.as_millis().max(1));
    fitting.min(2 * amount as u128) as usize
}

/// Bytes of keys and values in a page, unless a single record is larger. It is nearly the soft limit of a send queue.
pub(crate) const PAGE_BYTES: usize = 224 << 10;
/// Bytes of keys and values in the first page of a transfer, whose line is still unknown.
const FIRST_PAGE_BYTES: usize = 2 * LARGE;
/// A reply that waits longer behind pages is late.
const LONGEST_WAIT: Duration = TICK.saturating_mul(LATE);
/// Records in a page, and in the first list.
pub(crate) const PAGE_RECORDS: usize = 512;
const SMALL_PAGE: usize = PAGE_RECORDS / 4;
pub(crate) const MAX_LISTED: usize = Listed::MAX_IN_LIST;
/// With full pages, 7 MiB are in flight. That is more than the TCP of Linux permits by default.
pub(crate) const MAX_REQUESTS: usize = 32;
/// For the work of both nodes, which exceeds the round trip of a local network.
const SLACK: Duration = Duration::from_millis(5);
/// A longer wait would count as a clogged line.
const LONGEST_TARGET: Duration = TICK.saturating_mul(PING_BLOCKED - 1);

#[cfg(test)]
mod tests {
    use super::*;

    /// The window after ten round trips on a line that needs so many milliseconds for each page.
    fn requests(round_trip: u64, per_page: u64, limit: u64) -> usize {
        let mut window = Window { bytes: PAGE_BYTES, ..Window::default() };
        window.on_listed(1, Duration::from_millis(round_trip));
        for _ in 0..10 {
            let took = (round_trip + per_page).max(window.requests as u64 * per_page);
            window.on_answered(window.requests, Duration::from_millis(took), limit);
        }
        window.requests
    }

    #[test]
    fn the_window_is_what_the_line_carries_in_two_round_trips() {
        assert_eq!(requests(200, 20, 32), 21);
        assert_eq!(requests(200, 180, 32), 3);
        assert_eq!(requests(200, 1, 1_000), MAX_REQUESTS);
    }

    /// The bytes of a page, and the pages in flight, after twenty answers on a line of so many bytes per millisecond.
    fn pages(round_trip: u64, line: usize) -> (usize, usize) {
        let mut window = Window::default();
        window.on_listed(1, Duration::from_millis(round_trip));
        for _ in 0..20 {
            let (bytes, per_page) = (window.bytes, (window.bytes / line) as u64);
            let took = (round_trip + per_page).max(window.requests as u64 * per_page);
            window.on_answered(window.requests, Duration::from_millis(took), 32);
            window.on_page(bytes / 1_000, bytes, Duration::from_millis(took));
        }
        (window.bytes, window.requests)
    }

    #[test]
    fn a_thin_line_gets_small_pages_that_fill_it() {
        for (round_trip, line) in [(20, 100), (200, 100), (200, 400)] {
            let (bytes, requests) = pages(round_trip, line);
            let (per_page, in_flight) = ((bytes / line) as u64, (requests * bytes / line) as u64);
            assert!(
                (round_trip + per_page..=round_trip + 500).contains(&in_flight),
                "{bytes}, {requests}"
            );
        }
        assert_eq!(pages(200, 12_500).0, PAGE_BYTES);
    }

    #[test]
    fn a_thin_line_and_a_sender_without_room_get_one_request_at_a_time() {
        assert_eq!(requests(1, 450, 32), 1);
        assert_eq!(requests(1_300, 800, 32), 1);
        assert_eq!(requests(200, 1, 0), 1);
    }
}
