//! The operator's decision about old records that the network may have deleted.

use bytes::Bytes;
use rs2p_base::Error;
use rs2p_wire::Value;

use super::SyncSocket;
use crate::replica::Replica;

impl SyncSocket {
    /// Up to `limit` keys whose records this node sends to no peer, because the network may have deleted them: see
    /// [`Replica::withheld`].
    ///
    /// # Errors
    /// The node has stopped.
    pub fn withheld(&self, limit: usize) -> Result<Vec<Bytes>, Error> {
        Ok(self.sync.read(|sync| sync.withheld(limit))?)
    }

    /// As [`withheld`](Self::withheld), with the values. That of a map has only the entries that are withheld.
    ///
    /// # Errors
    /// The node has stopped.
    pub fn withheld_items(&self, limit: usize) -> Result<Vec<(Bytes, Value)>, Error> {
        Ok(self.sync.read(|sync| sync.withheld_items(limit))?)
    }

    /// Writes all [withheld](Self::withheld) records again, so that they return on all nodes. Returns how many.
    /// Cancel safe: the remaining ones stay withheld.
    ///
    /// # Errors
    /// As [`set`](Self::set), but not because of a lease.
    pub async fn offer_withheld(&self) -> Result<usize, Error> {
        let mut all = 0;
        loop {
            let (offered, count) = self.make(Replica::offer_withheld).await?;
            if offered == 0 {
                self.saved(count).wait().await?;
                return Ok(all);
            }
            all += offered;
            tokio::task::yield_now().await;
        }
    }

    /// Removes all [withheld](Self::withheld) records from this node, and returns how many. Other nodes are not
    /// changed. A map keeps its other entries. Cancel safe.
    ///
    /// # Errors
    /// [`NotCompared`](crate::WriteError::NotCompared), and nothing was removed; the node has stopped, or cannot write its store.
    pub async fn drop_withheld(&self) -> Result<usize, Error> {
        self.write(Replica::drop_withheld).await
    }
}
