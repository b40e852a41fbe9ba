//! What follows from forgotten deletions: records that this node rejects, and records that it withholds.

use rs2p_wire::Value;

use super::{Store, Verdict};
use crate::context::{Cx, clock};
use crate::difference::DifferenceCause;
use crate::event::SyncEvent;
use crate::horizon::Horizon;
use crate::key::{Key, is_reserved, position, user_key};
use crate::merkle::Part;
use crate::record::Record;
use crate::source::Source;
use crate::table::Graves;
use crate::withheld::Withheld;

impl Store {
    /// Forgets the oldest deletions if there are too many, and the oldest expired values.
    pub(crate) fn forget_deletions(&mut self, cx: &mut Cx<'_>) {
        // A later record of the same fetch can be the value that the oldest tombstone has deleted.
        if self.applies_fetch {
            return;
        }
        while let Some(key) = self.next_to_forget(cx) {
            let entries = Vec::from_iter(self.table.entries_of(&key).map(|(_, entry)| entry));
            let Some(record) = self.remove(&key) else { return };
            if !is_reserved(&key) {
                self.forgotten = self.forgotten.max(record.stamp.term);
            }
            for record in entries.iter().chain([&record]) {
                self.horizon.on_forgotten(record.stamp.time);
                // Legacy peers keep values that have expired.
                if record.has_expired() {
                    for stamp in record.stamps() {
                        self.horizon.on_replaced(stamp);
                    }
                }
            }
        }
    }

    /// A message has shown the time of another node.
    pub(crate) fn on_time_of_peer(&mut self, cx: &mut Cx<'_>, time: u64) {
        if time > self.dates.confirmed {
            self.dates.confirmed = self.dates.confirmed.max(time.min(clock(cx)));
            self.forget_deletions(cx);
        }
    }

    /// If this node's clock is wrong, other nodes still have an expired value, and would withhold it once this node has
    /// forgotten it. So its record waits for the time of another node, in the room that values leave.
    fn next_to_forget(&self, cx: &mut Cx<'_>) -> Option<Key> {
        let (config, table) = (&self.config, &self.table);
        let exceed = |graves: &Graves, keys: usize, bytes: usize| {
            graves.len() > config.max_tombstones.saturating_add(keys)
                || graves.bytes() > config.max_tombstone_bytes.saturating_add(bytes)
        };
        if exceed(table.deleted(), 0, 0) {
            return Some(table.oldest_deleted()?.1);
        }
        let (_, key) = exceed(table.expired(), 0, 0).then(|| table.oldest_expired())??;
        let is_confirmed = table.get(user_key(&key)).and_then(|map| map.expiry())
            <= Some(self.latest(self.dates.confirmed));
        let free_keys = config.key_limit().saturating_sub(table.len());
        let free_bytes = config.byte_limit().saturating_sub(table.live_bytes());
        (is_confirmed || exceed(table.expired(), free_keys, free_bytes) || !self.is_shared(cx))
            .then_some(key)
    }

    /// Whether a record is a tombstone that replaces nothing, and would be forgotten at once.
    pub(super) fn would_forget(&self, key: &[u8], record: &Record) -> bool {
        if record.value.is_some() || self.table.get(key).is_some() {
            return false;
        }
        let (graves, oldest) = if record.has_expired() {
            (self.table.expired(), self.table.oldest_expired())
        } else {
            (self.table.deleted(), self.table.oldest_deleted())
        };
        let is_full = graves.len() >= self.config.max_tombstones
            || graves.bytes() + record.size(key) > self.config.max_tombstone_bytes;
        is_full && oldest.is_none_or(|(time, first)| (record.stamp.time, key) < (time, &first[..]))
    }

    /// Drops the part of its first fetch that a node had saved when it crashed, because it can be a part of an
    /// update. Its peers have all of it.
    pub(crate) fn drop_partial_fetch(&mut self) {
        if std::mem::take(&mut self.is_partial) {
            for key in self.table.keys_where(|record| record.stamp.owner.node_id() != self.id) {
                self.remove(&key);
            }
            self.horizon = Horizon::default();
            self.synced = 0;
        }
    }

    /// Counts and reports an old record that a forgotten deletion may have removed.
    pub(crate) fn refuse_forgotten(&mut self, cx: &mut Cx<'_>, source: Source) -> Verdict {
        self.report(cx, DifferenceCause::Forgotten, source);
        self.counts.forgotten += 1;
        Verdict::Refused
    }

    /// This node holds all that a peer holds, so it lacks what that peer's forgotten deletions have removed.
    pub(crate) fn inherit(&mut self, theirs: &Horizon) {
        let before = self.horizon.time();
        self.horizon.merge(theirs);
        if self.horizon.time() != before {
            self.save_memory();
        }
    }

    /// Whether the whole value of a key is sent to no peer: its record is withheld, or one of its entries.
    pub(crate) fn withholds(&self, key: &[u8]) -> bool {
        let is_withheld = |key: &[u8]| self.withheld.contains(position(key));
        !self.withheld.is_empty()
            && (is_withheld(key) || self.table.entries_of(key).any(|(key, _)| is_withheld(&key)))
    }

    /// The keys of the records that wait for the operator, in the order of their positions.
    pub(crate) fn withheld_keys(&self) -> impl Iterator<Item = Key> {
        self.withheld.confirmed().iter().filter_map(|position| self.key_at(*position))
    }

