//! Signs the records that a node brings into a network that signs: from before it had a key, or from a store that was
//! [converted](crate::old_stores).
//!
//! Peers accept only the signature of a record's owner, so this node becomes the owner. The stamps stay, and with them
//! the order of all writes, whichever nodes sign them.

use super::Store;
use crate::context::Cx;
use crate::key::{Key, is_reserved, overlay_key};
use crate::owner::Owner;
use crate::record::{Record, Touch};
use crate::stamp::Tick;
use crate::version::{Lease, Version};

/// Records that share a signature. They also name their author, so a longer path could exceed the room in messages.
const SHARING: usize = 64;

impl Store {
    pub(super) fn sign_unsigned(&mut self, cx: &mut Cx<'_>) {
        let keys = self.table.records_where(Record::is_unsigned);
        if keys.is_empty() {
            return;
        }
        tracing::warn!(
            records = keys.len(),
            "the store has records without valid signatures: this node signs them, and becomes their owner"
        );
        let me = self.me(cx);
        for keys in keys.chunks(SHARING) {
            let mut plain = Vec::new();
            for key in keys {
                let Some(record) = self.table.get(key) else { continue };
                match record.overlay {
                    Some(_) => self.sign_overlay(cx, key, record, &me),
                    None => plain.push((key.clone(), taken_over(key, record, &me))),
                }
            }
            self.sign_together(cx, &mut plain);
            for (key, record) in plain {
                self.journal.note(&key);
                self.table.insert(key, record);
            }
        }
    }

    fn sign_overlay(&mut self, cx: &mut Cx<'_>, key: &Key, record: Record, me: &Owner) {
        let Some(overlay) = &record.overlay else { return };
        let mut overlay = overlay.with_touches(|touch| {
            let version = in_own_name(&touch.version, true, me);
            self.sign_touch(cx, key, Touch { version, ..touch.clone() })
        });
        if let Some(base) = &mut overlay.base
            && base.record.is_unsigned()
            && !base.record.is_expired()
            && !base.is_shrunk
        {
            base.record = taken_over(key, base.record.clone(), me);
            self.sign(cx, key, &mut base.record);
        }
        self.journal.note(&overlay_key(key).into());
        self.journal.note(key);
        self.table.insert(key.clone(), overlay.into_record(record.value, record.source));
    }
}

/// A `set`, a deletion or an entry that this node can sign.
fn taken_over(key: &[u8], record: Record, me: &Owner) -> Record {
    // The digest of an expired value covers the former owner.
    let record = if record.is_expired() { record.to_deletion() } else { record };
    let has_lease = record.value.is_some() && !is_reserved(key);
    Record { version: in_own_name(&record.version, has_lease, me), ..record }
}

/// The lease of another node ends. The result ranks just below that node's own record, which brings its lease back.
fn in_own_name(version: &Version, has_lease: bool, me: &Owner) -> Version {
    if version.owner == *me {
        return version.clone();
    }
    let is_leased = has_lease && version.lease != Lease::Unused;
    Version {
        owner: me.clone(),
        renewed: Tick(version.renewed.0.saturating_sub(1)),
        lease: if is_leased { Lease::Released } else { version.lease },
        ..version.clone()
    }
}
