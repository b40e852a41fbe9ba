//! The CPU time of this process, with the threads that write its stores.

use std::time::Duration;

/// The CPU time that passes while `work` runs.
#[cfg(unix)]
pub(crate) fn time_of(work: impl FnOnce()) -> Duration {
    use rustix::time::{ClockId, clock_gettime};

    let now = || Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).unwrap();
    let start = now();
    work();
    now() - start
}

/// Other systems report the time on the clock instead.
#[cfg(not(unix))]
pub(crate) fn time_of(work: impl FnOnce()) -> Duration {
    let start = std::time::Instant::now();
    work();
    start.elapsed()
}
