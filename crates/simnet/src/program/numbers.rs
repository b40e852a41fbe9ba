//! The numbers of the report, with plain spaces for a terminal.

pub(super) use crate::report::number::plain;
use crate::report::number::{SPACE, grouped, humane, percent};

/// A count: `10,000`.
pub(super) fn count(number: u64) -> String {
    grouped(number as f64)
}

/// A value in a suitable multiple of its unit: `120 ms`, `7.9 KiB`, or `2.134 M` without a unit.
pub(super) fn with_unit(value: f64, unit: &str) -> String {
    humane(value, unit).replace(SPACE, " ")
}

/// A share of 1: `99.95 %`.
pub(super) fn share(share: f64) -> String {
    percent(share).replace(SPACE, " ")
}

/// A time given in seconds: `120 ms`, `1.35 s`.
pub(super) fn seconds(seconds: f64) -> String {
    with_unit(seconds, "s")
}
