//! What outlives a node: its records.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use rs2p_wire::{Value, read_values, write_values};
use thiserror::Error;

use crate::encoding::{
    FORMAT, OWN_FILE, RecordError, read_patch, read_record, term_of_format_1, write_patch,
    write_record,
};
use crate::journal::{BATCH, key_of, name_of};
use crate::key::{Key, to_bytes};
use crate::merge_rule::join;
use crate::merkle::Part;
use crate::record::Record;
use crate::replica::Replica;
use crate::source::Source;

/// What has changed since it was last asked for. Written to disk in one transaction, it is what
/// [`Replica::restore`] reads.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Changes {
    /// Keys and their records; `None` for those of which nothing is known any more. A large map also has
    /// records under other names.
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
        let keys = self.store.table.keys_where(|_| true);
        keys.iter().for_each(|key| self.store.journal.note(key));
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
            changes.records.push((name_of(&key, None), Some(write_record(&record))));
        }
        Changes { memory: self.memory(), ..changes }
    }

    /// As [`take_changes`](Self::take_changes), with only some of the [deferred](crate::journal) records.
    pub(crate) fn take_batch(&mut self) -> Changes {
        let table = &mut self.store.table;
        let mut records = Vec::new();
        for key in self.store.journal.take() {
            table.undefer(&key);
            records.push((name_of(&key, None), table.get(&key).as_ref().map(write_record)));
            records.extend(
                self.store.journal.end_log(&key).map(|row| (name_of(&key, Some(row)), None)),
            );
        }
        for (key, row, patch) in self.store.journal.take_logged() {
            records.push((name_of(&key, Some(row)), Some(write_patch(&patch))));
        }
        let (end, mut bytes) = (records.len() + BATCH, 0);
        while records.len() < end
            && bytes < BATCH_BYTES
            && let Some((key, record)) = table.pop_deferred()
        {
            bytes += record.sent_size(&key);
            records.push((name_of(&key, None), Some(write_record(&record))));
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
        ])
    }

    /// All that is known of a key now, in the format of [`take_changes`](Self::take_changes): nodes that know the
    /// same return the same bytes. `None` if nothing is known, not even a deletion.
    #[must_use]
    pub fn record(&self, key: impl AsRef<[u8]>) -> Option<Vec<u8>> {
        Some(write_record(&self.store.table.get(key.as_ref())?))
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
        let (mut read, mut logs) = (Vec::new(), BTreeMap::<Key, Vec<_>>::new());
        let (owners, leasing) = (&mut self.store.owners, self.store.config.leasing);
        for (name, bytes) in records {
            let (key, row) = key_of(&name);
            let error = |reason| RestoreError { key: to_bytes(key), reason };
            if let Some(row) = row {
                let patch = read_patch(key, &bytes, owners, &OWN_FILE);
                let patch = patch.ok_or_else(|| error(RecordError::Unknown))?;
                logs.entry(key.into()).or_default().push((row, Arc::new(patch)));
            } else {
                let (record, has_expired) =
                    read_record(key, &bytes, owners, leasing).map_err(error)?;
                read.push((Key::from(key), record, has_expired));
            }
        }
        for (key, log) in logs {
            log.iter().for_each(|(row, patch)| self.store.journal.on_logged(&key, *row, patch));
            let record = Record::of_parts(None, log.into_iter().map(|(_, it)| it), Source::OWN);
            read.extend(record.map(|record| (key, record, false)));
        }
        for (key, mut record, has_expired) in read {
            if has_expired {
                // So that the value leaves the file.
                record.expire(&key);
                self.store.journal.note(&key);
            }
            if self.store.journal.has_log(&key) {
                let Some(joined) = join(&key, self.store.table.get(&key).as_ref(), &record) else {
                    continue;
                };
                record = joined.record;
            }
            // Whose it is shows when the node has an id.
            self.store.dates.note(record.latest(), true);
            if record.is_merged {
                self.store.merged.insert(key.clone(), 0);
            }
            self.store.table.insert(key, record);
        }
        self.clock_repair.has_restored = self.store.table.oldest_expired().is_some();
        self.store.locked = read_locked(memory, 3);
        // Earlier releases wrote fewer values.
        let read =
            |bytes| (3..=5).rev().find_map(|count| read_values(bytes, count, &OWN_FILE).ok());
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
        }
        Ok(())
    }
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
