//! Persistent state: the records of a node, and its replica groups.

use std::collections::BTreeMap;
use std::convert::Infallible;

use bytes::Bytes;
use rs2p_wire::{Frame, IdEncoding, MainFlag, Message, MessageWriter};
use thiserror::Error;

use super::migration::read_format_1;
use super::promises::Promises;
use super::store::Store;
use crate::space::{Range, Record, Slot, UNLIMITED, Wire};

/// Entries of a [`Storage`] by their names; `None` for those that are to be removed.
pub type StorageChanges = Vec<(Bytes, Option<Vec<u8>>)>;

/// Keeps a node's records across restarts: [`MemoryStorage`] for simulations, `rs2p_store::Store`
/// for a file, or your own type.
///
/// A running node has all records in memory. It reads its storage once at the start, and then only
/// writes changes.
pub trait Storage {
    /// The error of reads and writes.
    type Error: std::error::Error;

    /// All records.
    ///
    /// # Errors
    /// They cannot be read.
    fn records(&self) -> Result<Vec<(Bytes, Vec<u8>)>, Self::Error>;

    /// Applies all changes atomically. `None` removes an entry.
    ///
    /// # Errors
    /// They cannot be written.
    fn write(&mut self, changes: StorageChanges) -> Result<(), Self::Error>;
}

/// Records in memory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemoryStorage(BTreeMap<Bytes, Vec<u8>>);

impl Storage for MemoryStorage {
    type Error = Infallible;

    fn records(&self) -> Result<Vec<(Bytes, Vec<u8>)>, Infallible> {
        Ok(self.0.iter().map(|(name, record)| (name.clone(), record.clone())).collect())
    }

    fn write(&mut self, changes: StorageChanges) -> Result<(), Infallible> {
        for (name, record) in changes {
            match record {
                Some(record) => self.0.insert(name, record),
                None => self.0.remove(&name),
            };
        }
        Ok(())
    }
}

/// An entry of a storage cannot be read. Nothing was restored.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error(
    "the record {name:x} is corrupt or from a later version of rs2p: use that version, or another store"
)]
pub struct RestoreError {
    /// The name of the entry.
    pub name: Bytes,
}

impl Record {
    /// Decodes an entry of a [`Storage`]. `None` if it is corrupt, or contains something else.
    #[must_use]
    pub fn from_stored(name: &[u8], bytes: &[u8]) -> Option<(Slot, Self)> {
        Some((Slot::from_bytes(name)?, decode(bytes)?))
    }
}

/// The entries that have changed since the last call, or `all`.
pub(super) fn take_changes(
    store: &mut Store,
    promises: &mut Promises,
    all: bool,
) -> StorageChanges {
    let mut slots = store.take_unsaved();
    if all {
        slots.extend(store.iter(Range::WHOLE, None).map(|(slot, _)| slot));
    }
    let records = slots.into_iter().map(|slot| (name_of(slot), store.get(slot).and_then(encode)));
    let groups = (promises.take_changed() || all)
        .then(|| (Bytes::from_static(GROUPS), encode(&promises.report(Range::WHOLE))));
    records.chain(groups).collect()
}

/// Returns the changes that bring the storage to the current format.
pub(super) fn restore(
    store: &mut Store,
    promises: &mut Promises,
    entries: impl IntoIterator<Item = (Bytes, Vec<u8>)>,
) -> Result<StorageChanges, RestoreError> {
    let (mut records, mut groups, mut migration) = (Vec::new(), Vec::new(), Vec::new());
    for (name, bytes) in entries {
        if name == GROUPS {
            groups = decode(&bytes).ok_or(RestoreError { name })?;
        } else if let Some(record) = Record::from_stored(&name, &bytes) {
            records.push(record);
        } else if let Some((slot, record)) = read_format_1(&name, &bytes) {
            migration.extend([(name, None), (name_of(slot), encode(&record))]);
            records.push((slot, record));
        } else {
            return Err(RestoreError { name });
        }
    }
    records.into_iter().for_each(|(slot, record)| store.insert(slot, record));
    promises.restore(groups);
    // They are saved already.
    store.take_unsaved();
    promises.take_changed();
    Ok(migration)
}

fn name_of(slot: Slot) -> Bytes {
    Bytes::copy_from_slice(&slot.to_bytes())
}

/// An entry is a frame without a sender: it has the encoding of messages, and a checksum.
fn encode(value: &impl Wire) -> Option<Vec<u8>> {
    let mut writer = MessageWriter::new(MainFlag::Whisper, IdEncoding::Bin, "", 0, 1);
    value.write(&mut writer);
    writer.finish(&UNLIMITED).ok().map(|message| Bytes::from(message).into())
}

fn decode<T: Wire>(bytes: &[u8]) -> Option<T> {
    let message =
        Message::parse(Frame::decode(Bytes::copy_from_slice(bytes), &UNLIMITED).ok()?).ok()?;
    T::read(message.elements(&UNLIMITED).ok()?.next()?)
}

/// The name of the entry with the replica groups.
pub(crate) const GROUPS: &[u8] = b"groups";
