//! Searches for a seed that makes a test fail.

use std::env;
use std::num::NonZeroUsize;
use std::ops::RangeInclusive;
use std::panic;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;

use crate::search::panics::{self, Panic};

/// Runs `test` with each seed on all cores, and panics with the smallest seed that fails.
///
/// ```
/// use std::time::Duration;
///
/// # use bytes::Bytes;
/// # use rs2p_simnet::{Input, Machine, Output, Time};
/// # struct Idle;
/// # impl Machine for Idle {
/// #     type Payload = Bytes;
/// #     type Event = ();
/// #     fn handle_input(&mut self, _: Time, _: Input<Bytes>) {}
/// #     fn handle_timeout(&mut self, _: Time) {}
/// #     fn poll_output(&mut self) -> Option<Output<(), Bytes>> { None }
/// #     fn poll_timeout(&self) -> Option<Time> { None }
/// # }
/// use rs2p_simnet::{Network, Sim, explore};
///
/// // with #[test]
/// fn all_nodes_stay_up() {
///     explore(1..=200, |seed| {
///         let mut sim = Sim::new(seed, Network::default());
///         for _ in 0..10 {
///             sim.add(|_| Idle);
///         }
///         sim.run_for(Duration::from_secs(60));
///         assert!(sim.nodes().all(|node| sim.is_up(node)));
///     });
/// }
/// # all_nodes_stay_up();
/// ```
///
/// It prints the panic of the test, and the command that repeats the test with this seed only:
///
/// ```text
/// seed 17 of 1 to 200 fails: panicked at tests/gossip.rs:40:9:
/// node 3 has not received the rumour
/// repeat it with: SIMNET_SEED=17 cargo test -p gossip a_rumour_reaches_all_nodes -- --include-ignored --exact
/// ```
///
/// With the environment variable `SIMNET_SEED`, the test runs with that seed only, whether or not it is
/// one of `seeds`, on the calling thread. Output and backtrace are then those of a normal test.
///
/// # Panics
/// The test panics with one of the seeds, or `SIMNET_SEED` is not a number.
#[expect(clippy::print_stderr, reason = "this is how a test fails")]
#[track_caller]
pub fn explore(seeds: RangeInclusive<u64>, test: impl Fn(u64) + Sync) {
    if let Some(seed) = chosen_seed() {
        return test(seed);
    }
    let (first, last) = (*seeds.start(), *seeds.end());
    if let Some((seed, Panic { message, place, backtrace })) = search(seeds, cores(), &test) {
        let seeds = format!("seed {seed} of {first} to {last}");
        let place = place.map(|place| format!(" {place}")).unwrap_or_default();
        let text = format!(
            "{seeds} fails{place}: {message}\n{backtrace}repeat it with: {}",
            command(seed)
        );
        // `panic!` would print another backtrace below the command, and hide it.
        eprintln!("{text}");
        panic::resume_unwind(Box::new(text));
    }
}

/// The value of `SIMNET_SEED`.
#[expect(clippy::panic, reason = "this is how a test fails")]
#[must_use]
#[track_caller]
pub(crate) fn chosen_seed() -> Option<u64> {
    let text = env::var("SIMNET_SEED").ok()?;
    let Ok(seed) = text.parse() else {
        panic!("SIMNET_SEED={text}: a seed is a number from 0 to 2^64 - 1")
    };
    Some(seed)
}

/// The smallest seed for which `test` returns a failure. It searches on all cores, and prints no caught panic.
#[cfg(feature = "hosts")]
pub(crate) fn first_failure<F: Send>(
    seeds: RangeInclusive<u64>,
    test: &(dyn Fn(u64) -> Option<F> + Sync),
) -> Option<(u64, F)> {
    find(seeds, cores(), &|seed| panics::quietly(|| test(seed)))
}

fn cores() -> usize {
    thread::available_parallelism().map_or(1, NonZeroUsize::get)
}

/// The smallest seed that fails, and its panic.
fn search(
    seeds: RangeInclusive<u64>,
    threads: usize,
    test: &(impl Fn(u64) + Sync),
) -> Option<(u64, Panic)> {
    find(seeds, threads, &|seed| panics::catch(|| test(seed)).err())
}

fn find<F: Send>(
    seeds: RangeInclusive<u64>,
    threads: usize,
    test: &(dyn Fn(u64) -> Option<F> + Sync),
) -> Option<(u64, F)> {
    let seeds = Mutex::new(Some(seeds));
    let failed = Mutex::new(None);
    // Seeds are taken in order: when one fails, all smaller ones have been taken.
    let next = || locked(&seeds).as_mut().and_then(Iterator::next);
    let work = || {
        while let Some(seed) = next() {
            if let Some(failure) = test(seed) {
                *locked(&seeds) = None;
                let mut failed = locked(&failed);
                if failed.as_ref().is_none_or(|(other, _)| seed < *other) {
                    *failed = Some((seed, failure));
                }
            }
        }
    };
    thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(work);
        }
    });
    failed.into_inner().unwrap_or_else(PoisonError::into_inner)
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The command that runs the calling test with this seed only.
#[must_use]
pub(crate) fn command(seed: u64) -> String {
    let mut command = format!("SIMNET_SEED={seed} cargo test");
    let executable = env::current_exe().unwrap_or_default();
    if executable.components().any(|part| part.as_os_str() == "release") {
        command.push_str(" --release");
    }
    if let Ok(package) = env::var("CARGO_PKG_NAME") {
        command.push_str(&format!(" -p {package}"));
    }
    if executable.parent().is_some_and(|folder| folder.ends_with("examples")) {
        command.push_str(" --examples");
    }
    // The test harness names the thread of a test after it.
    if let Some(test) = thread::current().name().filter(|name| *name != "main") {
        // The name can be a part of others, and the test can be one that only runs if it is named.
        command.push_str(&format!(" {test} -- --include-ignored --exact"));
    }
    command
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    #[test]
    fn the_smallest_failing_seed_is_reported_on_any_number_of_cores() {
        for threads in [1, 2, 8] {
            let found = search(1..=500, threads, &|seed| assert!(seed % 7 != 3, "it is {seed}"));
            let (seed, panic) = found.unwrap();
            assert_eq!(seed, 3, "{threads}");
            assert!(panic.message.ends_with("it is 3"), "{}", panic.message);
        }
    }

    #[test]
    fn every_seed_runs_once_if_none_fails() {
        let sum = AtomicU64::new(0);
        let found = search(1..=100, 3, &|seed| _ = sum.fetch_add(seed, Ordering::Relaxed));
        assert_eq!((found, sum.into_inner()), (None, 5050));
        assert_eq!(search(u64::MAX..=u64::MAX, 2, &|_| ()), None);
    }

    #[test]
    fn the_panic_names_the_command_that_repeats_it() {
        let search = || explore(5..=9, |seed| assert!(seed < 7, "too large"));
        let text = panics::catch(search).unwrap_err().message;
        assert!(text.starts_with("seed 7 of 5 to 9 fails: panicked at"), "{text}");
        // Between them stands a backtrace, if there is one.
        assert!(text.contains("too large\n"), "{text}");
        let (_, command) = text.rsplit_once('\n').unwrap();
        assert!(command.starts_with("repeat it with: SIMNET_SEED=7 cargo test"), "{text}");
        let name = "the_panic_names_the_command_that_repeats_it";
        assert!(command.ends_with(&format!("{name} -- --include-ignored --exact")), "{text}");
    }
}