    /// Leaves the suspects to the operator: after a whole comparison with a peer that has this horizon, or without
    /// one. Returns whether that has changed their number.
    pub(crate) fn confirm_withheld(&mut self, cx: &mut Cx<'_>, theirs: Option<&Horizon>) -> bool {
        let before = self.withheld.confirmed().len();
        match theirs {
            Some(theirs) => self.withheld.confirm(theirs),
            None => self.withheld.confirm_as_estimate(),
        }
        let has_changed = self.withheld.confirmed().len() != before;
        if has_changed {
            self.report_withheld(cx);
        }
        has_changed
    }

    pub(crate) fn clear_withheld(&mut self, cx: &mut Cx<'_>) {
        if !std::mem::take(&mut self.withheld).confirmed().is_empty() {
            self.report_withheld(cx);
        }
    }

    /// Tells the application and the operator how many records are withheld.
    pub(crate) fn report_withheld(&mut self, cx: &mut Cx<'_>) {
        let keys = self.withheld.confirmed().len();
        if keys > 0 {
            tracing::warn!(
                keys,
                "this node has missed deletions that its peers have forgotten, and withholds old \
                 records that may have been deleted; {}",
                DifferenceCause::Withheld.remedy()
            );
        }
        self.save_memory();
        cx.emit(SyncEvent::Withheld { keys });
    }

    /// What the file keeps: both horizons, and whether it lacks a part of the first fetch.
    pub(crate) fn horizons(&self) -> Value {
        let withheld = self.withheld.horizon().map(Horizon::to_bytes);
        let (own, withheld) = (self.horizon.to_bytes(), withheld.map_or(Value::Nil, Value::Binary));
        Value::Array(vec![Value::Binary(own), withheld, self.table.has_deferred().into()])
    }

    /// Restores [`horizons`](Self::horizons), after the records. A file of an earlier release has none.
    pub(crate) fn restore_horizons(&mut self, saved: Option<&Value>) {
        let saved = if let Some(Value::Array(saved)) = saved { &saved[..] } else { &[] };
        self.is_partial = saved.get(2) == Some(&true.into());
        let read = |index: usize| match saved.get(index)? {
            Value::Binary(bytes) => Horizon::from_bytes(bytes, u64::MAX),
            _ => None,
        };
        self.horizon = read(0).unwrap_or_else(|| self.horizon_of_tombstones());
        if let Some(theirs) = read(1) {
            let table = &self.table;
            let mut covered = table
                .records_where(|record| record.overlay.is_some() || theirs.covers(&record.stamp));
            covered.retain(|key| {
                table.get(key).is_some_and(|record| table.is_covered(key, &record, &theirs))
            });
            let covered = covered.iter().map(|key| position(key)).collect();
            self.withheld = Withheld::estimate(theirs, covered);
        }
    }

    /// Nothing is known of what the tombstones have replaced. Those that were forgotten were older than all others.
    fn horizon_of_tombstones(&self) -> Horizon {
        let mut horizon = Horizon::default();
        let oldest = [self.table.oldest_deleted(), self.table.oldest_expired()];
        if let Some(oldest) = oldest.into_iter().flatten().map(|(time, _)| time).max() {
            horizon.on_unknown_replaced(self.dates.latest);
            horizon.on_forgotten(if self.forgotten > 0 { oldest } else { 0 });
        }
        horizon
    }

    /// Keeps the horizon and the withheld records up to date, before a record replaces `held`.
    pub(super) fn on_replacing(&mut self, key: &[u8], held: Option<&Record>, record: &Record) {
        let Some(held) = held else {
            // Other peers report in their horizons what their deletions have replaced.
            if record.value.is_none() && !self.peer_limits.contains_key(&record.source) {
                self.horizon.on_unknown_replaced(record.stamp.time);
            }
            return;
        };
        let base = held.base().filter(|base| base.value.is_some()).map(|base| &base.stamp);
        let last = held
            .overlay
            .as_ref()
            .filter(|overlay| overlay.has_deltas())
            .map(|overlay| &overlay.last.stamp);
        for stamp in base.into_iter().chain(last) {
            if record.overlay.is_none() || !record.stamps().any(|kept| kept == stamp) {
                self.horizon.on_replaced(stamp);
            }
        }
        let is_same_write = held.origin().time == record.origin().time
            && record.value.is_some()
            && (record.overlay.is_some() || held.value == record.value);
        if !is_same_write {
            self.stop_withholding(key);
        }
    }

    /// Keeps the horizon and the withheld records up to date, before an entry changes. `new` is `None` if a base replaces it.
    pub(super) fn on_replacing_entry(&mut self, key: &[u8], new: Option<&Record>) {
        let Some(held) = self.table.get(key) else { return };
        let stays = new.is_some_and(|new| new.stamp == held.stamp);
        if !stays && (held.value.is_some() || held.is_expired()) {
            self.horizon.on_replaced(&held.stamp);
        }
        self.stop_withholding(key);
    }

    pub(crate) fn stop_withholding(&mut self, key: &[u8]) {
        if !self.withheld.is_empty() {
            self.withheld.remove(position(key));
        }
    }

    pub(crate) fn key_at(&self, position: u64) -> Option<Key> {
        self.table.tree.next(Part::at(position), None).map(|item| item.key)
    }

    /// The memory of a node is only saved together with a record.
    pub(super) fn save_memory(&mut self) {
        if let Some(item) = self.table.tree.next(Part::ALL, None) {
            self.journal.note(&item.key);
        }
    }
}
