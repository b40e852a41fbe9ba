//! Waits for a condition: polls with a pause, on the monotonic clock.

use std::fmt::Display;
use std::thread;
use std::time::{Duration, Instant};

/// Longer than anything in a test takes on a busy machine.
pub const DEADLINE: Duration = Duration::from_secs(60);

/// The result of one poll: a `bool`, an `Option`, or a `Result` whose error describes the state.
pub trait Attempt {
    /// What the wait returns.
    type Output;

    /// The output, or the reason to poll again.
    fn outcome(self) -> Result<Self::Output, String>;
}

/// Repeats an attempt until it succeeds. Panics after [`DEADLINE`].
#[track_caller]
pub fn until<A: Attempt>(what: &str, attempt: impl FnMut() -> A) -> A::Output {
    until_within(DEADLINE, what, attempt)
}

/// As [`until`], with another time limit.
#[track_caller]
pub fn until_within<A: Attempt>(
    limit: Duration,
    what: &str,
    attempt: impl FnMut() -> A,
) -> A::Output {
    match try_until(limit, what, attempt) {
        Ok(output) => output,
        Err(error) => panic!("{error}"),
    }
}

/// As [`until_within`], but returns the reason of the last attempt in place of a panic.
pub fn try_until<A: Attempt>(
    limit: Duration,
    what: &str,
    mut attempt: impl FnMut() -> A,
) -> Result<A::Output, String> {
    let start = now();
    loop {
        let polled = now();
        match attempt().outcome() {
            Ok(output) => return Ok(output),
            Err(reason) if start.elapsed() >= limit => {
                return Err(format!("waited {limit:?} for {what}: {reason}"));
            }
            // The pause grows with the wait, and with the cost of a poll.
            Err(_) => thread::sleep((start.elapsed() / 4).max(polled.elapsed()).clamp(MIN, MAX)),
        }
    }
}

/// The monotonic clock.
#[expect(clippy::disallowed_methods, reason = "real processes run in real time")]
pub fn now() -> Instant {
    Instant::now()
}

impl Attempt for bool {
    type Output = ();

    fn outcome(self) -> Result<(), String> {
        self.then_some(()).outcome()
    }
}

impl<T> Attempt for Option<T> {
    type Output = T;

    fn outcome(self) -> Result<T, String> {
        self.ok_or("it has not happened").outcome()
    }
}

impl<T, E: Display> Attempt for Result<T, E> {
    type Output = T;

    fn outcome(self) -> Result<T, String> {
        self.map_err(|error| error.to_string())
    }
}

/// The bounds of the pause between two polls.
const MIN: Duration = Duration::from_micros(250);
const MAX: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_pauses_between_polls_and_ends_with_the_last_reason() {
        let mut polls = 0;
        let result = try_until(Duration::from_millis(50), "a peer", || {
            polls += 1;
            Err::<(), _>(polls)
        });
        assert_eq!(result, Err(format!("waited 50ms for a peer: {polls}")));
        assert!(polls < 30, "{polls}");
    }
}
