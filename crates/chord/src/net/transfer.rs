//! Export, import and backup of a running node.

use std::path::PathBuf;

use rs2p_mesh::SaveError;
use rs2p_wire::Value;

use crate::config::Partition;
use crate::error::{Refusal, WriteError};
use crate::event::Acknowledgement;
use crate::net::error::ChordError;
use crate::net::pages::{self, Page};
use crate::net::socket::ChordSocket;
use crate::net::walk::{Query, Walk};
use crate::options::WriteOptions;
use crate::space::Signed;

impl ChordSocket {
    /// The keys and values that follow the key `after` on the ring, or the first ones: for callers
    /// that cannot keep an [`items`](Self::items) iteration between their requests. A page has up to
    /// 512 items, and fewer if values are large. Cancel safe.
    ///
    /// The pages are no snapshot. They contain each key once that exists from the first page to the
    /// last.
    ///
    /// # Errors
    /// As [`get`](Self::get), for the first that fails.
    pub async fn page(&self, after: Option<&[u8]>) -> Result<Page, ChordError> {
        pages::page(self, after, 512, PAGE_BYTES).await
    }

    /// As [`page`](Self::page), with up to 4,096 items and about `max_bytes`. Each page costs two to four round trips.
    #[doc(hidden)]
    pub async fn long_page(
        &self,
        after: Option<&[u8]>,
        max_bytes: usize,
    ) -> Result<Page, ChordError> {
        pages::page(self, after, 4_096, max_bytes.max(PAGE_BYTES)).await
    }

    /// Makes all later fencing tokens higher than those that any other ring has given out until now, as far as their
    /// clocks agree. Call it when applications move here from another ring, as `rs2p import` does before its first key.
    /// Locks that are held stay so. Cancel safe.
    ///
    /// # Errors
    /// As [`get`](Self::get), for the first owner that does not answer.
    pub async fn raise_tokens(&self) -> Result<(), ChordError> {
        // With availability, each token has the time.
        if self.status()?.partition == Partition::Availability {
            return Ok(());
        }
        let mut walk = Walk::new(self, &[], Query::TokensAbove(self.network_time()?));
        while walk.next().await?.is_some() {}
        Ok(())
    }

    /// Writes an exported item, as [`set_with`](Self::set_with) does. A [signed](Signed) record stays valid,
    /// whichever node imports it. Returns `None` if the ring has that record, or a later one. A
    /// write that times out is repeated twice. An item that [expires](Page::expiries) needs
    /// [`expire_at`](WriteOptions::expire_at). Begin an import with [`raise_tokens`](Self::raise_tokens).
    ///
    /// # Errors
    /// As [`set_with`](Self::set_with).
    pub async fn import(
        &self,
        key: impl AsRef<[u8]>,
        value: &Value,
        options: WriteOptions,
    ) -> Result<Option<Acknowledgement>, ChordError> {
        let key = key.as_ref();
        let mut result = self.set_with(key, value.clone(), options).await;
        // A long import should outlast a takeover, and writing the same value again does no harm.
        for _ in 0..RETRIES {
            if matches!(result, Err(ChordError::Write(WriteError::NotAcknowledged { .. }))) {
                match self.set_with(key, value.clone(), options).await {
                    // The earlier attempt can still take effect.
                    Err(ChordError::Write(WriteError::Busy(_) | WriteError::NotSent { .. })) => {}
                    repeated => result = repeated,
                }
            } else if matches!(result, Err(ChordError::Write(WriteError::NotSent { .. }))) {
                result = self.set_with(key, value.clone(), options).await;
            }
        }
        if let Err(ChordError::Write(WriteError::Refused(Refusal::Invalid))) = result
            && let Some(new) = Signed::verify(key, value)
            && let Some(stored) = self.get(key).await?
            && Signed::verify(key, &stored).is_some_and(|old| old.sequence >= new.sequence)
        {
            return Ok(None);
        }
        result.map(Some)
    }

    /// Copies the node's store to a new file, as it is at one moment, and returns the size of the
    /// copy. It has all that the node had stored before the call, and the node's secret identity.
    /// To restore it, start a node with the copy as its store, and with a seed: a copy
    /// [forgets](crate::ChordConfig::restored) the peers of its original. Cancel safe: a copy that has begun
    /// is completed.
    ///
    /// # Errors
    /// The node has no store, or has stopped; the file exists, or cannot be written.
    pub async fn backup(&self, path: impl Into<PathBuf>) -> Result<u64, ChordError> {
        self.mesh().backup(path).await.map_err(|error| match error {
            SaveError::Store(error) => ChordError::Backup(error),
            SaveError::Stopped(stopped) => stopped.into(),
            _ => ChordError::NoStore,
        })
    }

    /// The size of the node's store in bytes; `None` without a file.
    #[must_use]
    pub fn store_size(&self) -> Option<u64> {
        self.mesh().store_size()
    }
}

const PAGE_BYTES: usize = 256 << 10;
const RETRIES: usize = 2;
