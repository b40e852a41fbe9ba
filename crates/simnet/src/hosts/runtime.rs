//! Creates tokio runtimes, and moves their paused clocks.

use std::pin::pin;
use std::task::{Context, Waker};
use std::time::Duration;

use tokio::runtime::{Builder, Handle, LocalOptions, LocalRuntime};
use tokio::time::Instant;

/// The runtime whose clock leads. It calls `on_idle` before that clock jumps.
pub(super) fn shared(seed: u64, on_idle: fn()) -> LocalRuntime {
    let runtime = build(builder(seed).on_thread_park(on_idle));
    // A later runtime starts at the real time, and can only move forward to meet this one.
    advance(runtime.handle(), Duration::from_hours(30 * 24));
    runtime
}

/// The runtime of the process with this number, and the reading of its clock that corresponds to `started`.
///
/// A runtime's timers tick in whole milliseconds from the real time of its creation, so that reading is a fraction of a
/// millisecond later. The fractions grow with `number`, which lets instants of two hosts compare equally in each run.
pub(super) fn of_process(seed: u64, number: usize, started: Instant) -> (LocalRuntime, Instant) {
    const SLOTS: u32 = 64;
    const TICK_NANOS: u32 = TICK.subsec_nanos();
    let mut attempts = 0..100 * SLOTS;
    loop {
        let runtime = build(builder(seed.rotate_left(32) ^ number as u64).event_interval(1));
        let lead = TICK_NANOS - (started - now(runtime.handle())).subsec_nanos() % TICK_NANOS;
        if lead / (TICK_NANOS / SLOTS) == number as u32 % SLOTS || attempts.next().is_none() {
            return (runtime, started + Duration::from_nanos(lead.into()));
        }
        runtime.shutdown_background();
    }
}

pub(super) fn now(runtime: &Handle) -> Instant {
    let _entered = runtime.enter();
    Instant::now()
}

/// Moves a clock, and runs neither timers nor tasks.
pub(super) fn advance(runtime: &Handle, by: Duration) {
    if !by.is_zero() {
        let _entered = runtime.enter();
        let _yielded = pin!(tokio::time::advance(by)).poll(&mut Context::from_waker(Waker::noop()));
    }
}

/// Without an I/O driver, a real socket panics instead of racing the virtual clock.
fn builder(seed: u64) -> Builder {
    let mut builder = Builder::new_current_thread();
    cfg_select! {
        tokio_unstable => {
            builder.rng_seed(tokio::runtime::RngSeed::from_bytes(&seed.to_le_bytes()));
        }
        _ => {
            let _ = seed;
        }
    }
    // Tasks that were woken from outside of the runtime run first.
    builder.enable_time().start_paused(true).global_queue_interval(1);
    builder
}

#[expect(clippy::expect_used, reason = "only an I/O driver can fail to start")]
fn build(builder: &mut Builder) -> LocalRuntime {
    builder.build_local(LocalOptions::default()).expect("a runtime")
}

/// The resolution of tokio's timers.
pub(super) const TICK: Duration = Duration::from_millis(1);
