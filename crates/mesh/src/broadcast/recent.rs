//! The latest broadcasts, which peers can fetch.

use std::collections::VecDeque;
use std::ops::Range;

use rs2p_base::Time;
use rs2p_wire::Message;

use super::seen::SeenCache;

/// Broadcasts in the order of their arrival. Each keeps its *place* in that order.
#[derive(Debug, Default)]
pub(super) struct Recent {
    kept: VecDeque<Kept>,
    /// The place of the oldest.
    first: u64,
    weight: usize,
}

#[derive(Debug)]
pub(super) struct Kept {
    pub(super) message: Message,
    /// Whether it has a number, which the broadcasts of legacy peers lack.
    pub(super) is_numbered: bool,
    arrived: Time,
}

impl Kept {
    /// The least [weight](Self::weight).
    pub(super) const OVERHEAD: usize = 256;

    /// About the bytes that it takes in memory.
    pub(super) fn weight(&self) -> usize {
        self.message.body().len() + Self::OVERHEAD
    }
}

impl Recent {
    /// The most that is kept, beside the latest broadcast.
    pub(super) const MAX_WEIGHT: usize = 32 << 20;

    pub(super) fn places(&self) -> Range<u64> {
        self.first..self.first + self.kept.len() as u64
    }

    pub(super) fn get(&self, place: u64) -> Option<&Kept> {
        self.kept.get(usize::try_from(place.checked_sub(self.first)?).ok()?)
    }

    /// Keeps a broadcast, and returns its weight.
    pub(super) fn push(&mut self, now: Time, message: Message, is_numbered: bool) -> usize {
        while self.weight > Self::MAX_WEIGHT {
            self.drop_oldest();
        }
        let kept = Kept { message, is_numbered, arrived: now };
        let weight = kept.weight();
        self.weight += weight;
        self.kept.push_back(kept);
        weight
    }

    /// The broadcasts of an author that peers have had no time to fetch: those of the last 5 s, up to 1 MiB and one more.
    #[cfg(feature = "net")]
    pub(super) fn latest_of(&self, now: Time, author: &[u8]) -> Vec<&Kept> {
        let latest =
            self.kept.iter().rev().take_while(|kept| now.since(kept.arrived).as_secs() < 5);
        let mut own = Vec::new();
        let mut weight = 0;
        for kept in latest.filter(|kept| kept.message.sender() == author) {
            own.push(kept);
            weight += kept.weight();
            if weight > 1 << 20 {
                break;
            }
        }
        own.reverse();
        own
    }

    /// Drops what is older than the window of the seen cache.
    pub(super) fn expire(&mut self, now: Time) {
        while self.kept.front().is_some_and(|kept| kept.arrived + SeenCache::WINDOW <= now) {
            self.drop_oldest();
        }
        self.kept.shrink_to(2 * self.kept.len());
    }

    /// When all that is kept has expired.
    pub(super) fn poll_timeout(&self) -> Option<Time> {
        self.kept.back().map(|kept| kept.arrived + SeenCache::WINDOW)
    }

    fn drop_oldest(&mut self) {
        if let Some(oldest) = self.kept.pop_front() {
            self.weight -= oldest.weight();
            self.first += 1;
        }
        debug_assert_eq!(
            self.kept.is_empty(),
            self.weight == 0,
            "the weight is that of what is kept"
        );
    }
}
