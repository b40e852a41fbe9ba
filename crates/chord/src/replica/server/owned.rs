//! Lets other modules decide on a record in the owner's place. Their writes and answers take the same path as those of
//! any operation.

use bytes::Bytes;
use rs2p_wire::RawValue;

use super::Server;
use crate::context::Cx;
use crate::error::Refusal;
use crate::replica::Replica;
use crate::replica::owner::{Owner, Waiting};
use crate::route::{Answer, Route};
use crate::space::{Execution, Expiry, Permission, Record, Slot, Version, WriteId};
use crate::storage::{Held, Store};

/// A home for which this node may answer.
#[derive(Debug)]
pub(crate) struct Owned<'a> {
    replica: &'a mut Replica,
    slot: Slot,
    key: Option<Bytes>,
    base: Version,
    permission: Permission,
}

impl Replica {
    /// `None` without a lease for the slot, or while too many writes wait for the replicas.
    pub(crate) fn owned(&mut self, cx: &Cx<'_>, slot: Slot) -> Option<Owned<'_>> {
        let owner =
            self.server.owner().filter(|owner| !owner.is_busy() && self.server.owed.is_empty());
        let owner = owner.filter(|_| slot.is_home())?;
        let permission = owner.lease.may_answer(slot.point(), cx.now, cx.config.partition);
        let (base, key) =
            (owner.base_version(), indexed(&self.store, slot).and_then(|it| it.key.clone()));
        let owned = Owned { replica: self, slot, key, base, permission };
        (permission != Permission::Denied).then_some(owned)
    }

    /// The records of all locks that are held, in any range.
    pub(crate) fn lock_records(&self) -> impl Iterator<Item = (Slot, &Record)> {
        let slots = self.store.expiring((Expiry::LOCK, 0));
        slots.filter_map(|(_, slot)| Some((slot, indexed(&self.store, slot)?)))
    }
}

impl Owned<'_> {
    pub(crate) fn slot(&self) -> Slot {
        self.slot
    }

    pub(crate) fn key(&self) -> Option<&Bytes> {
        self.key.as_ref()
    }

    /// The key for a slot that has no record yet.
    pub(crate) fn set_key(&mut self, key: Bytes) {
        self.key = Some(key);
    }

    /// The record as it is in memory, which need not include a large value.
    pub(crate) fn record(&self) -> Option<&Record> {
        indexed(&self.replica.store, self.slot)
    }

    pub(crate) fn expiry(&self) -> Option<Expiry> {
        self.record()?.expiry()
    }

    /// Whether the record is above all that earlier owners may have left behind.
    pub(crate) fn is_of_this_epoch(&self) -> bool {
        self.record().is_some_and(|record| record.version.epoch >= self.base.epoch)
    }

    /// Writes the next version of the record: a value, or a deletion.
    pub(crate) fn write(
        &mut self,
        cx: &mut Cx<'_>,
        value: Option<(RawValue, Expiry)>,
    ) -> Result<(), Refusal> {
        let mut record = self.record().cloned().unwrap_or_default();
        let last = if record.version == Version::default() { self.base } else { record.version };
        record.version =
            Version { epoch: last.epoch.max(self.base.epoch), counter: last.counter + 1 };
        (record.value, record.expiry) = value.unzip();
        // A tombstone has the time of its deletion.
        record.expiry.get_or_insert_with(|| Expiry::at(cx.mesh.network_time(cx.now)));
        record.key.clone_from(&self.key);
        // Distinct from the writers that this node is for its user and for legacy peers.
        let id = WriteId { writer: cx.incarnation ^ 2, ..WriteId::default() };
        record.tie = id.writer >> 32;
        record.writers.insert(Execution::new(id, record.version, true, false));
        self.replica.server.accept(cx, &mut self.replica.store, self.slot, record)?;
        // Without an answer that waits for it, the round would leave with the next heartbeat.
        self.replica.server.owner.iter_mut().for_each(Owner::renew);
        Ok(())
    }

    /// Sends an answer that depends on the record, once the replicas have it and the lease permits.
    pub(crate) fn answer(self, cx: &mut Cx<'_>, route: Route, answer: Answer) {
        let Server { owner: Some(owner), answers, .. } = &mut self.replica.server else { return };
        cx.counts.served += 1;
        let waiting = Waiting { point: self.slot.point(), route, answer };
        owner.answer(cx.now, answers, self.permission, Some(self.slot), waiting);
    }

    /// Makes this node claim its range again.
    pub(crate) fn request_epoch(&mut self) {
        self.replica.server.owner.iter_mut().for_each(|owner| owner.is_outdated = true);
        self.replica.needs_review = true;
    }
}

fn indexed(store: &Store, slot: Slot) -> Option<&Record> {
    store.get(slot).map(Held::indexed)
}
