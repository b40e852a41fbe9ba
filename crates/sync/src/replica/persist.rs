//! What outlives a node: its records.

use std::collections::BTreeMap;

use bytes::Bytes;
use rs2p_wire::{Value, read_values, write_values};
use thiserror::Error;

use crate::encoding::{
    FORMAT, OWN_FILE, RecordError, Row, Target, key_of, name_of, read_row, term_of_format_1,
    write_overlay, write_record, write_summary,
};
use crate::journal::BATCH;
use crate::key::{Key, is_reserved, overlay_key, to_bytes, user_key};
use crate::merkle::Part;
use crate::record::Record;
use crate::replica::Replica;
use crate::table::Table;

/// What has changed since it was last asked for. Written to disk in one transaction, it is what
/// [`Replica::restore`] reads.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Changes {
    /// Keys and their records; `None` for those of which nothing is known any more. A key that deltas or `expire` have
    /// changed also has records under other names.
    pub records: Vec<(Bytes, Option<Vec<u8>>)>,
    /// What the node remembers beside its records.
    pub memory: Vec<u8>,
    /// How many changes there have been in all: see [`Replica::change_count`].
    pub count: u64,
}

/// A record on disk cannot be read. Nothing was restored.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("the record of the key {key:?} cannot be read: {reason}")]
pub struct RestoreError {
    /// Whose record it is.
    pub key: Bytes,
    /// What is wrong with it.
    pub reason: RecordError,
}

/// A batch takes no further deferred record once it has so many bytes of them.
const BATCH_BYTES: usize = 4 << 20;

impl Replica {
    /// From now on, changes are kept until [`take_changes`](Self::take_changes) returns them.
    pub fn keep_changes(&mut self) {
        self.store.journal.keep();
    }

    /// All records have changed: the file was lost.
    #[cfg(feature = "net")]
    pub(crate) fn note_all(&mut self) {
        for key in self.store.table.records_where(|_| true) {
            self.store.journal.note(&key);
        }
        for key in self.store.table.keys_where(|record| record.overlay.is_some()) {
            self.store.journal.note(&overlay_key(&key).into());
        }
    }

    /// How many changes there have been. A write is among those that
    /// [`take_changes`](Self::take_changes) gives when their count has reached what this said just
    /// after the write.
    #[must_use]
    pub fn change_count(&self) -> u64 {
        self.store.journal.noted()
    }

    /// What has changed since it was last asked for.
    #[must_use]
    pub fn take_changes(&mut self) -> Changes {
        let mut changes = self.take_batch();
        while let Some((key, record)) = self.store.table.pop_deferred() {
            changes.records.push((name_of(&key), record.base().map(write_record)));
        }
        Changes { memory: self.memory(), ..changes }
    }

    /// As [`take_changes`](Self::take_changes), with only some of the [deferred](crate::journal) records.
    pub(crate) fn take_batch(&mut self) -> Changes {
        let table = &mut self.store.table;
        let mut records =
            Vec::from_iter(self.store.journal.obsolete.drain(..).map(|row| (row, None)));
        for key in self.store.journal.take() {
            table.undefer(&key);
            records.push((name_of(&key), row(table, &key)));
        }
        let (end, mut bytes) = (records.len() + BATCH, 0);
        while records.len() < end
            && bytes < BATCH_BYTES
            && let Some((key, record)) = table.pop_deferred()
        {
            bytes += record.sent_size(&key);
            records.push((name_of(&key), record.base().map(write_record)));
        }
        Changes { records, memory: self.memory(), count: self.store.journal.noted() }
    }

    /// What the node remembers beside its records.
    fn memory(&self) -> Vec<u8> {
        let store = &self.store;
        write_values(&[
            FORMAT.into(),
            store.synced.into(),
            store.forgotten.into(),
            write_locked(&store.locked),
            store.horizons(),
            store.dates.to_saved(),
        ])
    }

    /// All that is known of a key now: nodes that know the same return the same bytes. `None` if nothing is known, not even
    /// a deletion. Unless deltas or `expire` have changed the key, it is in the format of [`take_changes`](Self::take_changes).
    #[must_use]
    pub fn record(&self, key: impl AsRef<[u8]>) -> Option<Vec<u8>> {
        let (table, key) = (&self.store.table, key.as_ref());
        let record = table.get(key)?;
        Some(match record.overlay {
            Some(_) => write_summary(&record, table.entries_of(key).map(|(_, entry)| entry)),
            None => write_record(&record),
        })
    }

