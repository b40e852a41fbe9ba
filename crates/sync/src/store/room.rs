//! Whether a write is within the limits.

use rs2p_wire::RawValue;

use super::{AROUND_VALUE, Store};
use crate::context::{Cx, limits};
use crate::difference::DifferenceCause;
use crate::error::WriteError;
use crate::record::Record;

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
        record: &Record,
    ) -> Option<DifferenceCause> {
        let config = &self.config;
        if key.len() > config.max_key {
            return Some(DifferenceCause::KeyTooLong);
        }
        let largest = self.largest_value(cx, key);
        let length = |record: &Record| record.live().map_or(0, RawValue::len);
        // Two nodes can each fill a map before they learn of each other's deltas.
        let is_alone = record.stamps().nth(1).is_none();
        if length(record) > largest.saturating_mul(if is_alone { 1 } else { 2 })
            || record.base().is_some_and(|base| length(base) > largest)
            || record.history_size() > self.largest_history(cx, key)
        {
            return Some(DifferenceCause::ValueTooLarge);
        }
        record.value.as_ref()?;
        if self.overfills_histories(key, record, config.max_history_bytes().saturating_mul(2)) {
            return Some(DifferenceCause::Full);
        }
        // Two nodes with equal limits can each fill the dictionary before they learn of each other's writes.
        let factor = if self.peer_limits.get(&record.source) == Some(&true) { 2 } else { 1 };
        let held = self.table.live(key).map(|value| key.len() + value.len());
        let growth = record.size(key).saturating_sub(held.unwrap_or(0));
        if held.is_none() && self.table.len() >= config.max_keys.saturating_mul(factor) {
            return Some(DifferenceCause::TooManyKeys);
        }
        let is_full = self.table.live_bytes() + growth > config.max_bytes.saturating_mul(factor);
        (growth > 0 && is_full).then_some(DifferenceCause::Full)
    }

    /// Bytes that a value of this key may have, so that it fits into every message that contains it.
    pub(crate) fn largest_value(&self, cx: &mut Cx<'_>, key: &[u8]) -> usize {
        self.config.max_value.min(self.largest_history(cx, key))
    }

    /// Bytes that the history of this key's map may have, so that it fits into a message.
    pub(crate) fn largest_history(&self, cx: &mut Cx<'_>, key: &[u8]) -> usize {
        let limits = limits(cx);
        (limits.frame.min(limits.decompressed) as usize).saturating_sub(key.len() + AROUND_VALUE)
    }

    /// Whether a delta of this node may result in this record. It leaves room for concurrent ones.
    pub(crate) fn has_room_for_history(
        &self,
        cx: &mut Cx<'_>,
        key: &[u8],
        record: &Record,
    ) -> bool {
        record.history_size() <= self.largest_history(cx, key) / 4 * 3
            && !self.overfills_histories(key, record, self.config.max_history_bytes())
    }

    fn overfills_histories(&self, key: &[u8], record: &Record, limit: usize) -> bool {
        let held = record.history.as_ref().and_then(|_| self.table.get(key));
        let growth = record.history_size().saturating_sub(held.map_or(0, |it| it.history_size()));
        growth > 0 && self.table.tree.slots.history_bytes() + growth > limit
    }

    /// Whether there is room for so many more keys, and so many more bytes of keys and values.
    pub(crate) fn check_room(&self, keys: usize, bytes: usize) -> Result<(), WriteError> {
        if keys > 0 && self.table.len() + keys > self.config.max_keys {
            return Err(WriteError::TooManyKeys { limit: self.config.max_keys });
        }
        let (length, limit) = (self.table.live_bytes() + bytes, self.config.max_bytes);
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
        let allowance = (self.config.max_bytes / 32).max(MIN_ALLOWANCE);
        let around = ((self.table.len() + keys) * each).saturating_sub(allowance);
        let counts = self.journal.is_kept() && bytes > 0;
        self.check_room(keys, if counts { bytes + around } else { bytes })
    }

    /// Whether this node would refuse a new key of the average size.
    pub(crate) fn is_full(&self) -> bool {
        self.check_own_room(1, self.table.live_bytes().div_ceil(self.table.len().max(1))).is_err()
    }
}
