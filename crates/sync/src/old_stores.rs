//! Converts the stores of rs2p 0.1. No other module knows their formats.
//!
//! Each node converts its own store once, and stores can differ. So a row is converted without regard to the others,
//! and the order of any two writes of a key stays. Signatures cover the old form, and are dropped.
//!
//! | format | row |
//! | --- | --- |
//! | 1 | a value or a deletion, ranked by the end of the previous lease |
//! | 2, 3, 4, 10 | the same, ranked by a *term* |
//! | 5 | an expired value |
//! | 6, 7 | a map as the log of its deltas; one such delta |
//! | 8 | an overlay |
//!
//! Each write gets a tick at the beginning of its second. The node signs all records itself, so the
//! leases of other nodes end. Their own copies rank higher, and bring those leases back.

mod memory;
mod rows;
mod whole_maps;

use bytes::Bytes;

pub(crate) use self::memory::read_memory;
use crate::encoding::Row;
use crate::key::Key;
use crate::owner::Owners;
use crate::stamp::Tick;
use crate::table::Table;

/// The names of the rows with the latest deltas of a large map begin with this, and end with a number.
const LOG: &[u8] = b"\xff\0rs2p: log\0";

/// What one old row stands for.
#[derive(Debug, Default)]
pub(crate) struct Converted {
    pub(crate) rows: Vec<(Key, Row)>,
    /// The key, if the row has a [whole map](whole_maps).
    whole_map: Option<Key>,
    /// The name of the row, unless a row of today replaces it.
    obsolete: Option<Bytes>,
}

/// The key to which a row belongs.
pub(crate) fn key_of(name: &[u8]) -> &[u8] {
    name.strip_prefix(LOG).and_then(<[u8]>::split_last_chunk::<4>).map_or(name, |(key, _)| key)
}

/// `None` if the row is of no earlier format.
pub(crate) fn convert(name: &[u8], bytes: &[u8], owners: &mut Owners) -> Option<Converted> {
    let key = key_of(name);
    let converted = rows::Reader { key, owners }.read(bytes)?;
    Some(Converted { obsolete: (key != name).then(|| Bytes::copy_from_slice(name)), ..converted })
}

/// What is left to do when all rows of a store have been converted.
#[derive(Debug, Default)]
pub(crate) struct Conversion {
    whole_maps: Vec<Key>,
    obsolete: Vec<Bytes>,
}

impl Conversion {
    /// Returns the rows.
    pub(crate) fn add(&mut self, converted: Converted) -> Vec<(Key, Row)> {
        self.whole_maps.extend(converted.whole_map);
        self.obsolete.extend(converted.obsolete);
        converted.rows
    }

    /// Returns the names of the rows that are to be removed from the file.
    pub(crate) fn finish(self, table: &mut Table) -> Vec<Bytes> {
        for key in self.whole_maps {
            whole_maps::split(table, &key);
        }
        self.obsolete
    }
}

/// A period has so many terms. It is an hour in networks with leases, and a second in others.
const TERMS: u64 = 1 << 20;
/// Terms in each second of an hour.
const PER_SECOND: u64 = 256;

fn period(leasing: bool) -> u64 {
    if leasing { 3_600 } else { 1 }
}

/// The tick of a term: at the beginning of its second. Ticks remain free between those of two terms.
fn tick_of_term(term: u64, leasing: bool) -> Tick {
    const SPACING: u64 = 4;
    let (period, within) = (period(leasing), term % TERMS);
    let second = (within / PER_SECOND).min(period - 1);
    let first = Tick::at_second((term / TERMS).saturating_mul(period).saturating_add(second));
    Tick(first.0.saturating_add((within - second * PER_SECOND) * SPACING))
}

/// The term of a record of format 1. That format ranks a write by `after`: when the previous owner's lease ended,
/// in milliseconds. Its last digits count the takeovers within a second. `time` is in seconds.
fn term_of_format_1(after: u64, time: u64, leasing: bool) -> u64 {
    let period = period(leasing);
    let millis = after.saturating_sub((time - time % period).saturating_mul(1_000));
    let takeovers =
        (millis / 1_000).min(period - 1) * PER_SECOND + (millis % 1_000).min(PER_SECOND - 1);
    (time / period).saturating_mul(TERMS).saturating_add(takeovers)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const NOW: u64 = 1_800_000_000;

    proptest! {
        #[test]
        fn the_higher_term_gets_the_higher_tick(
            period in 0..NOW / 3_600, within in 0..TERMS, more in prop_oneof![1..3u64, 1..3 * TERMS], leasing: bool,
        ) {
            let term = period * TERMS + within;
            let (earlier, later) = (tick_of_term(term, leasing), tick_of_term(term + more, leasing));
            prop_assert!(earlier.of_next_write(Tick::ZERO) < later);
        }

        #[test]
        fn a_term_becomes_a_tick_of_its_second(second in 0..2 * NOW, count in 0..PER_SECOND) {
            let with_leases = second / 3_600 * TERMS + second % 3_600 * PER_SECOND + count;
            prop_assert_eq!(tick_of_term(with_leases, true).second(), second);
            prop_assert_eq!(tick_of_term(second * TERMS + count, false).second(), second);
        }

        #[test]
        fn a_takeover_of_format_1_gets_a_higher_term(
            written in NOW..NOW + 8_000, after in 0..8_000u64, later in 0..8_000u64, count in 0..200u64,
        ) {
            let first = term_of_format_1((written - after) * 1_000 + count, written, true);
            let second = term_of_format_1(written * 1_000 + count + 1, written + later, true);
            prop_assert!(first < second);
            prop_assert!(tick_of_term(second, true).second() <= written + later);
        }
    }
}
