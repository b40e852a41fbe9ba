//! Which records a node accepts.

use super::store::Store;
use crate::config::{ChordConfig, ChordOptions};
use crate::context::Cx;
use crate::error::Refusal;
use crate::space::{Record, Signed, Slot, ceiling};

impl Store {
    /// Whether owners should reject writes that make this store grow.
    pub(crate) fn is_full(&self, cx: &Cx<'_>) -> bool {
        self.has_reached(cx, 1)
    }

    pub(crate) fn grows_by(&self, slot: Slot, record: &Record) -> bool {
        self.get(slot).is_none_or(|held| held.size() < record.size())
    }

    /// The bytes of keys and values from which the store is full.
    pub(crate) fn max_bytes(&self, config: &ChordConfig, options: &ChordOptions) -> usize {
        let follows_disk =
            options.follows_disk && config.max_bytes == ChordConfig::default().max_bytes;
        // Twice the limit then still fits, with a quarter on top for the file's overhead.
        let room = self.disk.as_ref().and_then(|disk| disk.room).filter(|_| follows_disk);
        room.map_or(config.max_bytes, |bytes| (bytes / 5 * 2).try_into().unwrap_or(usize::MAX))
    }

    pub(super) fn check(&self, cx: &Cx<'_>, slot: Slot, record: &Record) -> Result<(), Refusal> {
        let (config, Record { key, value, version, .. }) = (cx.config, record);
        if key.as_ref().is_some_and(|key| key.len() > config.max_key)
            || value.as_ref().is_some_and(|value| value.len() > config.max_value)
        {
            return Err(Refusal::TooLarge);
        }
        // A full node still has to replace failed replicas, and to store writes that are on their way.
        if self.has_reached(cx, 2) && self.grows_by(slot, record) {
            return Err(Refusal::Full);
        }
        let is_valid = version.epoch.max(version.counter) <= ceiling(cx.now)
            && record.writers.is_within(version.counter)
            && key.as_ref().is_none_or(|key| {
                Slot::of(slot.table(), key) == slot && Signed::permits(key, value.as_ref())
            });
        if is_valid { Ok(()) } else { Err(Refusal::Invalid) }
    }

    /// Whether the store has reached a multiple of one of its limits.
    fn has_reached(&self, cx: &Cx<'_>, times: usize) -> bool {
        let config = cx.config;
        // A limit that follows the disk does not bound the keys and small values in memory.
        let max_own_bytes = config.max_records.saturating_mul(OWN_BYTES).max(config.max_bytes);
        self.len() / times >= config.max_records
            || self.bytes() / times >= self.max_bytes(config, cx.options)
            || self.own_bytes() / times >= max_own_bytes
    }
}

/// Bytes of keys and small values for each of `max_records`.
const OWN_BYTES: usize = 256;
