//! Reads of several keys at once.

use rs2p_base::Error;
use rs2p_wire::Value;

use super::SyncSocket;

impl SyncSocket {
    /// The values of several keys, in the order of the keys. They are of one moment, so they show all of an
    /// [`update`](Self::update) or nothing.
    ///
    /// # Errors
    /// The node has stopped, or [may lack](Self::gap) one of them.
    pub fn get_many(
        &self,
        keys: impl IntoIterator<Item = impl AsRef<[u8]>>,
    ) -> Result<Vec<Option<Value>>, Error> {
        // The caller's iterator must not run while the node is locked.
        let keys = Vec::from_iter(keys);
        let keys = Vec::from_iter(keys.iter().map(AsRef::as_ref));
        self.sync.read(|sync| {
            let get =
                |key| sync.get(key).map_or_else(|| self.absent(sync), |value| Ok(Some(value)));
            keys.iter().map(get).collect()
        })?
    }
}
