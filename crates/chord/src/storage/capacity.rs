//! Which records a node accepts.

use super::held::Held;
use super::store::{Dead, Store};
use crate::config::ChordConfig;
use crate::context::Cx;
use crate::error::Refusal;
use crate::space::{Range, Record, Signed, Slot, ceiling, wire_struct};

/// What a store can hold of a range until it is [overfull](Store::is_overfull).
#[derive(Clone, Copy, Debug)]
pub(crate) struct Room {
    records: u64,
    bytes: u64,
}

wire_struct!(Room { records, bytes });

/// What some writes would add to a store.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Growth {
    pub(crate) records: usize,
    pub(crate) bytes: isize,
}

impl Store {
    /// The used share of the limit that is nearest. From 1 on, the store is full.
    pub(crate) fn fill(&self, config: &ChordConfig) -> f64 {
        self.fill_after(config, Growth::default())
    }

    /// As [`fill`](Self::fill), if the store had grown.
    pub(crate) fn fill_after(&self, config: &ChordConfig, growth: Growth) -> f64 {
        let Dead { records: free, bytes: free_bytes } = self.uncounted(config);
        // A limit that follows the disk does not bound the keys and small values in memory.
        let max_own_bytes = config.max_records().saturating_mul(OWN_BYTES).max(config.max_bytes());
        let share = |used: usize, max: usize| if max == 0 { 2.0 } else { used as f64 / max as f64 };
        let bytes = (self.bytes() - free_bytes).saturating_add_signed(growth.bytes);
        let records = (self.len() - free).saturating_add(growth.records);
        share(records, self.max_records(config).min(MAX_RECORDS))
            .max(share(bytes, self.max_bytes(config)))
            .max(share(self.own_bytes() - free_bytes, max_own_bytes))
    }

    /// Whether owners should count this store as one without room.
    pub(crate) fn is_full(&self, cx: &Cx<'_>) -> bool {
        self.fill(cx.config) >= 1.0
    }

    /// A full node still has to replace failed replicas, and to store what a majority has room for. But not from here on.
    pub(crate) fn is_overfull(&self, cx: &Cx<'_>) -> bool {
        self.fill(cx.config) >= 2.0
    }

    /// The room for a range. `None` if the store has so many records of the range that counting them would delay a claim.
    pub(crate) fn room(&self, cx: &Cx<'_>, range: Range) -> Option<Room> {
        if self.iter(range, None).nth(MAX_COUNTED).is_some() {
            return None;
        }
        let (records, bytes) = self.copied(range);
        let free = self.uncounted(cx.config);
        let left = |limit: usize, used| limit.saturating_mul(2).saturating_sub(used) as u64;
        Some(Room {
            records: left(self.max_records(cx.config), self.len() - free.records)
                .saturating_add(records as u64),
            bytes: left(self.max_bytes(cx.config), self.bytes() - free.bytes)
                .saturating_add(bytes as u64),
        })
    }

    /// Whether another store has room to replicate a range of this one.
    pub(crate) fn fits(&self, range: Range, room: Room) -> bool {
        let fits = |(records, bytes): (usize, usize)| {
            records == 0 || (records as u64) < room.records && (bytes as u64) < room.bytes
        };
        // The whole store usually fits, which spares a scan.
        fits((self.len(), self.bytes())) || fits(self.copied(range))
    }

    /// The records and bytes of a range that a new replica has to store.
    fn copied(&self, range: Range) -> (usize, usize) {
        let copied =
            self.iter(range, None).filter(|(_, held)| !held.is_spare() && !held.is_tombstone());
        copied.fold((0, 0), |(records, bytes), (_, held)| (records + 1, bytes + held.size()))
    }

    pub(crate) fn grows_by(&self, slot: Slot, record: &Record) -> bool {
        let revives = |held: Held<'_>| held.is_tombstone() && !record.is_tombstone();
        self.get(slot).is_none_or(|held| held.size() < record.size() || revives(held))
    }

    /// The records from which the store is full, if further ones have the average size.
    pub(crate) fn max_records(&self, config: &ChordConfig) -> usize {
        let Some(memory) = config.record_memory else { return config.max_records() };
        let free = self.uncounted(config);
        let records = self.len() - free.records;
        let large = match (&self.disk, config.value_memory) {
            (Some(_), _) => self.values.count() * AROUND_STORED_VALUE,
            (None, Some(_)) => self.values.count() * AROUND_VALUE + self.values.bytes(),
            (None, None) => self.values.count() * AROUND_VALUE,
        };
        let content = self.own_bytes() - free.bytes + large;
        config.max_records().min(memory / (AROUND_RECORD + content / records.max(1)))
    }

