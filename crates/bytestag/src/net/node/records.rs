//! Signed records on a running node.

use std::time::Duration;

use rs2p_base::{Error, NodeId};
use rs2p_kad::Key;
use rs2p_net::Stopped;

use super::{DhtNode, SaveError};
use crate::event::{DhtEvent, FoundRecords, RecordCopies};

impl DhtNode {
    /// Returns the id under which this node signs records: see [`DhtNodeBuilder::identity`](crate::DhtNodeBuilder::identity).
    #[must_use]
    pub fn author(&self) -> NodeId {
        self.identity.id()
    }

    /// Signs and publishes a record, which replaces this author's earlier one under `key`.
    ///
    /// The node renews the record while it runs, and with a store also after a restart. Otherwise
    /// the record expires within `lifetime`. Dropping the future does not cancel the operation.
    ///
    /// ```
    /// use rs2p_bytestag::{DhtNode, SignedRecord};
    ///
    /// # async fn example(author: DhtNode, reader: DhtNode) -> Result<(), rs2p_bytestag::Error> {
    /// let key = SignedRecord::key_of("latest release");
    /// author.set_record(key, "1.4.2", SignedRecord::MAX_LIFETIME).await?;
    /// let found = reader.records(key, Some(author.author())).await?;
    /// assert_eq!(found.records[0].value(), b"1.4.2");
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Fails if the value or the lifetime exceeds the limits of a [`SignedRecord`](crate::SignedRecord),
    /// or no other node accepts the record. In the last case, the node retries in the background.
    pub async fn set_record(
        &self,
        key: Key,
        value: impl AsRef<[u8]>,
        lifetime: Duration,
    ) -> Result<RecordCopies, Error> {
        let value = value.as_ref();
        self.saved(self.request(|dht, now| dht.set_record(now, key, value, lifetime)).await?).await
    }

    /// Removes this author's record under `key` from the network, and stops renewing it.
    ///
    /// # Errors
    /// Fails if no other node accepts the removal. The node then retries in the background.
    pub async fn remove_record(&self, key: Key) -> Result<RecordCopies, Error> {
        self.saved(self.request(|dht, now| dht.remove_record(now, key)).await?).await
    }

    /// Reads the newest record of `author` under `key`, or lists that of each author. Cancel safe.
    ///
    /// Anyone can add to a list, and a holder keeps 64 authors of it. That limit does not affect a
    /// read with an author.
    ///
    /// # Errors
    /// Fails if no record was found, but too few nodes have answered to rule one out.
    pub async fn records(&self, key: Key, author: Option<NodeId>) -> Result<FoundRecords, Error> {
        match self.request(|dht, now| dht.records(now, key, author)).await? {
            DhtEvent::RecordsFound { result, .. } => Ok(result?),
            _ => Err(Stopped.into()),
        }
    }

    async fn saved(&self, event: DhtEvent) -> Result<RecordCopies, Error> {
        let DhtEvent::RecordSet { result, .. } = event else { return Err(Stopped.into()) };
        // A record that other nodes have can wait for the disk.
        if let Some(writer) = &self.writer
            && let (Err(_), Err(problem)) = (&result, self.on_runtime(writer.flush()).await)
        {
            return Err(SaveError::Unsaved(problem).into());
        }
        Ok(result?)
    }
}
