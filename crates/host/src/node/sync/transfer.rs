//! Export, import and backup of a replicated dictionary.

use std::path::Path;

use async_trait::async_trait;
use rs2p_control::command::Flags;
use rs2p_control::error::Error;
use rs2p_control::export::Record;
use rs2p_control::names::FORCE;
use rs2p_sync::{Imported, SyncSocket};

use super::SyncNode;
use crate::classify::classify;
use crate::node::dictionary::{Outcome, Page, Transfer};

#[async_trait]
impl Transfer for SyncNode {
    async fn page(&self, after: Option<&[u8]>, _force: bool) -> Result<Page, Error> {
        let page = self.socket.page(after).map_err(classify)?;
        let records = page.entries.into_iter().map(|(key, entry)| Record {
            key,
            value: entry.value,
            expiry: entry.meta.expiry,
        });
        Ok(Page {
            records: records.collect(),
            next: page.next,
            total: Some(self.socket.len().map_err(classify)?),
        })
    }

    async fn import(
        &self,
        records: &[Record],
        flags: Flags,
    ) -> Result<Vec<Result<Outcome, Error>>, Error> {
        if !flags.force && !self.catches_up().await {
            let text = "this node has not received the dictionary from its peers yet, so it does \
                        not know their leases";
            return Err(Error::failed(format!("{text}. Wait, or import with {FORCE}")));
        }
        let socket =
            if flags.force { self.socket.force() } else { SyncSocket::clone(&self.socket) };
        let mut outcomes = Vec::new();
        for Record { key, value, expiry } in records {
            // A record that has expired stays so, with or without the flag.
            let now = socket.network_time().map_err(classify)?;
            let expiry = expiry.filter(|expiry| !flags.drop_expiry || *expiry <= now);
            outcomes.push(match socket.import(key, value, expiry).await {
                Ok(Imported::Unchanged) => Ok(Outcome::Unchanged),
                Ok(Imported::Expired) => Ok(Outcome::Expired),
                Ok(_) => Ok(Outcome::Written),
                Err(error) => Err(self.refused_without_force(error)),
            });
            if outcomes.last().is_some_and(Result::is_err) {
                break;
            }
        }
        socket.save().await.map_err(|error| self.refused(error))?;
        Ok(outcomes)
    }

    async fn backup(&self, path: &Path) -> Result<u64, Error> {
        self.socket.backup(path).await.map_err(classify)
    }
}
