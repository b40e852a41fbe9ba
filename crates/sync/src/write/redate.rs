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
        // A node whose id is taken makes no writes.
        if cx.mesh().check_id().is_err() {
            return;
        }
        let Some(held) = self.store.table.get(key) else { return };
        self.store.arrivals.look(cx.now().as_secs());
        let before = self.legacy.before_change(self.store, key);
        if held.overlay.is_some() {
            self.store.redate_overlay(cx, key, Rank::Kept);
        } else {
            let highest = self.store.highest_kept(&held.version, clock(cx));
            let mut version = self.store.redated(cx, &held.version, highest);
            if held.live().is_none() {
                version.ttl = 0;
            }
            let mut record = Record::new(held.value, version, Source::OWN);
            if check_peers_read(cx).is_ok() {
                self.hold_and_send(cx, key, record);
                // This can be no operation, and so has no turn whose end would send it.
                return self.end_batch(cx);
            }
            self.store.sign(cx, key, &mut record);
            self.store.note_unsent();
            self.store.put(cx, key, record);
        }
        self.legacy.pass_on(self.store, key, before, None);
    }
}
