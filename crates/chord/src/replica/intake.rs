//! How a record enters the store of an owner: it joins a round, and other modules learn of it.

use std::collections::VecDeque;

use bytes::Bytes;
use rs2p_wire::RawValue;

use super::owner::Owner;
use crate::context::Cx;
use crate::error::Refusal;
use crate::results::Results;
use crate::space::{Range, Record, Slot, Version};
use crate::storage::{Held, Store};

#[derive(Debug, Default)]
pub(super) struct Intake {
    pub(super) results: Results,
    pub(super) written: Option<Vec<Written>>,
    pub(super) notices: VecDeque<Notice>,
    /// Without them, [spare](Record::is_spare) records are not replicated.
    pub(super) has_legacy_peers: bool,
}

/// Something that concerns the other slots of keys.
#[derive(Debug)]
pub(crate) enum Notice {
    /// A home of this node has a new record, other than by a write of a legacy peer.
    Written { home: Slot, key: Bytes, replaces_legacy: bool },
    /// This node has a new lease. The owners of some parts have failed, or all of their replicas.
    Leased { inherited: Vec<Range>, lost: Vec<Range> },
}

/// A new record of a home, and what it replaces.
#[derive(Debug)]
pub(crate) struct Written {
    pub(crate) slot: Slot,
    pub(crate) record: Record,
    pub(crate) before: Version,
    pub(crate) had_value: bool,
    /// The values that its write has set and replaced at once.
    pub(crate) earlier: Vec<RawValue>,
}

impl Intake {
    /// Stores a record if it wins. Within the lease, it is replicated before any answer shows it.
    pub(super) fn absorb(
        &mut self,
        cx: &mut Cx<'_>,
        store: &mut Store,
        owner: Option<&mut Owner>,
        slot: Slot,
        mut record: Record,
    ) -> Result<bool, Refusal> {
        let held = store.get(slot);
        // Legacy peers write the mirrors themselves, and may have written them again by now.
        let needs_mirrors = slot.is_home() && !record.is_legacy_write(held.map(Held::rank));
        let replaces_legacy = held.is_some_and(|held| !held.is_native());
        let before = held.map(Held::version).unwrap_or_default();
        let had_value = held.is_some_and(|held| held.key().is_some() && !held.is_tombstone());
        if !store.merge(cx, slot, record.clone())? {
            return Ok(false);
        }
        self.results.note(&record);
        if (record.version <= before || before.epoch > 0 && before.epoch != record.version.epoch)
            && let Some(stored) = store.get(slot)
        {
            // The store may have raised it, or noted what it replaces.
            record.version = stored.version();
            record.stamp = stored.stamp();
            record.replaced = stored.replaced();
        }
        let is_single = record.is_spare(slot) && !self.has_legacy_peers && !replaces_legacy;
        if let Some(owner) =
            owner.filter(|owner| !is_single && owner.lease.range.contains(slot.point()))
        {
            if needs_mirrors {
                // It comes from the other side of a partition, and later writes have to be above it.
                owner.is_outdated |= record.version.epoch > owner.lease.epoch;
                let written = |key| Notice::Written { home: slot, key, replaces_legacy };
                self.notices.extend(record.key.clone().map(written));
            }
            if slot.is_home()
                && let Some(all) = &mut self.written
            {
                all.push(Written {
                    slot,
                    record: record.clone(),
                    before,
                    had_value,
                    earlier: Vec::new(),
                });
            }
            owner.replicate(slot, record);
        }
        Ok(true)
    }
}
