//! The clock of the driver.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rs2p_machine::Time;
use tokio::runtime::Handle;
use tokio::time::Instant;

use super::system::{System, is_time_virtual};

/// Time of day that never goes backwards.
///
/// It runs with the monotonic clock, so setting the system's clock back stops no deadline. When the
/// system's clock is ahead, this one jumps. A jump cannot be taken back, so a step of the system's
/// clock has to last for two seconds first. The time of a suspend counts at once, because leases
/// have expired meanwhile, whatever the system's clock shows. Where the system does not report
/// suspends, every step counts as one. A virtual machine may report a pause only as a step.
///
/// [`read`](Self::read) also returns the sum of the steps, so that a holder can count its lease without them.
///
/// The monotonic clock is tokio's. Once a test has paused that, the system's clock no longer matters.
#[derive(Debug)]
pub(crate) struct Clock {
    started: Instant,
    runtime: Option<Handle>,
    is_virtual: AtomicBool,
    /// Time of day at `started`, in milliseconds; grows with each jump.
    offset: AtomicU64,
    /// `offset` without the steps of the date: only suspends raise it.
    unstepped: AtomicU64,
    /// When to look at the system's clock again, in milliseconds since `started`.
    look: AtomicU64,
    steps: Mutex<Steps>,
    system: System,
}

impl Clock {
    pub(crate) fn new() -> Self {
        // In this order, an interruption in between does not count as a suspend.
        let (started, system) = (System::current().now(), System::current());
        let steps = Steps { booted: uptime_millis(), pending: None, followed: 0 };
        let offset = system.time_of_day().as_millis();
        Self {
            started,
            runtime: Handle::try_current().ok(),
            is_virtual: AtomicBool::new(false),
            offset: AtomicU64::new(offset),
            unstepped: AtomicU64::new(offset),
            look: AtomicU64::new(0),
            steps: Mutex::new(steps),
            system,
        }
    }

    pub(crate) fn now(&self) -> Time {
        self.read().0
    }

    /// The time, and how much of it comes from steps of the system's clock.
    pub(crate) fn read(&self) -> (Time, Duration) {
        let elapsed = self.advance();
        let offset = self.offset.load(Ordering::Acquire);
        let steps = offset.saturating_sub(self.unstepped.load(Ordering::Relaxed));
        (Time::from_millis(offset + elapsed), Duration::from_millis(steps))
    }

    /// Makes the jumps that are due, and returns the time since `started`.
    fn advance(&self) -> u64 {
        if self.system.is_simulated() {
            let elapsed = (self.system.now() - self.started).as_millis() as u64;
            let offset = self.system.time_of_day().as_millis().saturating_sub(elapsed);
            self.offset.fetch_max(offset, Ordering::Relaxed);
            return elapsed;
        }
        let (elapsed, look) = (self.elapsed(), self.look.load(Ordering::Relaxed));
        // A reading from before the last look is that of another runtime.
        if elapsed >= look || elapsed + LOOK_EVERY < look { self.compare() } else { elapsed }
    }

    /// By how much this clock is ahead of the system's, after that was set back.
    pub(crate) fn lead(&self) -> Duration {
        // In this order, an interruption in between does not count as a step back.
        let now = self.now();
        now.since(self.system.time_of_day())
    }

    /// By the clock of the caller's runtime.
    fn elapsed(&self) -> u64 {
        self.started.elapsed().as_millis() as u64
    }

    /// Follows the system's clock, and returns the time since `started` by the node's own runtime.
    #[cold]
    fn compare(&self) -> u64 {
        let is_exiting =
            Handle::try_current().is_err_and(|error| error.is_thread_local_destroyed());
        let _entered = if is_exiting { None } else { self.runtime.as_ref().map(Handle::enter) };
        if self.is_virtual.load(Ordering::Relaxed) || is_time_virtual() {
            self.is_virtual.store(true, Ordering::Relaxed);
            self.look.store(0, Ordering::Relaxed);
            return self.elapsed();
        }
        let mut steps = self.steps.lock().unwrap_or_else(PoisonError::into_inner);
        self.look.store(self.elapsed() + LOOK_EVERY, Ordering::Relaxed);
        // In this order, a thread that is interrupted in between sees neither a step nor a suspend.
        let wall = wall_millis();
        let uptime = uptime_millis();
        let elapsed = self.elapsed();
        let ahead = wall.saturating_sub(self.offset.load(Ordering::Relaxed) + elapsed);
        let before = steps.followed;
        let jump = steps.jump(elapsed, ahead, uptime);
        // In this order, no reader takes a suspend for a step.
        self.unstepped.fetch_add(jump - (steps.followed - before), Ordering::Relaxed);
        self.offset.fetch_add(jump, Ordering::Release);
        elapsed
    }
}

