//! Storage backends for the bytes of values.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::codec::value::ValueId;
use crate::dht::values::Record;
use crate::error::ContentsError;

/// A storage backend for values: memory ([`MemoryContents`]), a file
/// ([`DiskContents`](crate::DiskContents)), or a custom implementation.
///
/// The backend only holds bytes; the node decides what to store and for how long. Calls block the
/// node, so they should return within a few milliseconds and move slow work to a thread.
pub trait Contents: Send {
    /// Returns the records of the values stored before the node started.
    ///
    /// # Errors
    /// Fails if the records cannot be read.
    fn records(&self) -> Result<Vec<(ValueId, Record)>, ContentsError>;

    /// Returns the bytes of a value, or `None` if it is not stored.
    ///
    /// # Errors
    /// Fails if the bytes cannot be read.
    fn read(&self, id: &ValueId) -> Result<Option<Bytes>, ContentsError>;

    /// Stores a value with its record. If `value` is `None`, replaces only the record.
    ///
    /// # Errors
    /// Fails if the value cannot be stored, for example for lack of space.
    fn write(
        &mut self,
        id: &ValueId,
        record: &Record,
        value: Option<&Bytes>,
    ) -> Result<(), ContentsError>;

    /// Removes a value.
    fn remove(&mut self, id: &ValueId);
}

/// An in-memory backend, whose values are lost when the node stops.
#[derive(Clone, Debug, Default)]
pub struct MemoryContents(BTreeMap<ValueId, Bytes>);

impl Contents for MemoryContents {
    fn records(&self) -> Result<Vec<(ValueId, Record)>, ContentsError> {
        Ok(Vec::new())
    }

    fn read(&self, id: &ValueId) -> Result<Option<Bytes>, ContentsError> {
        Ok(self.0.get(id).cloned())
    }

    fn write(
        &mut self,
        id: &ValueId,
        _: &Record,
        value: Option<&Bytes>,
    ) -> Result<(), ContentsError> {
        if let Some(value) = value {
            self.0.insert(*id, value.clone());
        }
        Ok(())
    }

    fn remove(&mut self, id: &ValueId) {
        self.0.remove(id);
    }
}

/// A read-only source of values that are stored elsewhere, such as the parts of shared files.
pub trait Library: Send + Sync {
    /// Returns the bytes of a value, or `None` if they are no longer available.
    ///
    /// # Errors
    /// Fails if the bytes cannot be read.
    fn read(&self, id: &ValueId) -> Result<Option<Bytes>, ContentsError>;
}

/// No values.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct EmptyLibrary;

impl Library for EmptyLibrary {
    fn read(&self, _: &ValueId) -> Result<Option<Bytes>, ContentsError> {
        Ok(None)
    }
}

impl EmptyLibrary {
    pub(crate) fn shared() -> Arc<dyn Library> {
        Arc::new(Self)
    }
}
