//! The recent changes of an owner's keys, within one epoch.

use std::collections::VecDeque;

use bytes::Bytes;
use rs2p_base::NodeId;
use rs2p_wire::RawValue;

use crate::replica::Written;
use crate::route::{Changes, Cursor, Entry, Page, Poll};
use crate::space::{LOCK_PREFIX, Lease, Range};
use crate::storage::Store;

#[derive(Debug)]
pub(super) struct Journal {
    id: u64,
    /// With the home of each key.
    entries: VecDeque<(NodeId, Entry)>,
    /// The position of the first one.
    first: u64,
    bytes: usize,
}

impl Journal {
    pub(super) fn new(id: u64) -> Self {
        Self { id, entries: VecDeque::new(), first: 0, bytes: 0 }
    }

    /// The place after the last entry.
    pub(super) fn head(&self) -> Cursor {
        Cursor { journal: self.id, position: self.first + self.entries.len() as u64 }
    }

    pub(super) fn push(&mut self, home: NodeId, entry: Entry) {
        self.bytes += entry.size();
        self.entries.push_back((home, entry));
        while let Some((_, oldest)) = self.entries.pop_front_if(|_| self.bytes > MAX_BYTES) {
            self.bytes -= oldest.size();
            self.first += 1;
        }
    }

    /// The entries after the cursor of a request. If those are all, a page of its listing follows.
    pub(super) fn answer(&self, store: &Store, lease: Lease, poll: &Poll) -> Changes {
        let (head, range) = (self.head(), poll.covered(lease.range.to));
        let is_valid = |cursor: &Cursor| {
            cursor.journal == self.id && (self.first..=head.position).contains(&cursor.position)
        };
        let valid = poll.cursor.filter(is_valid);
        let (mut cursor, mut entries, mut bytes) = (valid.unwrap_or(head), Vec::new(), 0);
        for (home, entry) in self.entries.range((cursor.position - self.first) as usize..) {
            if entries.len() >= PAGE_ITEMS || bytes >= PAGE_BYTES {
                break;
            }
            cursor.position += 1;
            if range.contains(*home) && is_wanted(poll, entry) {
                let value = if poll.wants_values { entry.value.clone() } else { None };
                let entry = Entry { value, ..entry.clone() };
                bytes += entry.size();
                entries.push(entry);
            }
        }
        let list_from = if valid.is_some() { poll.list_from } else { Some(range.from) };
        let page = list_from
            .filter(|from| cursor == head && range.contains(*from))
            .map(|from| list(store, Range { from, to: range.to }, &poll.prefix));
        let (end, epoch, is_reset) = (lease.range.to, lease.epoch, valid.is_none());
        Changes { end, epoch, cursor, is_reset, entries, page }
    }
}

/// The entries for a new record, unless no subscriber can be interested in it.
pub(super) fn entries(written: Written) -> Vec<Entry> {
    let Written { record, had_value, before, earlier, .. } = written;
    let (rank, has_value, version) = (record.rank(), !record.is_tombstone(), record.version);
    // Legacy peers write without a new version.
    let is_write = before == version && !(has_value && had_value && record.is_native())
        || before.counter != version.counter && record.writers.has_applied(version.counter);
    let Some(key) = record.key.filter(|key| is_public(key) && (had_value || has_value)) else {
        return Vec::new();
    };
    let count = earlier.len() as u64;
    let values = earlier.into_iter().map(Some).chain([record.value]);
    let entry = |(index, value): (u64, Option<RawValue>)| Entry {
        key: key.clone(),
        rank: rank.before(count - index),
        had_value: had_value || index > 0,
        has_value,
        is_write,
        value: value.filter(|value| value.len() <= MAX_VALUE),
    };
    (0..).zip(values).map(entry).collect()
}

pub(super) fn is_wanted(poll: &Poll, entry: &Entry) -> bool {
    entry.key.starts_with(&poll.prefix) && (poll.wants_values || entry.had_value != entry.has_value)
}

fn list(store: &Store, range: Range, prefix: &[u8]) -> Page {
    let (mut keys, mut bytes, mut last) = (Vec::new(), 0, range.from);
    for (scanned, (slot, record)) in store.candidates(range, prefix).enumerate() {
        let is_full = keys.len() >= PAGE_ITEMS || bytes >= PAGE_BYTES || scanned >= MAX_SCANNED;
        // Several slots can share a point, and a page ends between two points.
        if is_full && slot.point() != last {
            return Page { keys, next: Some(slot.point()) };
        }
        last = slot.point();
        if let Some(key) = record.listed().filter(|key| key.starts_with(prefix) && is_public(key)) {
            bytes += key.len();
            keys.push((Bytes::copy_from_slice(key), record.rank()));
        }
    }
    Page { keys, next: None }
}

/// The records of locks are no keys of the user.
fn is_public(key: &[u8]) -> bool {
    !key.starts_with(LOCK_PREFIX)
}

const MAX_BYTES: usize = 4 << 20;
/// Subscribers fetch larger values, so that a few of them do not displace all other entries.
pub(super) const MAX_VALUE: usize = 4 << 10;
const PAGE_ITEMS: usize = 512;
const PAGE_BYTES: usize = 64 << 10;
const MAX_SCANNED: usize = 8_192;
