//! Export, import and backup of a running node.

#[cfg(feature = "net")]
use std::path::PathBuf;

use rs2p_base::Time;
use rs2p_base::net::Stopped;
#[cfg(feature = "net")]
use rs2p_mesh::SaveError;
use rs2p_mesh::{Context, SendError};
use rs2p_wire::Value;

use super::{SyncError, SyncSocket};
use crate::error::WriteError;
use crate::replica::Replica;
use crate::replica::export::{Gap, Imported, Page};

impl SyncSocket {
    /// Some entries, for reading a large dictionary with little memory: see [`Replica::page`].
    ///
    /// ```
    /// # fn example(node: rs2p_sync::SyncSocket) -> Result<(), rs2p_sync::Stopped> {
    /// let mut after = None;
    /// loop {
    ///     let page = node.page(after.as_deref())?;
    ///     for (key, entry) in page.entries {
    ///         println!("{key:?} = {}", entry.value);
    ///     }
    ///     let Some(next) = page.next else { break };
    ///     after = Some(next);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The node has stopped.
    pub fn page(&self, after: Option<&[u8]>) -> Result<Page, Stopped> {
        self.sync.read(|sync| sync.page(after))
    }

    /// Why this node may lack records of its network: see [`Replica::gap`].
    ///
    /// # Errors
    /// The node has stopped.
    pub fn gap(&self) -> Result<Option<Gap>, Stopped> {
        self.sync.read(Replica::gap)
    }

    /// Writes an exported record: see [`Replica::import`]. Waits while the send queues of peers are full.
    /// Call [`caught_up`](Self::caught_up) before the first record, and [`save`](Self::save) after the last.
    /// Cancel safe: the key was set, or it was not.
    ///
    /// # Errors
    /// As [`set`](Self::set), but not because of the disk.
    pub async fn import(
        &self,
        key: impl AsRef<[u8]>,
        value: &Value,
        expiry: Option<Time>,
    ) -> Result<Imported, SyncError> {
        let key = key.as_ref();
        let attempt = |sync: &mut Replica, cx: &mut Context<'_, Replica>| match sync.import(
            cx,
            key,
            value,
            expiry,
            self.forces,
        ) {
            Err(WriteError::Send(SendError::QueueFull(_))) => None,
            result => Some(result),
        };
        // A loop of imports must let the node's other tasks run.
        tokio::task::coop::consume_budget().await;
        Ok(self.sync.retry_when_flushed(attempt).await??)
    }

    /// Copies the node's store to a new file, as it is at one moment, and returns the size of the
    /// copy. It has all that the node had stored before the call, and the node's secret identity.
    /// To restore it, start a node with the copy as its store. Cancel safe: a copy that has begun
    /// is completed.
    ///
    /// # Errors
    /// The node has no store, or has stopped; the file exists, or cannot be written.
    #[cfg(feature = "net")]
    pub async fn backup(&self, path: impl Into<PathBuf>) -> Result<u64, SyncError> {
        self.mesh().backup(path).await.map_err(|error| match error {
            SaveError::Store(error) => SyncError::Backup(error),
            SaveError::Stopped(stopped) => stopped.into(),
            _ => SyncError::NoStore,
        })
    }

    /// The size of the node's store in bytes; `None` without a file.
    #[cfg(feature = "net")]
    #[must_use]
    pub fn store_size(&self) -> Option<u64> {
        self.mesh().store_size()
    }
}
