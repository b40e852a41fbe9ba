//! How many bytes the reads of a listing, or the writes of an import, have in flight.
//!
//! A long line needs megabytes to stay busy. On a thin one, these would delay the reads and writes of other users, which
//! are not urgent, until they time out. So the limit is what the ring has lately moved within [`TARGET`].

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// Shared by the clones of a socket, because each page or batch is a call of its own.
#[derive(Debug, Default)]
pub(crate) struct Paces {
    pub(super) reads: Pace,
    pub(super) writes: Pace,
}

#[derive(Debug, Default)]
pub(super) struct Pace(Mutex<Option<Measured>>);

#[derive(Clone, Copy, Debug)]
struct Measured {
    limit: usize,
    at: Instant,
}

impl Pace {
    /// The bytes that may be in flight. A single operation may have more.
    pub(super) fn limit(&self) -> usize {
        match *self.measured() {
            Some(Measured { limit, at }) if at.elapsed() < VALID_FOR => limit,
            _ => FEWEST_BYTES,
        }
    }

    /// Runs an operation with which so many bytes are in flight, and learns from its duration.
    pub(super) async fn measure<T>(&self, in_flight: usize, work: impl Future<Output = T>) -> T {
        let began = Instant::now();
        let result = work.await;
        self.note(in_flight, began.elapsed());
        result
    }

    fn note(&self, in_flight: usize, took: Duration) {
        // This node may be the owner, which says nothing about the lines to the others.
        if took < NEAR {
            return;
        }
        let in_time = (in_flight as u128 * TARGET.as_millis() / took.as_millis()) as usize;
        let limit =
            if took <= TARGET { self.limit().max(in_time) } else { self.limit().min(in_time) };
        let limit = limit.clamp(FEWEST_BYTES, MOST_BYTES);
        *self.measured() = Some(Measured { limit, at: Instant::now() });
    }

    fn measured(&self) -> MutexGuard<'_, Option<Measured>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What an operation counts besides its key and its value.
pub(super) const OVERHEAD: usize = 128;
/// Operations in flight, however small they are.
pub(super) const MOST_OPERATIONS: usize = 1_024;

const FEWEST_BYTES: usize = 256 << 10;
const MOST_BYTES: usize = 8 << 20;
/// Less than the second after which a client inquires about its request.
const TARGET: Duration = Duration::from_millis(900);
const NEAR: Duration = Duration::from_millis(20);
const VALID_FOR: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use super::*;

    /// The limit after some rounds on a line with two round trips of 200 ms.
    fn settled(pace: &Pace, bytes_per_milli: usize) -> usize {
        for _ in 0..10 {
            let bytes = pace.limit();
            pace.note(bytes, Duration::from_millis((400 + bytes / bytes_per_milli) as u64));
        }
        pace.limit()
    }

    #[test]
    fn the_limit_fills_a_wide_line_and_queues_half_a_second_on_a_thin_one() {
        let pace = Pace::default();
        assert!(settled(&pace, 12_500) > 5_000_000);
        assert!((500_000..700_000).contains(&settled(&pace, 1_250)));
        assert_eq!(settled(&pace, 100), FEWEST_BYTES);
    }

    #[test]
    fn answers_of_this_node_do_not_raise_the_limit() {
        let pace = Pace::default();
        pace.note(FEWEST_BYTES, Duration::from_millis(1));
        assert_eq!(pace.limit(), FEWEST_BYTES);
    }
}
