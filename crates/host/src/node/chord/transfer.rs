//! Export, import and backup of a ring.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use futures_util::{FutureExt as _, StreamExt as _, stream};
use rs2p_base::Time;
use rs2p_chord::WriteOptions;
use rs2p_control::command::Flags;
use rs2p_control::error::Error;
use rs2p_control::export::Record;

use super::ChordNode;
use crate::budget;
use crate::classify::classify;
use crate::node::dictionary::{Outcome, Page, Transfer};

#[async_trait]
impl Transfer for ChordNode {
    async fn page(&self, after: Option<&[u8]>, force: bool) -> Result<Page, Error> {
        let socket = if force { self.socket.known() } else { self.socket.clone() };
        // 8 MiB, unless memory is short. An answer costs several times its values.
        let max_bytes = budget::page() / 6;
        let page = socket.long_page(after, max_bytes).await.map_err(|it| self.refused(it))?;
        let records = page.items.into_iter().map(|(key, value)| {
            // An export has whole seconds, and a value never ends early.
            let seconds = page.expiries.get(&key).map(|time| time.as_millis().div_ceil(1_000));
            Record { key, value, expiry: seconds.map(Time::from_secs) }
        });
        Ok(Page { records: records.collect(), next: page.next, total: None })
    }

    async fn import(
        &self,
        records: &[Record],
        flags: Flags,
    ) -> Result<Vec<Result<Outcome, Error>>, Error> {
        let chord = self.chord().ok_or_else(|| Error::failed("the node has stopped"))?;
        let now = chord.with(|_, cx| cx.network_time()).map_err(classify)?;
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

    async fn backup(&self, path: &Path) -> Result<u64, Error> {
        self.socket.backup(path).await.map_err(classify)
    }
}

impl ChordNode {
    async fn import_record(
        &self,
        Record { key, value, expiry }: &Record,
        flags: Flags,
        now: Time,
    ) -> Result<Outcome, Error> {
        let options = match *expiry {
            Some(expiry) if expiry <= now => return Ok(Outcome::Expired),
            Some(expiry) if !flags.drop_expiry => WriteOptions::new().expire_at(expiry),
            _ => WriteOptions::new(),
        };
        let written =
            self.socket.import_with(key, value, options).await.map_err(|it| self.refused(it))?;
        Ok(if written.is_some() { Outcome::Written } else { Outcome::Unchanged })
    }
}

/// Concurrent writes. They share the disk syncs of their replicas.
const AT_ONCE: usize = 64;
