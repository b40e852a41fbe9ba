//! Export, import and backup of a DHT.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use futures_util::{FutureExt as _, StreamExt as _, stream};
use rs2p_base::Time;

use super::ChordNode;
use super::commands::refused;
use crate::session::CommandError;
use crate::transfer::{DROP_EXPIRY, Flags, Outcome, Page, Record, Transfer};

#[async_trait]
impl Transfer for ChordNode {
    async fn page(&self, after: Option<&[u8]>) -> Result<Page, CommandError> {
        let page = self.socket.page(after).await.map_err(refused)?;
        let records =
            page.items.into_iter().map(|(key, value)| Record { key, value, expiry: None });
        Ok(Page { records: records.collect(), next: page.next, total: None })
    }

    async fn import(
        &self,
        records: &[Record],
        flags: Flags,
    ) -> Result<Vec<Result<Outcome, CommandError>>, CommandError> {
        let chord = self.chord().ok_or("the node has stopped")?;
        let now = chord.with(|_, cx| cx.network_time())?;
        let has_failed = &AtomicBool::new(false);
        // Writes that have begun are waited for, so that the outcomes are complete.
        let begun = records.iter().take_while(|_| !has_failed.load(Ordering::Relaxed));
        let writes = stream::iter(begun).map(|record| async move {
            let outcome = self.import_record(record, flags, now).await;
            has_failed.fetch_or(outcome.is_err(), Ordering::Relaxed);
            outcome
        });
        Ok(writes.buffered(AT_ONCE).collect().boxed().await)
    }

    async fn backup(&self, path: &Path) -> Result<u64, CommandError> {
        Ok(self.socket.backup(path).await?)
    }
}

impl ChordNode {
    async fn import_record(
        &self,
        Record { key, value, expiry }: &Record,
        flags: Flags,
        now: Time,
    ) -> Result<Outcome, CommandError> {
        match expiry {
            Some(expiry) if *expiry <= now => Ok(Outcome::Expired),
            Some(_) if !flags.drop_expiry => Err(format!(
                "the record has an expiry, which a chord network cannot keep: {DROP_EXPIRY} stores \
                 it permanently"
            )
            .into()),
            _ => match self.socket.import(key, value).await.map_err(refused)? {
                Some(_) => Ok(Outcome::Written),
                None => Ok(Outcome::Unchanged),
            },
        }
    }
}

/// Concurrent writes. They share the disk syncs of their replicas.
const AT_ONCE: usize = 64;
