//! What has changed and is not on the disk yet.
//!
//! Changes are saved in one transaction, which needs several times their memory. An empty node receives a whole
//! replica at once. It *defers* those records: the table marks them, and they are saved in batches. If a crash loses
//! some, the node drops the others, and fetches all of them again.
//!
//! A large map is not rewritten for each delta. Its patches are *logged* in rows of their own, until they make up half
//! of its history. A node that starts joins them with the record.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use crate::key::{Key, to_bytes};
use crate::record::Patch;

/// Fetched records that wait before further ones are deferred, and deferred ones in a batch.
pub(crate) const BATCH: usize = 4_096;

/// Keys whose records are to be written down. There are never more than the table has, or has had
/// since they were last taken.
#[derive(Debug, Default)]
pub(crate) struct Journal {
    is_kept: bool,
    keys: BTreeSet<Key>,
    /// The logs in the file, including the rows of `unsaved`.
    logs: BTreeMap<Key, Log>,
    unsaved: Vec<(Key, u32, Arc<Patch>)>,
    /// How many changes have been noted so far.
    noted: u64,
    /// Whether the current changes come from the first fetch of an empty node.
    pub(crate) is_fetching: bool,
}

#[derive(Debug, Default)]
struct Log {
    rows: u32,
    bytes: usize,
}

impl Journal {
    /// Notes new patches of a history of this size, unless it returns `false`: the record then has to be noted.
    pub(crate) fn try_log(&mut self, key: &Key, patches: Vec<Arc<Patch>>, size: usize) -> bool {
        if !self.is_kept || patches.is_empty() || size < LOGGED_FROM || self.keys.contains(key) {
            return false;
        }
        let log = self.logs.entry(key.clone()).or_default();
        log.bytes += patches.iter().map(|patch| key.len() + patch.size()).sum::<usize>();
        if log.bytes > size / 2 {
            return false;
        }
        for patch in patches {
            self.unsaved.push((key.clone(), log.rows, patch));
            log.rows += 1;
        }
        self.noted += 1;
        true
    }

    /// The file has this row.
    pub(crate) fn on_logged(&mut self, key: &[u8], row: u32, patch: &Patch) {
        let log = self.logs.entry(key.into()).or_default();
        log.rows = log.rows.max(row.saturating_add(1));
        log.bytes += key.len() + patch.size();
    }

    pub(crate) fn has_log(&self, key: &[u8]) -> bool {
        self.logs.contains_key(key)
    }

    /// The record of a key is saved anew, so these rows are to be removed.
    pub(crate) fn end_log(&mut self, key: &[u8]) -> Range<u32> {
        0..self.logs.remove(key).map_or(0, |log| log.rows)
    }

    /// The new rows of the logs that have not ended.
    pub(crate) fn take_logged(&mut self) -> impl Iterator<Item = (Key, u32, Arc<Patch>)> {
        std::mem::take(&mut self.unsaved).into_iter().filter(|(key, ..)| self.has_log(key))
    }

    pub(crate) fn keep(&mut self) {
        self.is_kept = true;
    }

    /// Whether the node has a store.
    pub(crate) fn is_kept(&self) -> bool {
        self.is_kept
    }

    pub(crate) fn note(&mut self, key: &Key) {
        if self.is_kept {
            self.keys.insert(key.clone());
            self.noted += 1;
        }
    }

    /// As [`note`](Self::note), unless it returns `false`: the caller then has to defer the record.
    pub(crate) fn try_note(&mut self, key: &Key) -> bool {
        let defers = self.is_fetching && self.keys.len() >= BATCH;
        if defers {
            self.noted += 1;
        } else {
            self.note(key);
        }
        !defers
    }

    pub(crate) fn noted(&self) -> u64 {
        self.noted
    }

    pub(crate) fn take(&mut self) -> BTreeSet<Key> {
        std::mem::take(&mut self.keys)
    }
}

/// The name in the file of the record of a key, or of a row of its log.
pub(crate) fn name_of(key: &[u8], row: Option<u32>) -> Bytes {
    if row.is_none() && !key.starts_with(LOG) {
        return to_bytes(key);
    }
    [LOG, key, &row.unwrap_or(NO_ROW).to_be_bytes()].concat().into()
}

/// The reverse of [`name_of`].
pub(crate) fn key_of(name: &[u8]) -> (&[u8], Option<u32>) {
    let split = name.strip_prefix(LOG).and_then(<[u8]>::split_last_chunk);
    split.map_or((name, None), |(key, row)| {
        (key, Some(u32::from_be_bytes(*row)).filter(|it| *it != NO_ROW))
    })
}

const LOG: &[u8] = b"\xff\0rs2p: log\0";
/// Marks the record of a key that begins like a row.
const NO_ROW: u32 = u32::MAX;
/// Smaller histories are cheaper to rewrite.
const LOGGED_FROM: usize = 2_048;
