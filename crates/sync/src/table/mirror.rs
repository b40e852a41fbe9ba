//! The table as [older releases](crate::older) see it: a whole map in place of each overlay and its entries.

use std::collections::BTreeSet;

use super::Table;
use crate::key::{Key, is_reserved};
use crate::record::Record;

/// Whether older releases cannot read or verify a record.
pub(crate) fn needs_mirror(record: &Record) -> bool {
    record.overlay.is_some() || record.shares_signature()
}

/// A copy of all other records, which shares their keys and values.
#[derive(Debug)]
pub(super) struct Mirror {
    pub(super) table: Table,
    /// The keys whose records in this table are out of date.
    outdated: BTreeSet<Key>,
}

impl Table {
    /// The records that are compared with a peer.
    pub(crate) fn seen_by(&self, is_older: bool) -> &Self {
        match &self.mirror {
            Some(mirror) if is_older => &mirror.table,
            _ => self,
        }
    }

    #[expect(clippy::unwrap_used, reason = "checked first; a single borrow would last too long")]
    pub(crate) fn seen_by_mut(&mut self, is_older: bool) -> &mut Self {
        if !is_older || self.mirror.is_none() {
            return self;
        }
        &mut self.mirror.as_mut().unwrap().table
    }

    /// Starts to mirror, unless all records have a form that older releases know.
    pub(crate) fn open_mirror(&mut self) {
        let slots = &self.tree.slots;
        if self.mirror.is_some() || !(slots.has_overlays() || slots.has_shared_signatures()) {
            return;
        }
        let (mut table, mut outdated) = (Self::new(self.seed), BTreeSet::new());
        for id in self.tree.ids() {
            let (key, record) = (self.tree.slots.key(id).clone(), self.tree.slots.record(id));
            if needs_mirror(&record) {
                outdated.insert(key);
            } else if !is_reserved(&key) {
                table.insert(key, record);
            }
        }
        self.mirror = Some(Box::new(Mirror { table, outdated }));
    }

    pub(crate) fn close_mirror(&mut self) {
        self.mirror = None;
    }

    pub(crate) fn mirrored(&self, key: &[u8]) -> Option<Record> {
        self.mirror.as_ref()?.table.get(key)
    }

    pub(crate) fn set_mirror(&mut self, key: &Key, whole: Option<Record>) {
        let Some(mirror) = &mut self.mirror else { return };
        match whole {
            Some(whole) => mirror.table.insert(key.clone(), whole),
            None => drop(mirror.table.remove(key)),
        }
    }

    pub(crate) fn note_unmirrored(&mut self, key: &[u8]) {
        if let Some(mirror) = &mut self.mirror {
            mirror.outdated.insert(key.into());
        }
    }

    pub(crate) fn pop_unmirrored(&mut self) -> Option<Key> {
        self.mirror.as_mut()?.outdated.pop_first()
    }
}
