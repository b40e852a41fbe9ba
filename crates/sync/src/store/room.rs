//! Whether a write is within the limits.

use rs2p_wire::RawValue;

use super::{AROUND_VALUE, Store};
use crate::context::{Cx, limits};
use crate::difference::DifferenceCause;
use crate::error::WriteError;
use crate::merge_rule::Joined;
use crate::record::Record;
use crate::table::counted_size;

/// Bytes that a record takes on disk besides its key and value: its owner and times, a signature, and its share of
/// partly filled pages.
const AROUND_RECORD: usize = 128;
const AROUND_SIGNED_RECORD: usize = 224;
/// So many of those bytes never count towards the limit.
const MIN_ALLOWANCE: usize = 64 << 10;

impl Store {
    /// The limit that a write of another node exceeds, if any.
    pub(super) fn exceeded_limit(
        &self,
        cx: &mut Cx<'_>,
        key: &[u8],
        joined: &Joined,
    ) -> Option<DifferenceCause> {
        let (config, record) = (&self.config, &joined.record);
        if key.len() > config.max_key {
            return Some(DifferenceCause::KeyTooLong);
        }
        let largest = self.largest_value(cx, key);
        let length = |record: &Record| record.live().map_or(0, RawValue::len);
        // Two nodes can each fill a map before they learn of each other's deltas.
        if length(record) > largest.saturating_mul(if record.overlay.is_some() { 2 } else { 1 })
            || record.base().is_some_and(|base| length(base) > largest)
            || longest_record(key, joined) > Self::largest_record(cx)
        {
            return Some(DifferenceCause::ValueTooLarge);
        }
        record.value.as_ref()?;
        // Two nodes with equal limits can each fill the dictionary before they learn of each other's writes.
        let factor = if self.peer_limits.get(&record.source) == Some(&true) { 2 } else { 1 };
        let growth = self.growth(key, joined);
        if self.table.live(key).is_none()
            && self.table.len() >= config.key_limit().saturating_mul(factor)
        {
            return Some(DifferenceCause::TooManyKeys);
        }
        let is_full = self.table.live_bytes() + growth > config.byte_limit().saturating_mul(factor);
        (growth > 0 && is_full).then_some(DifferenceCause::Full)
    }

    /// Bytes that a value of this key may have, so that it fits into every message that contains it.
    pub(crate) fn largest_value(&self, cx: &mut Cx<'_>, key: &[u8]) -> usize {
        self.config.max_value.min(Self::largest_record(cx).saturating_sub(key.len()))
    }

    /// The highest [`Record::sent_size`] that fits into a message.
    pub(crate) fn largest_record(cx: &mut Cx<'_>) -> usize {
        let limits = limits(cx);
        (limits.frame.min(limits.decompressed) as usize).saturating_sub(AROUND_VALUE)
    }

    /// Whether there is room for the result of a delta of this node.
    pub(crate) fn check_own_delta(
        &self,
        cx: &mut Cx<'_>,
        key: &[u8],
        joined: &Joined,
    ) -> Result<(), WriteError> {
        let held = self.table.live(key).map(RawValue::len);
        let (length, limit) = (joined.record.size(&[]), self.largest_value(cx, key));
        // Concurrent deltas can have taken the map beyond its limit.
        if length > limit && Some(length) > held {
            return Err(WriteError::ValueTooLarge { length, limit });
        }
        let (length, limit) = (longest_record(key, joined), Self::largest_record(cx));
        if length > limit {
            return Err(WriteError::ValueTooLarge { length, limit });
        }
        self.check_own_room(usize::from(held.is_none()), self.growth(key, joined))
    }

    /// The bytes by which a write fills the dictionary.
    fn growth(&self, key: &[u8], joined: &Joined) -> usize {
        let mut before = self.table.live(key).map_or(0, |value| key.len() + value.len());
        let mut after = counted_size(key, &joined.record);
        for (key, entry) in &joined.entries {
            before += self.table.get(key).map_or(0, |held| counted_size(key, &held));
            after += entry.as_ref().map_or(0, |entry| counted_size(key, entry));
        }
        after.saturating_sub(before)
    }

    /// Whether there is room for so many more keys, and so many more bytes of keys and values.
    pub(crate) fn check_room(&self, keys: usize, bytes: usize) -> Result<(), WriteError> {
        if keys > 0 && self.table.len() + keys > self.config.key_limit() {
            return Err(WriteError::TooManyKeys { limit: self.config.key_limit() });
        }
        let (length, limit) = (self.table.live_bytes() + bytes, self.config.byte_limit());
        if bytes > 0 && length > limit {
            return Err(WriteError::Full { length, limit });
        }
        Ok(())
    }

    /// As [`check_room`](Self::check_room), for a write of this node. With a store, what records take besides keys and
    /// values counts too, so that the limit bounds the file. It does not count for writes of peers: replicas would
    /// differ if nodes with and without a store accepted different ones.
    pub(crate) fn check_own_room(&self, keys: usize, bytes: usize) -> Result<(), WriteError> {
        let each = if self.signs { AROUND_SIGNED_RECORD } else { AROUND_RECORD };
        let allowance = (self.config.byte_limit() / 32).max(MIN_ALLOWANCE);
        let around = ((self.table.len() + keys) * each).saturating_sub(allowance);
        let counts = self.journal.is_kept() && bytes > 0;
        self.check_room(keys, if counts { bytes + around } else { bytes })
    }

    /// Whether this node would refuse a new key of the average size.
    pub(crate) fn is_full(&self) -> bool {
        self.check_own_room(1, self.table.live_bytes().div_ceil(self.table.len().max(1))).is_err()
    }
}

/// The highest [`Record::sent_size`] among the records of a write.
fn longest_record(key: &[u8], joined: &Joined) -> usize {
    let entries =
        joined.entries.iter().filter_map(|(key, entry)| Some(entry.as_ref()?.sent_size(key)));
    entries.fold(joined.record.sent_size(key), usize::max)
}
