//! Gives the writes of a key that are dated in the future today's date: see [`crate::clock_repair`].

use std::sync::Arc;

use super::Writer;
use crate::context::{Cx, check_peers_read, clock};
use crate::record::{Patch, Record};
use crate::source::Source;
use crate::stamp::{RELEASED, Stamp, Write, ceiling};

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
        let Some(held) = self.store.table.get(key).filter(|_| cx.mesh().check_id().is_ok()) else {
            return;
        };
        let (me, time, store) = (self.store.me(cx), clock(cx), &*self.store);
        let highest = ceiling(time, store.config.leasing);
        let redated = |stamp: &Stamp, highest, ttl| {
            let is_leased = stamp.owner == me && stamp.lease != RELEASED;
            let lease = if is_leased { stamp.lease } else { stamp.lease.min(1) };
            Write { owner: &me, time, lease, ttl }.redated(stamp, highest)
        };
        let mut base = held.base().cloned();
        // The wrong clock has ended the map below the deltas. Peers have it, and reject its expired record.
        base.take_if(|it| {
            it.is_early(time) && (held.history.is_some() || it.stamp.last_patch().is_some())
        });
        let keeps_base =
            base.as_ref().map_or(0, |it| it.stamp.term.min(highest)) == held.base_term();
        if let Some(base) = base.as_mut().filter(|it| store.is_stamp_ahead(&it.stamp, time)) {
            let ttl = if base.live().is_some() { base.stamp.ttl } else { 0 };
            *base = Record::new(base.value.take(), redated(&base.stamp, highest, ttl), Source::OWN);
            store.sign(cx, key, base);
        }
        let mut term = base.as_ref().map_or(0, |base| base.stamp.term);
        let patches = held.patches().zip(0..).map(|(patch, seq)| {
            if !store.is_stamp_ahead(&patch.stamp, time) {
                term = patch.stamp.term;
                return patch.clone();
            }
            let stamp =
                Stamp { seq, ..redated(&patch.stamp, highest.max(term) + 1, patch.stamp.ttl) };
            let patch = Patch::new(
                key,
                stamp,
                patch.follows.filter(|_| keeps_base),
                [patch.entries.clone(), patch.removed.clone()],
            );
            Arc::new(store.sign_patch(cx, key, patch))
        });
        let Some(mut record) = Record::of_parts(base, patches, Source::OWN) else {
            self.store.table.remove(key);
            return self.store.journal.note(&key.into());
        };
        let is_sent = record.history.is_none()
            && check_peers_read(cx).is_ok()
            && self.send_store(cx, key, &mut record).is_ok();
        let before = self.legacy.before_change(self.store, key).filter(|_| !is_sent);
        self.store.has_unsent |= !is_sent;
        self.store.put(cx, key, record);
        self.legacy.pass_on(self.store, key, before, None);
    }
}
