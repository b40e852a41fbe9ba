//! Puts the rows of a store together. Those of one key can come in any order, in several parts, and in several versions.

use std::collections::BTreeMap;

use crate::encoding::Row;
use crate::key::{Key, is_reserved, user_key};
use crate::merge_rule::{order_of_entries, resolve};
use crate::record::entry::Entry;
use crate::record::{Base, Overlay, Record};
use crate::source::Source;
use crate::table::Table;

/// Rows that wait for [`finish`](Self::finish).
#[derive(Debug, Default)]
pub(super) struct Loader {
    keys: BTreeMap<Key, Rows>,
    /// [`Base::original`] of the bases that a later part brings.
    originals: BTreeMap<Key, u64>,
}

#[derive(Debug, Default)]
struct Rows {
    bases: Vec<Record>,
    overlays: Vec<Overlay>,
    entries: Vec<Entry>,
}

impl Loader {
    pub(super) fn add(&mut self, key: Key, row: Row) {
        let map = Key::from(user_key(&key));
        let rows = self.keys.entry(map.clone()).or_default();
        match row {
            Row::Record { record, .. } if is_reserved(&key) => rows.entries.push((key, record)),
            Row::Record { record, .. } => rows.bases.push(record),
            Row::Overlay { overlay, original } => {
                rows.overlays.push(overlay);
                self.originals.extend(original.map(|original| (map, original)));
            }
            Row::History { base, deltas } => {
                rows.bases.extend(base);
                for (touch, changes) in deltas {
                    rows.entries.extend(changes.to_entries(&key, &touch.stamp, Source::OWN));
                    rows.overlays.push(Overlay::of(touch));
                }
            }
        }
    }

    /// Joins the rows with those that the table has. Returns their keys, and whether entries were taken out of each base.
    pub(super) fn finish(&mut self, table: &mut Table) -> Vec<(Key, bool)> {
        let keys = std::mem::take(&mut self.keys);
        keys.into_iter().map(|(key, rows)| (key.clone(), self.load(table, key, rows))).collect()
    }

    fn load(&mut self, table: &mut Table, key: Key, mut rows: Rows) -> bool {
        for (key, entry) in rows.entries {
            if table.get(&key).is_none_or(|held| order_of_entries(&entry, &held).is_gt()) {
                table.insert(key, entry);
            }
        }
        let held = table.get(&key);
        rows.overlays.extend(held.as_ref().and_then(|held| held.overlay.as_deref()).cloned());
        rows.bases.extend(held.as_ref().and_then(Record::base).cloned());
        // A later version of one `set` has fewer entries, or has expired.
        let base = rows
            .bases
            .into_iter()
            .max_by(|one, two| one.stamp.cmp(&two.stamp).then(two.size(&[]).cmp(&one.size(&[]))));
        let term = base.as_ref().map_or(0, |base| base.stamp.term);
        let lasts = rows.overlays.iter().map(|overlay| &overlay.last);
        let last = lasts.max_by(|one, two| one.cmp_as_last(two));
        let Some(last) = last.filter(|last| last.stamp.term >= term).cloned() else {
            if let Some(base) = base {
                table.insert(key, base);
            }
            return false;
        };
        let expiries = rows.overlays.iter().filter_map(|overlay| overlay.expiry.as_ref());
        let expiry = expiries.max_by(|one, two| one.cmp_as_expiry(two)).cloned();
        let expiry = expiry.filter(|touch| touch.base_term() >= term);
        let known = held.and_then(|held| held.to_base(&key)?.original);
        let base = base.map(|base| Base {
            original: self.originals.remove(&key).or(known),
            ..Base::new(&key, base)
        });
        // The time is not known yet, but this one has come.
        let ended = rows.overlays.iter().map(|overlay| overlay.ended).max().unwrap_or(0);
        let overlay = Overlay { base, last, expiry, ended };
        let size = overlay.base().map(|base| base.size(&key));
        let joined = resolve(table, &key, None, (overlay, Vec::new()), ended, Source::OWN);
        for (key, entry) in joined.entries {
            match entry {
                Some(entry) => table.insert(key, entry),
                None => drop(table.remove(&key)),
            }
        }
        let has_shrunk = joined.record.base().map(|base| base.size(&key)) != size;
        table.insert(key, joined.record);
        has_shrunk
    }
}
