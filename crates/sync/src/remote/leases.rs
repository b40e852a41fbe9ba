//! Applies the new leases of other nodes. Their message names each value by its digest, and does not repeat it.

use rs2p_base::NodeId;
use rs2p_mesh::Received;
use rs2p_wire::RawValue;

use super::Remote;
use crate::context::{Cx, limits};
use crate::merkle::Part;
use crate::messages::{MAX_LEASES, NewLease, read_leases};
use crate::record::{Record, content};
use crate::store::Verdict;

impl Remote<'_> {
    /// Another node has renewed or ended leases of its own.
    pub(crate) fn on_leases(&mut self, cx: &mut Cx<'_>, received: &Received) {
        if self.compare_if_late(cx, received) {
            return;
        }
        let leases = read_leases(received, &limits(cx), &mut self.store.owners);
        let Some(leases) = leases.filter(|list| list.len() <= MAX_LEASES) else {
            self.store.counts.malformed += 1;
            return;
        };
        let (peer, source) = (received.neighbour(), self.store.source(received));
        let mut is_missing = false;
        for NewLease { position, content: digest, version, signature } in leases {
            let item = self.store.table.tree.next(Part::at(position), None);
            let Some(key) = item.map(|item| item.key.clone()) else {
                is_missing = true;
                continue;
            };
            let Some(held) = self.store.table.get(&key) else { continue };
            let Some(value) = value_with_digest(&held, digest) else {
                // The value is not needed if the lease loses against what is held.
                if held.version.cmp(&version).is_lt() {
                    is_missing = true;
                }
                continue;
            };
            let record = Record { signature, ..Record::new(Some(value.clone()), version, source) };
            let verdict = self.take_lease(cx, &key, record, peer);
            if matches!(verdict, Verdict::Malformed | Verdict::Refused(_)) {
                break;
            }
        }
        // A value that is missing can belong to an update, so it is not fetched alone.
        if is_missing {
            self.comparisons.fetch_missing(cx, self.store, peer);
        }
    }

    /// Holds the record that results from a new lease, if it wins.
    fn take_lease(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        mut record: Record,
        peer: NodeId,
    ) -> Verdict {
        let before = self.legacy.before_new_lease(self.store, key, &record);
        // The signature covers the value, which the message lacks. So it cannot have been verified yet.
        let is_proven = false;
        let verdict = self.store.adopt(cx, key, (&mut record, Vec::new()), is_proven);
        if before.is_some() && verdict == Verdict::Taken {
            self.legacy.pass_on(self.store, key, before, Some(peer));
        }
        self.note_broadcast(key, &record.version, verdict);
        self.store.count(verdict);
        verdict
    }
}

/// The value of a record, or else that of its base, if it has this digest.
fn value_with_digest(held: &Record, digest: u64) -> Option<&RawValue> {
    let records = [Some(held), held.base()].into_iter().flatten();
    records.filter_map(Record::live).find(|value| content(value) == digest)
}
