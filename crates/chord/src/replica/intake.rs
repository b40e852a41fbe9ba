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
    /// Stores a record if it wins, and returns whether it has. Within the lease, it is replicated before any answer shows it.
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

        // The store may have raised the version of the record, or noted what it replaces.
        let replaces_other_epoch = before.epoch > 0 && before.epoch != record.version.epoch;
        if (record.version <= before || replaces_other_epoch)
            && let Some(stored) = store.get(slot)
        {
            record.version = stored.version();
            record.stamp = stored.stamp();
            record.replaced = stored.replaced();
        }

        let Some(owner) = owner else { return Ok(true) };
        let is_single_copy = record.is_spare(slot) && !self.has_legacy_peers && !replaces_legacy;
        if is_single_copy || !owner.lease.range.contains(slot.point()) {
            return Ok(true);
        }

        if needs_mirrors {
            // Such a record comes from the other side of a partition. Later writes have to be above
            // it, so the owner needs a new epoch.
            if record.version.epoch > owner.lease.epoch {
                owner.is_outdated = true;
            }
            if let Some(key) = record.key.clone() {
                self.notices.push_back(Notice::Written { home: slot, key, replaces_legacy });
            }
        }
        if slot.is_home()
            && let Some(written) = &mut self.written
        {
            let record = record.clone();
            written.push(Written { slot, record, before, had_value, earlier: Vec::new() });
        }
        owner.replicate(slot, record);
        Ok(true)
    }
}
