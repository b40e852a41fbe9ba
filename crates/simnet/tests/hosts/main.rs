//! Tasks, timers and drawn faults of simulated hosts.
#![cfg(feature = "hosts")]
#![expect(clippy::unwrap_used, clippy::panic, reason = "the tests are about panics")]

mod errors;
mod panics;
mod search;
mod tasks;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);

/// The message with which `test` panics.
fn failure(test: impl FnOnce()) -> String {
    *catch_unwind(AssertUnwindSafe(test)).unwrap_err().downcast().unwrap()
}
