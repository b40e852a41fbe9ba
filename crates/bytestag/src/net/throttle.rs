//! Limits the rate at which fetches request parts.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

#[derive(Debug)]
pub(crate) struct Throttle {
    bytes_per_second: u64,
    /// When the parts that were requested are paid for.
    paid: Mutex<Option<Instant>>,
}

impl Throttle {
    pub(crate) fn new(bytes_per_second: u64) -> Self {
        Self { bytes_per_second: bytes_per_second.max(32 << 10), paid: Mutex::new(None) }
    }

    /// Waits for the turn of a part of this size.
    pub(crate) async fn admit(&self, bytes: u64) {
        let turn = {
            let (mut paid, now) =
                (self.paid.lock().unwrap_or_else(PoisonError::into_inner), Instant::now());
            let turn = paid.map_or(now, |paid| paid.max(now));
            *paid =
                Some(turn + Duration::from_secs_f64(bytes as f64 / self.bytes_per_second as f64));
            turn
        };
        sleep_until(turn).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn concurrent_parts_share_the_rate() {
        let (throttle, begun) = (Throttle::new(100_000), Instant::now());
        tokio::join!(throttle.admit(200_000), throttle.admit(100_000), throttle.admit(1));
        assert_eq!(begun.elapsed().as_secs(), 3);
    }
}
