//! Gives the writes of a key that are dated in the future today's date: see [`crate::clock_repair`].

use super::Writer;
use crate::context::{Cx, check_peers_read, clock};
use crate::record::Record;
use crate::source::Source;
use crate::store::Rank;

impl Writer<'_> {
    /// The record of a key, after it has been redated if that is due.
    pub(crate) fn redate_if_wrong(&mut self, cx: &mut Cx<'_>, key: &[u8]) -> Option<Record> {
        let held = self.store.table.get(key)?;
        if !self.store.is_misdated(cx, &held) {
            return Some(held);
        }
        self.redate(cx, key);
        self.store.table.get(key)
    }

    /// It does not wait for peers to read. They fetch what was not sent.
    pub(crate) fn redate(&mut self, cx: &mut Cx<'_>, key: &[u8]) {
        self.store.send_batch(cx);
        // A node whose id is taken makes no writes.
        if cx.mesh().check_id().is_err() {
            return;
        }
        let Some(held) = self.store.table.get(key) else { return };
        self.store.arrivals.look(cx.now().as_secs());
        let mut before = self.legacy.before_change(self.store, key);
        if held.overlay.is_some() {
            self.store.redate_overlay(cx, key, Rank::Kept);
        } else {
            let highest = self.store.highest_kept(&held.stamp, clock(cx));
            let mut stamp = self.store.redated(cx, &held.stamp, highest);
            if held.live().is_none() {
                stamp.ttl = 0;
            }
            let mut record = Record::new(held.value, stamp, Source::OWN);
            self.store.sign(cx, key, &mut record);
            if check_peers_read(cx).is_ok() && self.send_store(cx, key, &mut record).is_ok() {
                before = None;
            } else {
                self.store.has_unsent = true;
            }
            self.store.put(cx, key, record);
        }
        self.legacy.pass_on(self.store, key, before, None);
    }
}
