//! Deletes all keys, or those with a prefix.

use rs2p_base::Error;
use rs2p_mesh::Context;
use rs2p_wire::Value;

use super::SyncSocket;
use crate::options::WriteOptions;
use crate::replica::Replica;

impl SyncSocket {
    /// Deletes all keys, one after the other, and returns their number. Keys that are set meanwhile can stay.
    /// If the future is dropped, some of the keys may be deleted.
    ///
    /// # Errors
    /// As [`set`](Self::set), for the first key that fails; the keys before it are deleted. With
    /// [`force`](Self::force), leases of other nodes are no obstacle.
    pub async fn clear(&self) -> Result<usize, Error> {
        self.clear_prefix("").await
    }

    /// As [`clear`](Self::clear), for the keys that begin with a prefix.
    ///
    /// # Errors
    /// As [`clear`](Self::clear).
    pub async fn clear_prefix(&self, prefix: impl AsRef<[u8]>) -> Result<usize, Error> {
        self.joined().await?;
        let (mut keys, options) = (self.keys_with(prefix), self.options(WriteOptions::new()));
        let (mut deleted, mut changes) = (0, 0);
        while let Some(key) = keys.next().await.transpose()? {
            let delete = |sync: &mut Replica, cx: &mut Context<'_, Replica>| {
                if !sync.contains(&key) {
                    return Ok(0);
                }
                sync.write(cx, &key, &Value::Nil, &options).map(|()| 1)
            };
            let (count, so_far) = self.make(delete).await?;
            deleted += count;
            changes = so_far;
        }
        self.saved(changes).wait().await?;
        Ok(deleted)
    }
}
