//! What the sender of a transfer answers.

use super::window::{MAX_LISTED, MAX_REQUESTS, PAGE_BYTES, PAGE_RECORDS};
use crate::context::Cx;
use crate::replica::message::{Listed, ReplicaMessage, Spares};
use crate::replica::survey::Query;
use crate::space::{Range, Slot};
use crate::storage::Store;

/// The most records in a list, if the receiver has asked for so many. The list has to fit into a message.
pub(in crate::replica) fn list_limit(cx: &Cx<'_>, wanted: Option<u64>) -> usize {
    let limits = cx.limits();
    let fitting = u64::from((limits.frame / LISTED_BYTES).min(limits.items / LISTED_ITEMS));
    wanted.unwrap_or(0).min(fitting).clamp(PAGE_RECORDS as u64, MAX_LISTED as u64) as usize
}

/// Answers `ListChanges`.
pub(in crate::replica) fn list_changes(
    store: &Store,
    number: u64,
    range: Range,
    (since, survey): (u64, Option<&Query>),
    spares: Spares,
    limit: usize,
) -> ReplicaMessage {
    let horizons = Some(store.horizons().list(range));
    let horizons =
        horizons.filter(|list| list.iter().any(|(_, horizon)| *horizon != Default::default()));
    let survey = if since == 0 { survey } else { None };
    // The parts of a survey return as the spans of the next query, which cannot be a long list.
    let answer = |query: &Query| query.answer(store, spares, limit.min(PAGE_RECORDS));
    if let Some((parts, listed)) = survey.and_then(answer) {
        return ReplicaMessage::Surveyed { number, head: store.head(), parts, listed, horizons };
    }
    let (mut changes, mut until, mut is_last) = (Vec::new(), store.head(), true);
    for (scanned, held) in store.changes_after(since).enumerate() {
        if changes.len() == limit || scanned == MAX_SCANNED {
            until = held.change() - 1;
            is_last = false;
            break;
        }
        if range.contains(held.slot().point()) && spares.includes(held) {
            changes.push(Listed::of(held));
        }
    }
    ReplicaMessage::Changes { number, changes, until, is_last, horizons }
}

/// Answers `FetchRecords`.
pub(in crate::replica) fn fetch_records(
    store: &Store,
    number: u64,
    slots: &[Slot],
    wanted_bytes: Option<u64>,
) -> ReplicaMessage {
    let limit = wanted_bytes.map_or(PAGE_BYTES, |wanted| wanted.min(PAGE_BYTES as u64) as usize);
    let (mut records, mut bytes, mut count) = (Vec::new(), 0, 0);
    for slot in slots.iter().take(PAGE_RECORDS) {
        let Ok(record) = store.load(*slot) else { break };
        if let Some(record) = record {
            bytes += record.size();
            if bytes > limit && !records.is_empty() {
                break;
            }
            records.push((*slot, record));
        }
        count += 1;
    }
    ReplicaMessage::Records { number, records, count, window: MAX_REQUESTS as u64 }
}

const MAX_SCANNED: usize = 8_192;
/// More than a record takes in a list.
const LISTED_BYTES: u32 = 256;
const LISTED_ITEMS: u32 = 16;