/// Decides which steps of the system's clock to follow. All times are in milliseconds.
#[derive(Debug)]
struct Steps {
    /// The system's uptime less the monotonic clock at the last jump. It grows with each suspend.
    booted: Option<u64>,
    /// When the system's clock was first found ahead, and by how much.
    pending: Option<(u64, u64)>,
    /// The part of all jumps that is known to be no suspend.
    followed: u64,
}

impl Steps {
    /// Returns how far to jump at `elapsed`, if the system's clock is `ahead` by so much.
    fn jump(&mut self, elapsed: u64, ahead: u64, uptime: Option<u64>) -> u64 {
        let booted = uptime.map(|uptime| uptime.saturating_sub(elapsed));
        let jump = match self.booted.zip(booted) {
            Some((before, booted)) => self.follow(elapsed, ahead, booted.saturating_sub(before)),
            None if ahead > STEP => ahead,
            None => 0,
        };
        if jump > 0 || self.booted.is_none() {
            // A reading can be too low, but never too high.
            self.booted = booted.and(booted.max(self.booted));
        }
        jump
    }

    /// The same for a system that has `slept` so long since the last jump.
    fn follow(&mut self, elapsed: u64, ahead: u64, slept: u64) -> u64 {
        let slept = if slept > STEP { slept } else { 0 };
        let (step, pending) = (ahead.saturating_sub(slept), self.pending.take());
        if step <= STEP {
            return if slept > 0 { slept + step } else { 0 };
        }
        let pending = pending.filter(|(_, first)| first.abs_diff(step) <= STEP);
        let (since, first) = pending.unwrap_or((elapsed, step));
        if elapsed.saturating_sub(since) >= LASTING {
            self.followed += step;
            return ahead;
        }
        self.pending = Some((since, first));
        slept
    }
}

#[expect(clippy::disallowed_methods, reason = "drivers make the time")]
fn wall_millis() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64)
}

/// The time since the system started, including suspends: see proc_uptime(5).
#[cfg(target_os = "linux")]
fn uptime_millis() -> Option<u64> {
    let uptime = std::fs::read_to_string("/proc/uptime").ok()?;
    let seconds: f64 = uptime.split(' ').next()?.parse().ok()?;
    Some((seconds * 1_000.0) as u64)
}

/// By clock_gettime(3), this clock goes on during sleep. That of `Instant` stops.
#[cfg(target_os = "macos")]
fn uptime_millis() -> Option<u64> {
    Some(Duration::from(nix::time::ClockId::CLOCK_MONOTONIC.now().ok()?).as_millis() as u64)
}

/// On Windows, `Instant` is the performance counter, which includes sleep and hibernation.
#[cfg(not(any(target_os = "linux", target_os = "macos")))]
#[expect(clippy::disallowed_methods, reason = "drivers make the time")]
fn uptime_millis() -> Option<u64> {
    static FIRST: std::sync::OnceLock<std::time::Instant> = std::sync::OnceLock::new();
    cfg!(windows).then(|| FIRST.get_or_init(std::time::Instant::now).elapsed().as_millis() as u64)
}

/// Smaller differences between the clocks are ignored, in milliseconds.
const STEP: u64 = 1_000;

/// How long a step has to last, in milliseconds.
const LASTING: u64 = 2_000;

