//! Deltas that also remove entries.

use rs2p_base::Error;
use rs2p_mesh::IntoEntries;
use rs2p_wire::Value;

use super::SyncSocket;
use crate::options::WriteOptions;

impl SyncSocket {
    /// Removes some entries of the map that a key holds, and sets others: see [`Replica::patch`](crate::Replica::patch).
    /// Other entries stay as they are, also if another node has changed them meanwhile. Waits and cancels as
    /// [`set`](Self::set).
    ///
    /// ```
    /// # async fn replace(node: rs2p_sync::SyncSocket) -> Result<(), rs2p_sync::Error> {
    /// node.patch("admins", [("cy".into(), true.into())], ["eve".into()]).await
    /// # }
    /// ```
    ///
    /// # Errors
    /// It only removes entries, and there is no such key; or as [`apply_delta`](Self::apply_delta).
    pub async fn patch<Form>(
        &self,
        key: impl AsRef<[u8]>,
        entries: impl IntoEntries<Form>,
        removed: impl IntoIterator<Item = Value>,
    ) -> Result<(), Error> {
        let (entries, removed) = (entries.into_entries()?, Vec::from_iter(removed));
        let (key, options) = (key.as_ref(), self.options(WriteOptions::new()));
        self.write(|sync, cx| sync.writer(cx).patch(cx, key, (&entries, &removed), &options)).await
    }
}
