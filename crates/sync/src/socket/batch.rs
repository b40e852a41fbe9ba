//! Reads and writes of several keys at once.

use bytes::Bytes;
use rs2p_wire::Value;

use super::{SyncError, SyncSocket};
use crate::options::WriteOptions;

impl SyncSocket {
    /// The values of several keys, in the order of the keys. They are of one moment, so they show all of an
    /// [`update`](Self::update) or nothing.
    ///
    /// # Errors
    /// The node has stopped, or [may lack](Self::gap) one of them.
    pub fn get_many(
        &self,
        keys: impl IntoIterator<Item = impl AsRef<[u8]>>,
    ) -> Result<Vec<Option<Value>>, SyncError> {
        // The caller's iterator must not run while the node is locked.
        let keys = Vec::from_iter(keys);
        let keys = Vec::from_iter(keys.iter().map(AsRef::as_ref));
        self.sync.read(|sync| {
            let get =
                |key| sync.get(key).map_or_else(|| self.absent(sync), |value| Ok(Some(value)));
            keys.iter().map(get).collect()
        })?
    }

    /// As [`update`](Self::update), with options for all keys.
    ///
    /// # Errors
    /// As [`update`](Self::update).
    pub async fn update_with<K: AsRef<[u8]>, V: Into<Value>>(
        &self,
        items: impl IntoIterator<Item = (K, V)>,
        options: WriteOptions,
    ) -> Result<(), SyncError> {
        let items = items.into_iter();
        let items = items.map(|(key, value)| (Bytes::copy_from_slice(key.as_ref()), value.into()));
        let (items, options) = (items.collect(), self.options(options));
        self.write(|sync, cx| sync.writer(cx).update(cx, &items, &options)).await
    }
}
