//! Sends the `set`s of one turn of a task as one message.
//!
//! A write that follows a pause is broadcast at once. Further ones in the same millisecond are held at once, too, but
//! their broadcast waits for the node's timer, which is already due. They are signed only then. So the batch has to be
//! sent before anything else reads or changes records for peers.

use rs2p_base::Time;

use super::Store;
use crate::context::{Cx, Timer, limits};
use crate::fit::{records_in_message, room_in_broadcast};
use crate::key::Key;
use crate::messages::broadcast_records;
use crate::record::Record;

/// A batch is sent when it has so many bytes. Peers apply it in one step, under their locks.
const FULL: usize = 64 << 10;
/// Bytes of a record in a batch besides its key and value, roughly.
const AROUND: usize = 40;
/// A longer record gains nothing from company.
const SMALL: usize = 4 << 10;

/// Writes that the table has, and peers do not.
#[derive(Debug, Default)]
pub(super) struct Batch {
    records: Vec<(Key, Record)>,
    bytes: usize,
    /// When this node has last sent a `set` that could have waited, or a batch.
    last_sent: Option<Time>,
}

impl Store {
    /// Holds a write of this node and adds it to the batch. `false`: the caller has to send it at once.
    pub(crate) fn add_to_batch(&mut self, cx: &mut Cx<'_>, key: &[u8], record: &Record) -> bool {
        let (now, size) = (cx.now(), record.size(key));
        let is_first = self.batch.records.is_empty();
        if size > SMALL {
            return false;
        }
        if is_first {
            // A write that follows a pause does not wait for others.
            let follows_pause = self.batch.last_sent != Some(now);
            self.batch.last_sent = Some(now);
            if follows_pause {
                return false;
            }
            cx.set_timer_due(Timer::Batch);
        }
        self.put(cx, key, record.clone());
        self.batch.records.push((self.table.own_key(key), record.clone()));
        self.batch.bytes += size + AROUND;
        if self.batch.bytes >= FULL {
            self.send_batch(cx);
        }
        debug_assert!(self.batch.bytes < FULL, "a full batch does not wait");
        true
    }

    /// Signs and broadcasts the writes that wait, if there are any.
    pub(crate) fn send_batch(&mut self, cx: &mut Cx<'_>) {
        if self.batch.records.is_empty() {
            return;
        }
        cx.cancel_timer(Timer::Batch);
        let next = Batch { last_sent: Some(cx.now()), ..Batch::default() };
        let mut records = std::mem::replace(&mut self.batch, next).records;
        self.sign_together(cx, &mut records);
        if self.signs {
            self.hold_signed(&records);
        }
        let limits = room_in_broadcast(&limits(cx), &self.config);
        let records = Vec::from_iter(records.iter().map(|(key, record)| (&key[..], record)));
        let mut rest = &records[..];
        while !rest.is_empty() {
            let (first, others) = rest.split_at(records_in_message(rest, &limits));
            debug_assert!(!first.is_empty(), "each message takes at least one record");
            rest = others;
            // The writes are held already and cannot fail any more, so peers have to fetch them.
            if broadcast_records(cx, first).is_err() {
                self.has_unsent = true;
            }
        }
    }

    /// Replaces the records of a batch in the table by their signed forms.
    fn hold_signed(&mut self, records: &[(Key, Record)]) {
        for (key, record) in records {
            // A later write of the batch can have replaced it, and it can have expired.
            let held = self.table.get(key);
            if held.is_some_and(|held| held.stamp == record.stamp && !held.is_expired()) {
                self.hold(key, record.clone(), false);
            }
        }
    }
}