    /// Tombstones are soon purged, so only a flood of them counts.
    fn uncounted(&self, config: &ChordConfig) -> Dead {
        let (dead, memory) = (self.dead(), config.record_memory.unwrap_or(usize::MAX));
        Dead {
            records: dead.records.min(MAX_DEAD).min(memory / 2 / AROUND_RECORD),
            bytes: dead.bytes.min(MAX_DEAD_BYTES).min(memory / 2),
        }
    }

    /// The bytes of keys and values from which the store is full.
    pub(crate) fn max_bytes(&self, config: &ChordConfig) -> usize {
        if let (None, Some(memory)) = (&self.disk, config.value_memory) {
            return config.max_bytes().min(memory);
        }
        let follows_disk = config.follows_disk && config.max_bytes.is_none();
        match self.disk.as_ref().and_then(|disk| disk.room) {
            // Twice the limit then still fits, with a quarter on top for the file's overhead.
            Some(room) if follows_disk => (room / 5 * 2).try_into().unwrap_or(usize::MAX),
            _ => config.max_bytes(),
        }
    }

    pub(super) fn check(&self, cx: &Cx<'_>, slot: Slot, record: &Record) -> Result<(), Refusal> {
        let (config, Record { key, value, version, .. }) = (cx.config, record);
        let intended = record.intent.as_ref().and_then(|intent| intent.value.as_ref());
        if key.as_ref().is_some_and(|key| key.len() > config.max_key)
            || value.iter().chain(intended).any(|value| value.len() > config.max_value)
            // Such a record has two values, and still has to fit into a message.
            || intended.is_some() && record.size() + FRAME_OVERHEAD > cx.limits().frame as usize
        {
            return Err(Refusal::TooLarge);
        }
        if self.is_overfull(cx) && self.grows_by(slot, record) {
            return Err(Refusal::Full);
        }
        let is_valid = version.epoch.max(version.counter) <= ceiling(cx.now)
            && record.writers.is_within(version.counter)
            && key.as_ref().is_none_or(|key| {
                Slot::of(slot.table(), key) == slot && Signed::permits(key, value.as_ref())
            });
        if is_valid { Ok(()) } else { Err(Refusal::Invalid) }
    }
}

const FRAME_OVERHEAD: usize = 4 << 10;
/// The most records of a range that a pre-vote counts.
const MAX_COUNTED: usize = 1 << 16;
/// The index numbers its entries with 32 bits.
const MAX_RECORDS: usize = 1 << 30;
/// Bytes of keys and small values for each of `max_records`.
const OWN_BYTES: usize = 256;
/// The memory of a record besides its key and value, and what a large value adds with and without a store.
const AROUND_RECORD: usize = 180;
const AROUND_STORED_VALUE: usize = 150;
const AROUND_VALUE: usize = 300;
/// Tombstones that do not count, and the bytes of their keys.
const MAX_DEAD: usize = 1 << 20;
const MAX_DEAD_BYTES: usize = 128 << 20;

#[cfg(test)]
mod tests {
    use rs2p_wire::RawValue;

    use super::*;
    use crate::context::with_cx;
    use crate::space::{Table, UNLIMITED};

    fn store(keys: u8) -> Store {
        let mut store = Store::default();
        for key in 0..keys {
            let value = RawValue::from_bytes(&[1], &UNLIMITED).ok();
            let record = Record { key: Some(vec![key].into()), value, ..Record::default() };
            store.insert(Slot::of(Table::HOME, &[key]), None, record);
        }
        store
    }

    #[test]
    fn the_records_that_a_replica_has_need_no_further_room() {
        with_cx(|cx| {
            let config = &ChordConfig { max_records: Some(10), ..cx.config.clone() };
            let room = store(8).room(&Cx { config, ..cx }, Range::WHOLE).unwrap();
            assert_eq!([19, 20].map(|keys| store(keys).fits(Range::WHOLE, room)), [true, false]);
        });
    }

    #[test]
    fn a_node_with_very_many_records_of_a_range_reports_no_room() {
        with_cx(|cx| {
            let mut store = Store::default();
            let mut add = |number: usize| {
                store.insert(Slot::of(Table::HOME, &number.to_be_bytes()), None, Record::default());
                (number >= MAX_COUNTED - 1).then(|| store.room(&cx, Range::WHOLE).is_some())
            };
            assert_eq!(Vec::from_iter((0..=MAX_COUNTED).filter_map(&mut add)), [true, false]);
        });
    }
}
