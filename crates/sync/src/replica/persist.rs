//! What outlives a node: its records.

use std::collections::BTreeMap;

use bytes::Bytes;
use rs2p_base::Signature;
use rs2p_wire::{
    Element, IdEncoding, Limits, MessageError, RawValue, Value, read_values, write_values,
};
use thiserror::Error;

use crate::journal::BATCH;
use crate::key::to_bytes;
use crate::merkle::Part;
use crate::migration::term_of_format_1;
use crate::owner::Owner;
use crate::record::{Expired, Record};
use crate::replica::Replica;
use crate::source::Source;
use crate::stamp::Stamp;

/// What has changed since it was last asked for. Written to disk in one transaction, it is what
/// [`Replica::restore`] reads.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Changes {
    /// Keys and their records; `None` for those of which nothing is known any more.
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

/// What is wrong with a record.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum RecordError {
    /// It cannot be read.
    #[error(transparent)]
    Encoding(#[from] MessageError),
    /// It is of a later version, or none at all.
    #[error("it is not of a form that this version knows")]
    Unknown,
}

/// A node reads back whatever it has written.
pub(super) const OWN_FILE: Limits =
    Limits { frame: u32::MAX, decompressed: u32::MAX, depth: Limits::MAX_DEPTH, items: u32::MAX };