/// In milliseconds. Reading the uptime takes far longer than reading the monotonic clock.
const LOOK_EVERY: u64 = 100;

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3_600_000;

    /// The jumps for these looks: the monotonic time, the lead of the system's clock, and the time
    /// that the system has slept so far.
    fn jumps<const N: usize>(looks: [(u64, u64, u64); N]) -> [u64; N] {
        let mut steps = Steps { booted: Some(500), pending: None, followed: 0 };
        looks.map(|(at, ahead, slept)| steps.jump(at, ahead, Some(500 + at + slept)))
    }

    #[test]
    fn a_short_step_is_ignored_however_often_it_occurs() {
        let looks = [(0, HOUR, 0), (300, HOUR, 0), (400, 0, 0), (5_000, HOUR, 0), (5_100, 0, 0)];
        assert_eq!(jumps(looks), [0; 5]);
    }

    #[test]
    fn a_lasting_step_is_followed_after_two_seconds() {
        assert_eq!(jumps([(0, HOUR, 0), (1_999, HOUR, 0), (2_000, HOUR, 0)]), [0, 0, HOUR]);
        assert_eq!(jumps([(0, HOUR, 0), (2_000, 9 * HOUR, 0)]), [0, 0], "another step");
    }

    #[test]
    fn a_suspend_counts_at_once_and_excuses_no_other_step() {
        assert_eq!(jumps([(0, HOUR, HOUR), (100, HOUR, HOUR)]), [HOUR, 0]);
        assert_eq!(jumps([(0, 3 * HOUR, HOUR), (2_000, 2 * HOUR, HOUR)]), [HOUR, 2 * HOUR]);
    }

    #[test]
    fn a_suspend_counts_although_the_clock_was_set_back_by_more() {
        assert_eq!(jumps([(0, 0, 0), (100, 0, HOUR), (200, 0, HOUR)]), [0, HOUR, 0]);
        assert_eq!(jumps([(0, HOUR, 3 * HOUR)]), [3 * HOUR], "or by less");
    }

    #[tokio::test]
    async fn all_clocks_and_threads_follow_a_paused_runtime() {
        let early = Clock::new();
        tokio::time::pause();
        let (start, hour) = (early.now(), Duration::from_millis(HOUR));
        tokio::time::advance(hour).await;
        assert_eq!(early.now(), start + hour);
        assert_eq!(std::thread::scope(|it| it.spawn(|| early.now()).join().unwrap()), start + hour);
        assert!(Clock::new().now().as_millis().abs_diff(early.now().as_millis()) < 10_000);
    }

    #[test]
    fn short_suspends_add_up() {
        assert_eq!(jumps([(0, 0, 600), (100, 0, 1_200), (200, 0, 1_200)]), [0, 1_200, 0]);
    }

    #[test]
    fn an_outdated_reading_of_the_uptime_is_no_suspend() {
        assert_eq!(jumps([(0, 0, HOUR), (9_000, 0, HOUR - 5_000), (9_100, 0, HOUR)]), [HOUR, 0, 0]);
    }

    #[test]
    fn without_an_uptime_every_step_counts_as_a_suspend() {
        let mut steps = Steps { booted: None, pending: None, followed: 0 };
        assert_eq!((steps.jump(0, HOUR, None), steps.followed), (HOUR, 0));
    }

    #[test]
    fn a_suspend_counts_as_elapsed_and_a_step_beside_it_does_not() {
        let mut steps = Steps { booted: Some(0), pending: None, followed: 0 };
        assert_eq!((steps.jump(0, 3 * HOUR, Some(HOUR)), steps.followed), (HOUR, 0));
        steps.jump(2_000, 2 * HOUR, Some(HOUR + 2_000));
        assert_eq!(steps.followed, 2 * HOUR);
    }

    #[test]
    fn a_clock_found_behind_jumps_and_one_found_ahead_goes_on() {
        let clock = Clock::new();
        let start = clock.now();
        clock.steps.lock().unwrap().booted = None;
        clock.offset.fetch_sub(60_000, Ordering::Relaxed);
        clock.look.store(0, Ordering::Relaxed);
        assert!(clock.now() >= start - Duration::from_secs(30));
        clock.offset.fetch_add(120_000, Ordering::Relaxed);
        clock.look.store(0, Ordering::Relaxed);
        let ahead = clock.now();
        assert!(ahead >= start + Duration::from_secs(60) && clock.now() >= ahead);
        assert!((90..=120).contains(&clock.lead().as_secs()), "{:?}", clock.lead());
    }
}
