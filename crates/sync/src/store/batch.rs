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
        if size > SMALL || (is_first && self.batch.last_sent.replace(now) != Some(now)) {
            return false;
        }
        if is_first {
            cx.set_timer_due(Timer::Batch);
        }
        self.put(cx, key, record.clone());
        self.batch.records.push((self.table.own_key(key), record.clone()));
        self.batch.bytes += size + AROUND;
        if self.batch.bytes >= FULL {
            self.send_batch(cx);
        }
        true
    }

    pub(crate) fn send_batch(&mut self, cx: &mut Cx<'_>) {
        if self.batch.records.is_empty() {
            return;
        }
        cx.cancel_timer(Timer::Batch);
        let next = Batch { last_sent: Some(cx.now()), ..Batch::default() };
        let mut records = std::mem::replace(&mut self.batch, next).records;
        self.sign_together(cx, &mut records);
        if self.signs {
            for (key, record) in &records {
                // A later write of the batch can have replaced it, and it can have expired.
                let held = self.table.get(key);
                if held.is_some_and(|held| held.stamp == record.stamp && !held.is_expired()) {
                    self.hold(key, record.clone(), false);
                }
            }
        }
        let limits = room_in_broadcast(&limits(cx), &self.config);
        let records = Vec::from_iter(records.iter().map(|(key, record)| (&key[..], record)));
        let mut rest = &records[..];
        while !rest.is_empty() {
            let records;
            (records, rest) = rest.split_at(records_in_message(rest, &limits));
            self.has_unsent |= broadcast_records(cx, records).is_err();
        }
    }
}
