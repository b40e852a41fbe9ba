//! What a replica saves, and loads at its start.

use bytes::Bytes;
use rs2p_base::NodeId;

use super::promises::{Group, Incarnation};
use super::{Replica, ReplicaMessage};
use crate::context::Cx;
use crate::space::{Contact, Range};
use crate::storage::{RestoreError, StorageChanges};

impl Replica {
    pub(crate) fn restore(&mut self, entries: &[(Bytes, Vec<u8>)]) -> Result<(), RestoreError> {
        self.acceptor.restore(&mut self.store, entries)
    }

    pub(crate) fn take_changes(&mut self, all: bool) -> StorageChanges {
        self.store.keep_changes();
        self.acceptor.save(&mut self.store, all);
        self.store.take_changes(all)
    }

    /// The store has this mark of a backup.
    #[cfg(feature = "net")]
    pub(crate) fn set_backup(&mut self, backup: u64) {
        self.acceptor.disk.backup = backup;
    }

    pub(crate) fn has_new_backup(&self) -> bool {
        self.acceptor.disk.is_new_backup()
    }

    pub(crate) fn set_copy(&mut self, copy: u64) {
        self.acceptor.disk.copy = copy;
    }

    pub(crate) fn has_new_copy(&self) -> bool {
        self.acceptor.disk.is_new_copy()
    }

    /// The replicas of the groups that know this node by another disk. It counts there only if all of them report.
    pub(crate) fn replicas_beside_copy(&self, me: NodeId) -> Vec<NodeId> {
        let Some(disk) = self.acceptor.disk.number() else { return Vec::new() };
        let promises = self.acceptor.promises.report(Range::WHOLE);
        let groups = promises.iter().filter_map(|(_, promise)| promise.committed.as_ref());
        let names_other_disk =
            |(contact, joined): &(Contact, Incarnation)| contact.id == me && !joined.is_on(disk);
        let outdated = groups.filter(|group| group.replicas.iter().any(names_other_disk));
        outdated.flat_map(Group::ids).filter(|id| *id != me).collect()
    }

    pub(crate) fn forget_addresses(&mut self) {
        self.acceptor.promises.forget_addresses();
    }

    pub(crate) fn use_disk(&mut self) {
        self.acceptor.disk.enable(self.store.head());
        self.claimant.planner.stand_ins.has_store = true;
    }

    #[cfg(feature = "net")]
    pub(crate) fn has_disk(&self) -> bool {
        self.acceptor.disk.exists()
    }

    /// Something has changed that is saved with the records.
    pub(crate) fn request_save(&mut self, cx: &mut Cx<'_>) {
        self.acceptor.disk.request_save(cx, &mut self.store);
    }

    /// Sends a reply once all changes of the store so far are on the disk.
    pub(super) fn reply_when_saved(&mut self, cx: &mut Cx<'_>, to: NodeId, reply: ReplicaMessage) {
        self.acceptor.disk.reply_when_saved(cx, &mut self.outbox, &self.store, to, reply);
    }

    /// Whether the node has no disk, or this change of its store is on it.
    pub(crate) fn is_on_disk(&self, change: u64) -> bool {
        self.acceptor.disk.has(change)
    }

    pub(crate) fn awaits_disk(&self) -> bool {
        self.acceptor.disk.is_awaited()
    }

    pub(crate) fn on_saved(&mut self, cx: &mut Cx<'_>, count: Option<u64>) {
        self.acceptor.disk.on_saved(cx, &mut self.outbox, count);
    }
}
