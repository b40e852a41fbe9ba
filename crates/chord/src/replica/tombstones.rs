//! Finds the tombstones that an owner and its replicas can forget.
//!
//! Their age is counted in heartbeats, so a clock that jumps ahead does not expire them.

use std::collections::VecDeque;

use crate::space::{Range, Slot, Version};
use crate::storage::Store;

#[derive(Debug, Default)]
pub(super) struct Tombstones {
    heartbeats: u64,
    /// The last change of the store at some earlier heartbeats.
    marks: VecDeque<(u64, u64)>,
    /// Changes up to this one are old enough, and have been checked up to the cursor.
    expired: u64,
    cursor: u64,
}

impl Tombstones {
    /// Returns some tombstones in the owned range that are older than `age` heartbeats.
    pub(super) fn on_heartbeat(
        &mut self,
        store: &Store,
        owned: Range,
        age: u64,
    ) -> Vec<(Slot, Version)> {
        self.heartbeats += 1;
        if store.tombstones() == 0 {
            return Vec::new();
        }
        if self.marks.back().is_none_or(|(at, _)| self.heartbeats - at > age / MARKS) {
            self.marks.push_back((self.heartbeats, store.head()));
        }
        while let Some((_, head)) = self.marks.pop_front_if(|(at, _)| self.heartbeats - *at > age) {
            self.expired = head;
        }
        let old = store
            .changes_after(std::mem::take(&mut self.cursor))
            .take_while(|(it, _)| *it <= self.expired);
        let mut found = Vec::new();
        for (change, slot) in old.take(MAX_SCANNED) {
            self.cursor = change;
            let record =
                store.get(slot).filter(|it| it.is_tombstone() && owned.contains(slot.point()));
            found.extend(record.map(|record| (slot, record.version())));
        }
        found
    }
}

const MARKS: u64 = 16;
const MAX_SCANNED: usize = 4_096;
