//! The bytes of a bucket: the entries of one range of keys, without gaps and in no order.
//!
//! ```text
//! entry = key length, key, value
//! value = length, run (only if length >= PIECE), the last length % PIECE bytes
//! ```
//!
//! Lengths and runs are LEB128 numbers. The run has all whole pieces of the value.

use super::pages::{PIECE, Run};

#[derive(Clone, Copy, Debug)]
pub(crate) struct Entry<'a> {
    pub(crate) key: &'a [u8],
    pub(crate) value: Value<'a>,
}

/// A value, or where to find it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Value<'a> {
    pub(crate) length: usize,
    pub(crate) run: Option<Run>,
    /// What follows the bytes of the run.
    pub(crate) tail: &'a [u8],
}

pub(crate) fn decode(mut bytes: &[u8]) -> Result<Vec<Entry<'_>>, redb::Error> {
    let mut entries = Vec::with_capacity(128);
    while !bytes.is_empty() {
        entries.push(Entry::take(&mut bytes).ok_or_else(malformed)?);
    }
    Ok(entries)
}

pub(crate) fn encode(entries: &[Entry<'_>]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(size(entries) + CHECKSUM);
    for entry in entries {
        put_number(&mut bytes, entry.key.len() as u64);
        bytes.extend_from_slice(entry.key);
        entry.value.encode(&mut bytes);
    }
    bytes
}

/// The length of what [`encode`] returns.
pub(crate) fn size(entries: &[Entry<'_>]) -> usize {
    entries.iter().map(Entry::size).sum()
}

/// Cuts entries into buckets of at most [`max_bytes`], or of one entry. Returns them in order, each
/// with the shortest key that is above all keys of the one before; for the first, that is `start`. Each leaves room for a
/// checksum.
pub(crate) fn split<'a, 'b>(
    mut start: &'a [u8],
    entries: &'b mut [Entry<'a>],
) -> Vec<(&'a [u8], &'b [Entry<'a>])> {
    let mut left = size(entries);
    let most = max_bytes(left, entries.len()) - CHECKSUM;
    if left > most {
        entries.sort_by_key(|entry| entry.key);
    }
    let (mut buckets, mut rest) = (Vec::new(), &*entries);
    while let Some(first) = rest.first() {
        // Equal parts, which fill their last pieces.
        let limit =
            (left.div_ceil(left.div_ceil(most)) + CHECKSUM).next_multiple_of(PIECE) - CHECKSUM;
        let (mut count, mut bytes) = (1, first.size());
        while let Some(next) = rest.get(count).map(Entry::size).filter(|it| bytes + it <= limit) {
            (count, bytes) = (count + 1, bytes + next);
        }
        let (bucket, later) = rest.split_at(count);
        buckets.push((start, bucket));
        if let (Some(last), Some(next)) = (bucket.last(), later.first()) {
            let common = last.key.iter().zip(next.key).take_while(|(a, b)| a == b).count();
            start = next.key.get(..=common).unwrap_or(next.key);
        }
        (rest, left) = (later, left - bytes);
    }
    buckets
}

/// Whether a bucket that has shrunk to `count` entries of `size` bytes should join a neighbour.
pub(crate) fn is_small(size: usize, count: usize) -> bool {
    size < max_bytes(size, count) / 3
}

/// The size at which a bucket is split, if `count` of its entries have `size` bytes. A bucket wastes
/// half a page on average, but each access reads and decodes all of it.
fn max_bytes(size: usize, count: usize) -> usize {
    (size / count.max(1) * 96).clamp(3 * PIECE, MAX_BYTES).next_multiple_of(PIECE)
}

impl<'a> Entry<'a> {
    pub(crate) fn take(bytes: &mut &'a [u8]) -> Option<Self> {
        let length = usize::try_from(take_number(bytes)?).ok()?;
        Some(Self { key: bytes.split_off(..length)?, value: Value::take(bytes)? })
    }

    fn size(&self) -> usize {
        let Value { length, run, tail } = self.value;
        let numbers = number_size(self.key.len() as u64) + number_size(length as u64);
        numbers + run.map_or(0, number_size) + self.key.len() + tail.len()
    }
}

impl<'a> Value<'a> {
    pub(crate) fn decode(mut bytes: &'a [u8]) -> Result<Self, redb::Error> {
        Self::take(&mut bytes).ok_or_else(malformed)
    }

    pub(crate) fn encode(&self, bytes: &mut Vec<u8>) {
        put_number(bytes, self.length as u64);
        if let Some(run) = self.run {
            put_number(bytes, run);
        }
        bytes.extend_from_slice(self.tail);
    }

    fn take(bytes: &mut &'a [u8]) -> Option<Self> {
        let length = usize::try_from(take_number(bytes)?).ok()?;
        let run = if length >= PIECE { Some(take_number(bytes)?) } else { None };
        Some(Self { length, run, tail: bytes.split_off(..length % PIECE)? })
    }
}

pub(crate) fn put_number(bytes: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        bytes.push(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    bytes.push(number.to_le_bytes()[0]);
}

pub(crate) fn take_number(bytes: &mut &[u8]) -> Option<u64> {
    let (mut number, mut shift) = (0, 0);
    while shift < u64::BITS {
        let byte = *bytes.split_off_first()?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
        shift += 7;
    }
    None
}

const fn number_size(number: u64) -> usize {
    (number | 1).ilog2() as usize / 7 + 1
}

pub(crate) fn malformed() -> redb::Error {
    redb::Error::Corrupted("an entry is incomplete".to_owned())
}

pub(crate) const MAX_BYTES: usize = 12 * PIECE;
pub(crate) const CHECKSUM: usize = 4;
