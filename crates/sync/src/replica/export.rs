//! Reads a whole replica in pages, and writes such records back.

use std::time::Duration;

use bytes::Bytes;
use rs2p_base::Time;
use rs2p_mesh::Context;
use rs2p_wire::Value;
use thiserror::Error;

use crate::context::clock;
use crate::error::WriteError;
use crate::event::Entry;
use crate::key::{Key, position, to_bytes};
use crate::merkle::Part;
use crate::options::{Expiry, WriteOptions};
use crate::replica::Replica;
use crate::write::edit_to;

/// Some entries of a dictionary: see [`Replica::page`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Page {
    /// Keys and their entries. A page can be empty without being the last one.
    pub entries: Vec<(Bytes, Entry)>,
    /// The argument for the next page; `None` after the last one.
    pub next: Option<Bytes>,
}

/// Why a replica may lack records of its network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Gap {
    /// It waits for its first peer, or for the records of one.
    #[error("this node has not received the dictionary from its peers yet")]
    NotCaughtUp,
    /// It has rejected records that exceed a limit of its [`SyncConfig`](crate::SyncConfig).
    #[error("this node has rejected records of other nodes that exceed its limits")]
    OverLimit,
    /// It has rejected records that are dated in the future.
    #[error("this node has rejected records that are dated in the future: check all clocks")]
    FromTheFuture,
}

/// The outcome of [`Replica::import`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Imported {
    /// The key was written.
    Written,
    /// The key already had this value and expiry.
    Unchanged,
    /// The expiry has passed, so nothing was written.
    Expired,
}

impl Replica {
    /// The entries that follow the key `after`, or the first ones, in the order of the hashes of their keys.
    /// A page has up to 1,024 entries, and ends with the one that takes it beyond 256 KiB.
    ///
    /// Keys that exist only for a lock are left out. The pages are no snapshot. They contain each key once that exists from the first page to the last.
    #[must_use]
    pub fn page(&self, after: Option<&[u8]>) -> Page {
        let table = &self.store.table;
        let mut last = after.map(|key| (position(key), Key::from(key)));
        let (mut entries, mut bytes) = (Vec::new(), 0);
        for _ in 0..PAGE_RECORDS {
            let Some(item) = table.tree.next(Part::ALL, last.as_ref()) else {
                return Page { entries, next: None };
            };
            last = Some((item.position, item.key.clone()));
            if let Some(entry) = self.entry(&item.key[..]).filter(|entry| !entry.meta.is_lock) {
                entries.push((to_bytes(&item.key), entry));
                bytes += table.get(&item.key).map_or(0, |record| record.size(&item.key));
            }
            if bytes >= PAGE_BYTES {
                break;
            }
        }
        Page { entries, next: last.map(|(_, key)| to_bytes(&key)) }
    }

    /// Why this replica may lack records of its network. Rejected records count until the replica is equal to
    /// those of all its peers again.
    #[must_use]
    pub fn gap(&self) -> Option<Gap> {
        let (now, before) = (&self.store.counts, &self.store.counts_when_same);
        if now.no_room > before.no_room {
            Some(Gap::OverLimit)
        } else if now.ahead > before.ahead {
            Some(Gap::FromTheFuture)
        } else {
            (!self.is_caught_up()).then_some(Gap::NotCaughtUp)
        }
    }

    /// Writes an exported record, so that it expires at the same time as the original. The key's lease is the
    /// shortest possible, so that a restored dictionary is not locked for other nodes; a lease that this node
    /// holds continues. `force` overrides the lease of another node.
    ///
    /// # Errors
    /// As [`set`](Self::set).
    pub fn import(
        &mut self,
        cx: &mut Context<'_, Self>,
        key: &[u8],
        value: &Value,
        expiry: Option<Time>,
        force: bool,
    ) -> Result<Imported, WriteError> {
        let (clock, expiry) = (clock(cx), expiry.map(Time::as_secs));
        if expiry.is_some_and(|expiry| expiry <= clock) {
            return Ok(Imported::Expired);
        }
        let edit = edit_to(cx, value)?;
        let mut lease = 0;
        if let Some(held) = self.store.table.get(key).filter(|held| held.live().is_some()) {
            if held.live() == edit.value() && held.expiry() == expiry {
                return Ok(Imported::Unchanged);
            }
            if held.stamp.owner.node_id() == self.store.id {
                lease = held.stamp.lease_end().saturating_sub(clock + 1);
            }
        }
        let lease = Some(Duration::from_secs(lease));
        let options = WriteOptions { lease, expiry: expiry.map(Expiry::At), force };
        self.writer().write(cx, key, &edit, &options)?;
        Ok(Imported::Written)
    }

    /// Checks that [`import`](Self::import) would accept a record after earlier ones, which add so many keys and
    /// bytes. Returns these numbers with the record, and writes nothing.
    #[doc(hidden)]
    pub fn check_import(
        &mut self,
        cx: &mut Context<'_, Self>,
        key: &[u8],
        value: &Value,
        expiry: Option<Time>,
        force: bool,
        (keys, bytes): (usize, isize),
    ) -> Result<(usize, isize), WriteError> {
        let expiry = expiry.map(Time::as_secs);
        if expiry.is_some_and(|expiry| expiry <= clock(cx)) {
            return Ok((keys, bytes));
        }
        let edit = edit_to(cx, value)?;
        let held = self.store.table.get(key).filter(|held| held.live().is_some());
        if held.as_ref().is_some_and(|held| held.live() == edit.value() && held.expiry() == expiry)
        {
            return Ok((keys, bytes));
        }
        let options = WriteOptions { lease: None, expiry: expiry.map(Expiry::At), force };
        let size = self.writer().prepare(cx, key, &edit, &options)?.size(key);
        let (keys, replaced) = match held {
            Some(held) => (keys, held.size(key)),
            None => (keys.saturating_add(1), 0),
        };
        let bytes = bytes.saturating_add_unsigned(size).saturating_sub_unsigned(replaced);
        if size > replaced {
            // The caller's numbers must not overflow the sums.
            self.store.check_own_room(keys.min(MAX_CHECKED_KEYS), bytes.try_into().unwrap_or(0))?;
        }
        Ok((keys, bytes))
    }
}

/// More keys than fit into memory.
const MAX_CHECKED_KEYS: usize = usize::MAX >> 10;
const PAGE_RECORDS: usize = 1_024;
const PAGE_BYTES: usize = 256 << 10;
