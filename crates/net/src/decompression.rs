//! Limits the decompressed size of a peer's frames.

use std::time::Duration;

use rs2p_machine::Time;

/// A link's budget. A few bytes can decompress to many megabytes, so that a peer could make a node
/// work without sending much.
#[derive(Debug)]
pub(super) struct DecompressionBudget {
    bytes: u64,
    /// The budget of a link on which nothing has arrived for a while.
    max: u64,
    filled: Time,
}

impl DecompressionBudget {
    /// What each received byte adds. Snappy cannot exceed it; texts and records stay far below it.
    pub(super) const RATIO: u64 = 64;
    /// What each second adds, for peers that sometimes send values of zeros.
    const PER_SECOND: u64 = 256 << 10;

    /// The budget of a new link is a quarter of `max`, which has to suffice for a single frame: a peer
    /// gains nothing by opening new links.
    pub(super) fn new(now: Time, max: u32) -> Self {
        Self { bytes: u64::from(max) / 4, max: max.into(), filled: now }
    }

    /// Adds what this many received bytes and the time since the last call are worth.
    pub(super) fn fill(&mut self, now: Time, received: usize) {
        let millis = now.since(self.filled).min(Duration::from_secs(3_600)).as_millis() as u64;
        self.filled = now;
        let earned = received as u64 * Self::RATIO + millis * Self::PER_SECOND / 1_000;
        self.bytes = self.max.min(self.bytes + earned);
    }

    /// What the next frame may decompress to.
    pub(super) fn left(&self) -> u32 {
        u32::try_from(self.bytes).unwrap_or(u32::MAX)
    }

    /// A frame has decompressed to this many bytes.
    pub(super) fn spend(&mut self, bytes: usize) {
        self.bytes = self.bytes.saturating_sub(bytes as u64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_that_sends_little_cannot_cause_much_work() {
        let mut budget = DecompressionBudget::new(Time::from_secs(1), 1 << 20);
        assert_eq!(budget.left(), 1 << 18);
        budget.spend(1 << 18);
        budget.fill(Time::from_secs(1), 10);
        assert_eq!(budget.left(), 640);
        budget.spend(640);
        budget.fill(Time::from_secs(2), 0);
        assert_eq!(budget.left(), 1 << 18);
        budget.fill(Time::from_secs(100), 0);
        assert_eq!(budget.left(), 1 << 20, "a large frame is allowed from time to time");
    }

    #[test]
    fn ordinary_compression_never_exhausts_the_budget() {
        let mut budget = DecompressionBudget::new(Time::from_secs(1), 1_000_000);
        for _ in 0..1_000 {
            budget.fill(Time::from_secs(1), 10_000);
            assert!(budget.left() >= 600_000);
            budget.spend(600_000);
        }
    }
}
