//! Limits the rate of a share or a fetch.

use std::time::Duration;

use crate::context::ticks;

/// The bytes that may be transferred until the next tick. A piece that exceeds them leaves a debt.
pub(crate) struct Allowance {
    per_tick: i64,
    left: i64,
}

impl Allowance {
    /// At a lower rate, the debt of one piece would look like a silent holder.
    const MIN_RATE: u64 = 32 << 10;

    pub(crate) fn new(bytes_per_second: u64) -> Self {
        let per_tick =
            (bytes_per_second.max(Self::MIN_RATE) / ticks(Duration::from_secs(1))) as i64;
        Self { per_tick, left: per_tick }
    }

    pub(crate) const fn is_spent(&self) -> bool {
        self.left <= 0
    }

    pub(crate) const fn spend(&mut self, bytes: usize) {
        self.left -= bytes as i64;
    }

    pub(crate) fn on_tick(&mut self) {
        self.left = self.left.min(0) + self.per_tick;
    }
}
