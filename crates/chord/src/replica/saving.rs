//! What a replica saves, and loads at its start.

use bytes::Bytes;
use rs2p_base::NodeId;

use super::{Replica, ReplicaMessage};
use crate::context::Cx;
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

    pub(crate) fn forget_addresses(&mut self) {
        self.acceptor.promises.forget_addresses();
    }

    pub(crate) fn use_disk(&mut self) {
        self.acceptor.disk.enable(self.store.head());
        self.claimant.planner.stand_ins.has_store = true;
    }

    #[cfg(feature = "plain")]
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

    pub(crate) fn awaits_disk(&self) -> bool {
        self.acceptor.disk.is_awaited()
    }

    pub(crate) fn on_saved(&mut self, cx: &mut Cx<'_>, count: Option<u64>) {
        self.acceptor.disk.on_saved(cx, &mut self.outbox, count);
    }
}
