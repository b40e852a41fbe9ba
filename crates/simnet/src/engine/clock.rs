//! The clocks of simulated nodes, with skew and drift.

use std::time::Duration;

use rs2p_machine::Time;

/// The clock of a node's host, and the time that its machine is told.
///
/// As with the tokio driver, time never goes back for a running machine: it follows its host's clock
/// at once when that is set ahead, and after a step back only when it starts again.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Clock {
    /// How far the clock is set wrong, in milliseconds.
    set: i64,
    /// How far the machine's time is wrong, beside the drift.
    skew: i64,
    drift: Drift,
}

/// A clock that runs too fast or too slowly.
#[derive(Clone, Copy, Debug, Default)]
struct Drift {
    /// By how many parts per million.
    ppm: i32,
    /// When that began, in microseconds since the start.
    since: u64,
}

impl Clock {
    /// When simulations begin, in milliseconds since the Unix epoch: some day in 2027.
    const EPOCH: u64 = 1_800_000_000_000;

    /// The time by a clock that is right, so many microseconds after the start.
    pub(crate) fn right(now: u64) -> Time {
        Time::from_millis(Self::EPOCH + now / 1_000)
    }

    /// What the machine is told.
    pub(crate) fn read(&self, now: u64) -> Time {
        let now =
            if self.drift.ppm == 0 { now } else { now.saturating_add_signed(self.ahead(now)) };
        Time::from_millis((Self::EPOCH + now / 1_000).saturating_add_signed(self.skew))
    }

    /// When the machine is told this time or a later one for the first time, in microseconds since
    /// the start.
    pub(crate) fn when(&self, time: Time) -> u64 {
        let real = time.as_millis().saturating_add_signed(self.skew.saturating_neg());
        let at = real.saturating_sub(Self::EPOCH).saturating_mul(1_000);
        let Drift { ppm, since } = self.drift;
        if ppm == 0 || at <= since {
            return at;
        }
        let speed = i128::from(MILLION + i64::from(ppm)).unsigned_abs();
        let passed = (u128::from(at - since) * MILLION as u128).div_ceil(speed.max(1));
        since.saturating_add(u64::try_from(passed).unwrap_or(u64::MAX))
    }

    /// Sets the clock ahead by so many milliseconds, or back.
    pub(crate) fn set(&mut self, millis: i64, is_running: bool) {
        self.set = millis;
        self.skew = if is_running { self.skew.max(millis) } else { millis };
    }

    /// From now on, the clock is too fast by so many parts per million, or too slow. What it is
    /// wrong by until then is corrected, as by [`set`](Self::set).
    pub(crate) fn drift(&mut self, now: u64, ppm: i32, is_running: bool) {
        // Rounded up: time must not go back.
        self.skew += -(-self.ahead(now)).div_euclid(1_000);
        self.drift = Drift { ppm, since: now };
        self.set(self.set, is_running);
    }

    /// By how much the machine's time is ahead of its host's clock.
    pub(crate) fn lead(&self) -> Duration {
        Duration::from_millis(self.skew.abs_diff(self.set))
    }

    /// The machine starts.
    pub(crate) fn start(&mut self) {
        self.skew = self.set;
    }

    /// By how many microseconds the drift has put the clock ahead.
    fn ahead(&self, now: u64) -> i64 {
        let Drift { ppm, since } = self.drift;
        let passed = i128::from(now.saturating_sub(since));
        let ahead = (passed * i128::from(ppm)).div_euclid(i128::from(MILLION));
        i64::try_from(ahead).unwrap_or(i64::MAX)
    }
}

const MILLION: i64 = 1_000_000;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_timer_set_for_a_time_fires_exactly_when_the_clock_shows_it(
            skew in -100_000i64..100_000, ppm in -500_000i32..500_000,
            since in 0u64..10_000_000, wait in 0u64..10_000_000_000,
        ) {
            let mut clock = Clock::default();
            clock.set(skew, false);
            clock.drift(since, ppm, false);
            let time = clock.read(since + wait);
            let at = clock.when(time);
            prop_assert!(at <= since + wait);
            prop_assert!(clock.read(at) >= time);
            prop_assert!(at <= since || clock.read(at - 1) < time);
        }

        #[test]
        fn time_never_goes_back_for_a_running_machine(
            steps in prop::collection::vec(
                (0u64..5_000, prop::option::of(-500_000i32..500_000), -50i64..50), 1..40,
            ),
        ) {
            let (mut clock, mut now, mut last) = (Clock::default(), 0, Time::default());
            for (wait, ppm, skew) in steps {
                now += wait;
                match ppm {
                    Some(ppm) => clock.drift(now, ppm, true),
                    None => clock.set(skew, true),
                }
                prop_assert!(clock.read(now) >= last);
                last = clock.read(now);
            }
        }
    }

    #[test]
    fn a_clock_that_drifts_is_wrong_by_so_much_and_right_after_the_next_start() {
        let hour = 3_600_000_000;
        for (ppm, wrong) in [(100, 360), (-100, -360)] {
            let mut clock = Clock::default();
            clock.drift(0, ppm, true);
            let wrong_by = |clock: &Clock, now| {
                clock.read(now).as_millis() as i64 - Clock::right(now).as_millis() as i64
            };
            assert_eq!(wrong_by(&clock, hour), wrong);
            clock.drift(hour, 0, true);
            assert_eq!(wrong_by(&clock, 2 * hour), wrong.max(0));
            clock.start();
            assert_eq!(wrong_by(&clock, 2 * hour), 0);
        }
    }
}
