//! How many bytes are requested from a holder at a time.
//!
//! The transport controls congestion, but it fills every buffer on the way, and other messages of the link would
//! wait behind the file. So a receiver keeps only as many bytes requested as the path holds, plus a short queue.

use std::time::Duration;

use rs2p_base::Time;

use crate::message::MAX_PIECE;

pub(super) struct Window {
    size: usize,
    requested: usize,
    /// The shortest round trip in milliseconds, in the previous and in the current period.
    shortest: [Option<u64>; 2],
    period: u64,
}

impl Window {
    const MIN_PIECE: usize = 4 << 10;
    const MIN: usize = 2 * Self::MIN_PIECE;
    const MAX: usize = 8 << 20;
    /// The delay that the queue may add, unless a quarter of the round trip is more.
    const QUEUE_MILLIS: u64 = 20;
    const PERIOD_SECONDS: u64 = 5;

    pub(super) const fn new() -> Self {
        Self { size: 4 * Self::MIN, requested: 0, shortest: [None; 2], period: 0 }
    }

    /// The length of the next request, if there is room for one. Small pieces keep a slow link responsive.
    pub(super) fn room(&self) -> Option<usize> {
        let piece = 1 << (self.size / 5).clamp(Self::MIN_PIECE, MAX_PIECE).ilog2();
        (self.requested + piece <= self.size).then_some(piece)
    }

    pub(super) const fn on_request(&mut self, length: usize) {
        self.requested += length;
    }

    /// Over one round trip, the window changes by the ratio of the allowed to the measured time, and at most by a
    /// factor of two.
    pub(super) fn on_answer(&mut self, network_time: Time, length: usize, round_trip: Duration) {
        let is_used = self.requested >= self.size / 2;
        self.requested -= length;
        self.begin_period(network_time.as_secs() / Self::PERIOD_SECONDS);
        let taken = (round_trip.as_millis() as u64).max(1);
        self.shortest[1] = Some(self.shortest[1].map_or(taken, |it| it.min(taken)));
        let (_, allowed) = self.times();
        let step = (length as u64 * allowed.abs_diff(taken) / taken) as usize;
        if taken > allowed {
            self.size = self.size.saturating_sub(step.min(length / 2)).max(Self::MIN);
        } else if is_used {
            self.size = (self.size + step.min(length)).min(Self::MAX);
        }
    }

    /// Lets the queue drain, so that the shortest round trip of each period does not include it. Periods follow
    /// the network's time, so all transfers that share a queue drain it together.
    fn begin_period(&mut self, period: u64) {
        if std::mem::replace(&mut self.period, period) == period || self.shortest[1].is_none() {
            return;
        }
        let (shortest, allowed) = self.times();
        self.size = ((self.size as u64 * shortest / allowed * 3 / 4) as usize).max(Self::MIN);
        self.shortest = [self.shortest[1], None];
    }

    /// The round trip without a queue, and with the allowed one.
    fn times(&self) -> (u64, u64) {
        let shortest = self.shortest.into_iter().flatten().min().unwrap_or(0);
        (shortest, shortest + Self::QUEUE_MILLIS.max(shortest / 4))
    }
}