    /// Restores what [`take_changes`](Self::take_changes) has returned before the node was restarted, in this
    /// or an earlier format. To be called before the node starts. If the node signs, it signs unsigned records
    /// as its own.
    ///
    /// It can be called several times, each with some of the records. Pass the `memory` to the last call.
    ///
    /// # Errors
    /// A record cannot be read. Nothing was restored then.
    pub fn restore(
        &mut self,
        memory: Option<&[u8]>,
        records: impl IntoIterator<Item = (Bytes, Vec<u8>)>,
    ) -> Result<(), RestoreError> {
        let (owners, leasing) = (&mut self.store.owners, self.store.config.leasing);
        let mut read = Vec::new();
        for (name, bytes) in records {
            let key = Key::from(key_of(&name));
            let row = read_row(user_key(&key), &bytes, owners, leasing)
                .map_err(|reason| RestoreError { key: to_bytes(user_key(&key)), reason })?;
            let obsolete = (name != name_of(&key)).then_some(name);
            read.push((key, row, obsolete));
        }
        self.load(read);
        self.clock_repair.has_restored = self.store.table.oldest_expired().is_some()
            || self.store.table.tree.slots.has_overlays();
        self.store.locked = read_locked(memory, 3);
        // Earlier releases wrote fewer values.
        let read =
            |bytes| (3..=6).rev().find_map(|count| read_values(bytes, count, &OWN_FILE).ok());
        let memory = memory.and_then(read);
        if let Some([format, synced, forgotten, rest @ ..]) = memory.as_deref() {
            // Otherwise, the first comparison would compute all hashes under the node's lock.
            self.store.table.tree.hash(Part::ALL);
            self.store.synced = synced.as_u64().unwrap_or(0);
            self.store.forgotten = match (format.as_u64(), forgotten.as_u64().unwrap_or(0)) {
                // It is the time of the deletion there.
                (Some(1), second @ 1..) => {
                    let end = second.saturating_mul(1_000).saturating_add(999);
                    term_of_format_1(end, second, self.store.config.leasing)
                }
                (_, term) => term,
            };
            self.store.restore_horizons(rest.get(1));
            self.store.dates.restore(rest.get(2));
        }
        Ok(())
    }

    /// Each row comes with its key, and with its name if that is obsolete.
    fn load(&mut self, rows: Vec<(Key, Row, Option<Bytes>)>) {
        let Self { store, loader, .. } = self;
        let mut migrated = Vec::new();
        for (key, mut row, obsolete) in rows {
            store.journal.obsolete.extend(obsolete);
            match &mut row {
                Row::Record { record, has_expired: true } => {
                    // So that the value leaves the file.
                    record.expire(&key);
                    store.journal.note(&key);
                }
                Row::History { .. } => migrated.push(key.clone()),
                _ => {}
            }
            let has_overlay = || store.table.get(&key).is_some_and(|held| held.overlay.is_some());
            match row {
                Row::Record { record, .. } if !is_reserved(&key) && !has_overlay() => {
                    // Whose it is shows when the node has an id.
                    store.dates.note(record.latest(), true);
                    store.table.insert(key, record);
                }
                row => loader.add(key, row),
            }
        }
        for (key, has_shrunk) in loader.finish(&mut store.table) {
            store.dates.note(store.table.get(&key).map_or(0, |record| record.latest()), true);
            if has_shrunk {
                store.journal.stale.insert(key);
            }
        }
        migrated.dedup();
        for key in migrated {
            let entries = store.table.entries_of(&key).map(|(key, _)| key);
            store.journal.rewrite(entries.chain([overlay_key(&key).into(), key.clone()]));
        }
    }
}

/// What the store keeps under the key of a user, of an overlay, or of an entry.
fn row(table: &Table, key: &[u8]) -> Option<Vec<u8>> {
    let map = user_key(key);
    if is_reserved(key) && *key == overlay_key(map) {
        return Some(write_overlay(&*table.get(map)?.overlay?, Target::Store));
    }
    table.get(key).as_ref().and_then(Record::base).map(write_record)
}

/// The locks in use: 16 bytes for each, the position of its key and the end of its lease.
fn write_locked(locked: &BTreeMap<u64, u64>) -> Value {
    let numbers = locked.iter().flat_map(|(lock, end)| [*lock, *end]);
    Value::Binary(numbers.flat_map(u64::to_be_bytes).collect())
}

/// The locks in use, from the value with this index. Earlier releases have not written it.
fn read_locked(memory: Option<&[u8]>, index: u32) -> BTreeMap<u64, u64> {
    let value = memory.and_then(|bytes| read_values(bytes, index + 1, &OWN_FILE).ok()?.pop());
    let Some(Value::Binary(bytes)) = value else { return BTreeMap::new() };
    let pairs = bytes.as_chunks().0.iter().map(|pair| u128::from_be_bytes(*pair));
    pairs.map(|pair| ((pair >> 64) as u64, pair as u64)).collect()
}
