//! Maps beside nodes of rs2p 0.1.2 and earlier, which know no [history](crate::record::History).
//!
//! They compare and sign whole values. So a node with such a peer keeps its maps as they do, and merges them by
//! [their rules](super::whole_maps). Maps that they have stored are united by those rules, too.

pub(crate) mod merges;
mod received;
mod written;

pub(crate) use received::Older;
pub(crate) use written::delta_with_result;

use super::{Legacy, whole};
use crate::context::Cx;
use crate::key::position;
use crate::record::Record;
use crate::store::Store;

impl Legacy {
    /// Replaces the histories that a peer could not read or verify by their results.
    pub(crate) fn drop_histories(&self, cx: &mut Cx<'_>, store: &mut Store) {
        store.keeps_histories = !self.has_older_peers();
        let keys = match self.has_older_peers() {
            true => store.table.tree.slots.with_history(),
            false if store.table.tree.slots.history_bytes() == 0 => return,
            false => store.merged.keys().cloned().collect(),
        };
        for key in keys {
            let is_due =
                |it: &Record| it.history.is_some() && (it.is_merged || self.has_older_peers());
            let Some(held) = store.table.get(&key).filter(is_due) else { continue };
            let record = signed_if_own(cx, store, &key, whole(&held));
            if record.is_merged {
                store.merged.entry(key.clone()).or_default();
            }
            store.changed.iter_mut().for_each(|changed| changed.push(position(&key)));
            store.has_unsent = true;
            store.journal.note(&key);
            store.table.insert(key, record);
        }
    }
}

/// A whole map that has resulted from a merge. Only its owner can sign it.
fn signed_if_own(cx: &mut Cx<'_>, store: &Store, key: &[u8], mut record: Record) -> Record {
    if record.stamp.owner.node_id() == store.id {
        store.sign(cx, key, &mut record);
    } else {
        record.is_merged = store.signs;
    }
    record
}
