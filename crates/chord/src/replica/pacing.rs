//! Limits the rate at which this node fetches records, so that copies leave its line and its disk to the rounds.
//!
//! A reply to a round waits until all earlier changes are saved. Behind a copy that outruns the disk, it
//! would wait so long that a sound member withdraws. Even then, a copy gets a page with each tick.

use super::message::{Outbox, ReplicaMessage};

#[derive(Debug, Default)]
pub(super) struct Pacing {
    /// The requests for records that have not been sent.
    pub(super) requests: Outbox,
    since_tick: usize,
    /// The bytes of the current batch.
    batch: usize,
    /// The last changes of the store in the two batches before it.
    ends: [u64; 2],
}

impl Pacing {
    /// The store has taken a page, up to its change `head`. Returns whether a batch is complete, and has to be saved.
    pub(super) fn on_page(&mut self, bytes: usize, head: u64) -> bool {
        self.since_tick += bytes;
        self.batch += bytes;
        if self.batch < BATCH {
            return false;
        }
        self.batch = 0;
        self.ends = [self.ends[1], head];
        true
    }

    /// Whether requests may leave. One batch arrives while the disk saves the one before it.
    pub(super) fn is_open(&self, is_saved: impl Fn(u64) -> bool) -> bool {
        self.since_tick < PER_TICK && is_saved(self.ends[0])
    }

    /// Returns the requests that leave even if the disk is behind: those that follow no other, and one more for each
    /// sender. The rest take so long then that their windows shrink.
    pub(super) fn on_tick(&mut self) -> Outbox {
        self.since_tick = 0;
        let mut due = Outbox::new();
        for (to, request) in std::mem::take(&mut self.requests) {
            let follows = matches!(request, ReplicaMessage::FetchRecords { ahead: Some(1..), .. });
            if follows && due.iter().any(|(sender, _)| *sender == to) {
                self.requests.push_back((to, request));
            } else {
                due.push_back((to, request));
            }
        }
        due
    }
}

const BATCH: usize = 1 << 20;
/// 64 MiB per second.
const PER_TICK: usize = 16 << 20;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fast_disk_gets_sixteen_batches_in_a_tick() {
        let mut pacing = Pacing::default();
        for head in 1..=16 {
            assert!(pacing.is_open(|_| true));
            assert!(pacing.on_page(1 << 20, head));
        }
        assert!(!pacing.is_open(|_| true));
        pacing.on_tick();
        assert!(pacing.is_open(|_| true));
    }
}
