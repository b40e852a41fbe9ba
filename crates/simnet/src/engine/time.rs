//! Virtual time: microseconds inside the engine, [`Duration`] in the public interface.

use std::time::Duration;

pub(crate) const fn duration(micros: u64) -> Duration {
    Duration::from_micros(micros)
}

/// Saturates after half a million years.
pub(crate) const fn micros(duration: Duration) -> u64 {
    let seconds = duration.as_secs().saturating_mul(1_000_000);
    seconds.saturating_add(duration.subsec_micros() as u64)
}
