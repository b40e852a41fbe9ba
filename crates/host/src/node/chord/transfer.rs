//! Export, import and backup of a ring.

use std::path::Path;

use async_trait::async_trait;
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
        let is_expired = |record: &Record| record.expiry.is_some_and(|expiry| expiry <= now);
        let items = records.iter().filter(|record| !is_expired(record)).map(|record| {
            let options = match record.expiry {
                Some(expiry) if !flags.drop_expiry => WriteOptions::new().expire_at(expiry),
                _ => WriteOptions::new(),
            };
            (record.key.clone(), record.value.clone(), options)
        });
        let mut results = self.socket.import_all(items.collect()).await.into_iter();
        let mut outcomes = Vec::new();
        for record in records {
            if is_expired(record) {
                outcomes.push(Ok(Outcome::Expired));
                continue;
            }
            outcomes.push(match results.next() {
                Some(Ok(Some(_))) => Ok(Outcome::Written),
                Some(Ok(None)) => Ok(Outcome::Unchanged),
                Some(Err(error)) => Err(self.refused(error)),
                None => break,
            });
        }
        Ok(outcomes)
    }

    async fn backup(&self, path: &Path) -> Result<u64, Error> {
        self.socket.backup(path).await.map_err(classify)
    }
}