/// The format of records.
const FORMAT: u64 = 2;
/// The format of a record that [waits for a signature](Record::is_merged). Its fields are the same.
const MERGED: u64 = 3;
/// [`FORMAT`] with a twelfth field: [`Record::chosen`].
const CHOSEN: u64 = 4;
/// The format of an expired record: as [`CHOSEN`], with its digest in place of the value, and
/// [`Expired::is_signed`] as the eleventh field.
const EXPIRED: u64 = 5;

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
            changes.records.push((to_bytes(&key), Some(write_record(&record))));
        }
        Changes { memory: self.memory(), ..changes }
    }

    /// As [`take_changes`](Self::take_changes), with only some of the [deferred](crate::journal) records.
    pub(crate) fn take_batch(&mut self) -> Changes {
        let table = &mut self.store.table;
        let mut records = Vec::new();
        for key in self.store.journal.take() {
            table.undefer(&key);
            records.push((to_bytes(&key), table.get(&key).as_ref().map(write_record)));
        }
        let (end, mut bytes) = (records.len() + BATCH, 0);
        while records.len() < end
            && bytes < BATCH_BYTES
            && let Some((key, record)) = table.pop_deferred()
        {
            bytes += record.size(&key);
            records.push((to_bytes(&key), Some(write_record(&record))));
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
        Some(write_record(&Record { chosen: 0, ..self.store.table.get(key.as_ref())? }))
    }

    /// Restores what [`take_changes`](Self::take_changes) has returned before the node was restarted, in this
    /// or an earlier format. To be called before the node starts. If the node signs, it signs unsigned records
    /// as its own.
    ///
    /// # Errors
    /// A record cannot be read. Nothing was restored then.
    pub fn restore(
        &mut self,
        memory: Option<&[u8]>,
        records: impl IntoIterator<Item = (Bytes, Vec<u8>)>,
    ) -> Result<(), RestoreError> {
        let mut read = Vec::new();
        for (key, bytes) in records {
            match self.read_record(&bytes) {
                Ok((record, has_expired)) => read.push((key, record, has_expired)),
                Err(reason) => return Err(RestoreError { key, reason }),
            }
        }
        for (key, mut record, has_expired) in read {
            if has_expired {
                // So that the value leaves the file.
                record.expire(&key);
                self.store.journal.note(&key[..].into());
            }
            // Whose it is shows when the node has an id.
            self.store.dates.note(record.stamp.time, true);
            if record.is_merged {
                self.store.merged.insert(key[..].into(), 0);
            }
            self.store.table.insert(key[..].into(), record);
        }
        self.store.dates.restored = self.store.dates.latest;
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

    /// A record, and whether it still has a value that has expired.
    pub(super) fn read_record(&mut self, bytes: &[u8]) -> Result<(Record, bool), RecordError> {
        // Its fields are no array, and the first one is the format.
        if bytes.first() == Some(&1) {
            let fields = RawValue::from_bytes(&[&[0x98], bytes].concat(), &OWN_FILE)?;
            return Ok((self.parse_format_1(&fields).ok_or(RecordError::Unknown)?, false));
        }
        let bytes = RawValue::from_bytes(bytes, &OWN_FILE)?;
        self.parse_record(&bytes).ok_or(RecordError::Unknown)
    }

    /// `None`: it is of another format.
    fn parse_record(&mut self, record: &RawValue) -> Option<(Record, bool)> {
        let mut fields = record.element().as_array()?;
        let format = fields.next()?.as_u64()?;
        if !matches!((format, fields.len()), (FORMAT | MERGED, 10) | (CHOSEN | EXPIRED, 11)) {
            return None;
        }
        let (value, owner) = self.parse_write(&fields.next()?, &fields.next()?)?;
        let mut number = || fields.next()?.as_u64();
        let (term, start, time) = (number()?, number()?, number()?);
        let mut short = || u32::try_from(number()?).ok();
        let stamp =
            Stamp { term, start, owner, time, seq: short()?, lease: short()?, ttl: short()? };
        let mut record = Record::new(value, stamp, Source::OWN);
        record.is_merged = format == MERGED;
        record.signature = match fields.next()? {
            Element::Bin(bytes) => Some(Box::new(Signature::from_bytes(bytes.as_array()?))),
            _ => None,
        };
        let Element::Bool(flag) = fields.next()? else { return None };
        record.chosen = fields.next().map_or(Some(0), |chosen| chosen.as_u64())?;
        if format != EXPIRED {
            return Some((record, flag));
        }
        let digest = record.value.take()?;
        let Element::Bin(digest) = digest.element() else { return None };
        record.expired = Some(Expired { digest: *digest.as_array()?, is_signed: flag });
        Some((record, false))
    }

    fn parse_format_1(&mut self, record: &RawValue) -> Option<Record> {
        let mut fields = record.element().as_array()?.skip(1);
        let (value, owner) = self.parse_write(&fields.next()?, &fields.next()?)?;
        let mut number = || fields.next()?.as_u64();
        let (after, start, time) = (number()?, number()?, number()?);
        let mut short = || u32::try_from(number()?).ok();
        let (seq, lease) = (short()?, short()?);
        let term = term_of_format_1(after, time, self.store.config.leasing);
        let stamp = Stamp { term, start: start.min(time), owner, time, seq, lease, ttl: 0 };
        Some(Record::new(value, stamp, Source::OWN))
    }

    fn parse_write(
        &mut self,
        value: &Element<'_>,
        owner: &Element<'_>,
    ) -> Option<(Option<RawValue>, Owner)> {
        let value = (!matches!(value, Element::Nil)).then(|| RawValue::canonical(value));
        Some((value, self.store.owners.intern(owner.text_bytes()?, owner.encoding()?)?))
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

/// An array of eleven or twelve values.
fn write_record(record: &Record) -> Vec<u8> {
    let Stamp { term, start, owner, time, seq, lease, ttl } = &record.stamp;
    let owner = match (owner.encoding(), std::str::from_utf8(owner.text())) {
        (IdEncoding::Str, Ok(text)) => Value::from(text),
        _ => Value::from(owner.text()),
    };
    let signature = record.signature.as_ref().map(|signature| signature.to_bytes().to_vec());
    let format = match record.chosen {
        _ if record.is_expired() => EXPIRED,
        _ if record.is_merged => MERGED,
        0 => FORMAT,
        _ => CHOSEN,
    };
    let has_chosen = matches!(format, CHOSEN | EXPIRED);
    let mut bytes = vec![0x9b + u8::from(has_chosen), format as u8];
    // Otherwise the stamp doubles the buffer of a large value.
    bytes.reserve(record.value.as_ref().map_or(0, |value| value.len() + value.len().min(1_024)));
    match record.expired {
        Some(expired) => bytes.extend(write_values(&[expired.digest[..].into()])),
        None => bytes.extend(record.value.as_ref().map_or(&[0xc0][..], RawValue::as_bytes)),
    }
    bytes.extend(write_values(&[
        owner,
        (*term).into(),
        (*start).into(),
        (*time).into(),
        (*seq).into(),
        (*lease).into(),
        (*ttl).into(),
        signature.map_or(Value::Nil, Value::Binary),
        record.expired.is_some_and(|it| it.is_signed).into(),
    ]));
    if has_chosen {
        bytes.extend(write_values(&[record.chosen.into()]));
    }
    bytes
}
