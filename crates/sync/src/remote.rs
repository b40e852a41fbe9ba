//! Writes of other nodes.

mod fetched;

use rs2p_base::{Authentication, NodeId};
use rs2p_mesh::Received;
use rs2p_wire::{Element, MainFlag, Message, RawValue, Value};

use crate::compare::Comparisons;
use crate::context::{Cx, limits};
use crate::delta::merge;
use crate::horizon::Horizon;
use crate::key::position;
use crate::legacy::{Hazards, Legacy, WriteKind, is_handed_over, judge_legacy, judge_legacy_delta};
use crate::merkle::Part;
use crate::messages::{MAX_LEASES, NewLease, Trailer, read_leases, read_records};
use crate::owner::Owner;
use crate::record::{Record, content};
use crate::shares::Source;
use crate::store::{Store, Verdict};

/// The penalty for a record that its owner has not signed. Ten of them cost the link.
const FORGED: u32 = 10;

/// Applies and relays what other nodes have written.
pub(crate) struct Remote<'a> {
    pub(crate) store: &'a mut Store,
    pub(crate) legacy: &'a mut Legacy,
    pub(crate) comparisons: &'a mut Comparisons,
}

impl Remote<'_> {
    /// Another node has set or deleted a key.
    pub(crate) fn on_store(&mut self, cx: &mut Cx<'_>, received: &Received) {
        let limits = limits(cx);
        let Ok(mut payload) = received.message().elements(&limits) else {
            self.store.counts.malformed += 1;
            return;
        };
        if is_handed_over(&payload) {
            return self.legacy.on_handed_over(
                cx,
                self.store,
                &mut self.comparisons.catch_up,
                received,
            );
        }
        let (_, key, value) = (payload.next(), payload.next(), payload.next());
        let (Some(written), Some(value), None) = (key, value, payload.next()) else {
            self.store.counts.malformed += 1;
            return;
        };
        let Some((key, owner)) = written.text_bytes().zip(self.store.author(received)) else {
            self.store.counts.malformed += 1;
            return;
        };
        let value = (!matches!(value, Element::Nil)).then(|| RawValue::canonical(&value));
        let told = value.as_ref().map_or(WriteKind::Deletion, WriteKind::Value);
        self.relay(cx, received, (key, &written), told, &owner);
        let Some(Trailer { stamp, signature, .. }) =
            Trailer::read(received.message(), &limits, &owner)
        else {
            let verdict = judge_legacy(cx, self.store, key, value, &owner, received);
            self.store.count(verdict);
            return;
        };
        let mut record = Record::new(value, stamp, self.store.source(received));
        let own = received.message().signature().map(|(_, own)| own);
        let signature = signature.or_else(|| own.map(rs2p_base::Signature::from_bytes));
        record.signature = signature.map(Box::new);
        let verdict = self.store.adopt(cx, key, record, received.message().is_verified());
        self.store.count(verdict);
    }

    /// Another node has merged entries into a map.
    pub(crate) fn on_delta(&mut self, cx: &mut Cx<'_>, received: &Received) {
        let limits = limits(cx);
        let payload = received.message().elements(&limits).ok();
        let packets = payload.filter(|payload| payload.len() == 3).and_then(|mut payload| {
            let (_, key, delta) = (payload.next()?, payload.next()?, payload.next()?);
            let Value::Map(delta) = delta.to_value() else { return None };
            Some((key.text_bytes()?, key, delta))
        });
        let Some(((key, written, delta), owner)) = packets.zip(self.store.author(received)) else {
            self.store.counts.malformed += 1;
            return;
        };
        self.relay(cx, received, (key, &written), WriteKind::Delta, &owner);
        let held = self.store.table.get(key);
        let held = held.as_ref();
        let trailer = Trailer::read(received.message(), &limits, &owner);
        if let (Some(trailer), Some(held)) = (&trailer, held)
            && self.store.config.leasing
            && held.stamp.cmp(&trailer.stamp).is_ge()
        {
            self.store.counts.lost += 1;
            return;
        }
        let merged = match held.and_then(Record::live).map(RawValue::to_value) {
            None => Some(merge(Vec::new(), &delta)),
            Some(Value::Map(map)) => Some(merge(map, &delta)),
            Some(_) => None,
        };
        let merged = merged.and_then(|merged| RawValue::new(&merged, &limits).ok());
        // Entries that are fine on their own can make a map that some nodes cannot read.
        let merged = merged.filter(|merged| merged.validate(&limits).is_ok());
        let merged = merged.map(|merged| RawValue::canonical(&merged.element()));
        let source = self.store.source(received);
        let verdict = match (trailer, merged) {
            (Some(trailer), merged) => {
                let is_same = merged.as_ref().is_some_and(|it| content(it) == trailer.content);
                let mut record = Record::new(merged, trailer.stamp, source);
                record.signature = trailer.signature.map(Box::new);
                if is_same {
                    self.store.adopt(cx, key, record, false)
                } else if self.store.config.leasing || record.value.is_none() {
                    // The author changed another value. A peer may have the result.
                    self.fetch_if_newer(cx, received.neighbour(), key, &record);
                    return;
                } else if self.store.signs && !is_signed_broadcast(cx, received) {
                    self.store.counts.unsigned += 1;
                    Verdict::Forged
                } else {
                    self.adopt_merged(cx, key, record)
                }
            }
            (None, Some(merged)) => {
                judge_legacy_delta(cx, self.store, key, merged, &owner, received)
            }
            (None, None) => Verdict::Lost,
        };
        self.store.count(verdict);
    }

    /// Without leases, nodes can merge entries at the same time, and all of them count. Nodes that merge them in
    /// another order arrive at the same value and stamp. Of two maps with the same stamp, the larger one wins.
    fn adopt_merged(&mut self, cx: &mut Cx<'_>, key: &[u8], mut record: Record) -> Verdict {
        if let Some(held) = self.store.table.get(key)
            && held.stamp.cmp(&record.stamp).is_gt()
        {
            // It was deleted, or set anew, since.
            if held.live().is_none() || held.stamp.time > record.stamp.time + 2 {
                return Verdict::Lost;
            }
            record.stamp = held.stamp.clone();
        }
        // The author of the delta has signed another value.
        record.signature = None;
        if record.stamp.owner.node_id() == self.store.id {
            self.store.sign(cx, key, &mut record);
        } else {
            record.is_merged = self.store.signs;
        }
        self.comparisons.plan_spreading(cx);
        self.store.adopt(cx, key, record, true)
    }

    /// Another node has set several keys at once.
    pub(crate) fn on_update(&mut self, cx: &mut Cx<'_>, received: &Received) {
        if self.take_records(cx, received.message(), received.neighbour(), None).is_none() {
            self.store.counts.malformed += 1;
        }
    }

    /// Another node has renewed or ended leases of its own.
    pub(crate) fn on_leases(&mut self, cx: &mut Cx<'_>, received: &Received) {
        let owner = self.store.author(received);
        let leases = owner.and_then(|owner| read_leases(received, &limits(cx), &owner));
        let Some(leases) = leases.filter(|it| it.len() <= MAX_LEASES) else {
            self.store.counts.malformed += 1;
            return;
        };
        let (peer, source) = (received.neighbour(), self.store.source(received));
        let mut is_missing = false;
        for NewLease { position, content: digest, stamp, signature } in leases {
            let item = self.store.table.tree.next(Part::at(position), None);
            let Some(key) = item.map(|item| item.key.clone()) else {
                is_missing = true;
                continue;
            };
            let value = self.store.table.live(&key);
            let value: Option<RawValue> = value.filter(|value| content(value) == digest).cloned();
            let mut record = Record::new(value, stamp, source);
            record.signature = signature.map(Box::new);
            if record.value.is_none() {
                if self
                    .store
                    .table
                    .get(&key)
                    .is_none_or(|held| held.stamp.cmp(&record.stamp).is_lt())
                {
                    is_missing = true;
                }
                continue;
            }
            let before =
                self.legacy.before_change(self.store, &key).filter(|_| !record.is_released());
            let verdict = self.store.adopt(cx, &key, record, false);
            if before.is_some() && verdict == Verdict::Taken {
                self.legacy.pass_on(self.store, &key, before, Some(peer));
            }
            self.store.count(verdict);
            if matches!(verdict, Verdict::Refused | Verdict::Forged) {
                break;
            }
        }
        // A value that is missing can belong to an update, so it is not fetched alone.
        if is_missing {
            self.comparisons.compare_with(cx, self.store, peer);
        }
    }

    /// Holds the records of a message that win. Returns how many; `None` if the message makes no sense.
    /// Records that the `horizon` covers bring no key back.
    fn take_records(
        &mut self,
        cx: &mut Cx<'_>,
        message: &Message,
        peer: NodeId,
        horizon: Option<&Horizon>,
    ) -> Option<u64> {
        let (limits, source) =
            (limits(cx), self.store.sources.get(&peer).copied().unwrap_or(Source::OWN));
        let records = read_records(message, &limits, &mut self.store.owners, source)?;
        let mut taken = 0;
        for (key, record) in records {
            if record.value.is_some()
                && horizon.is_some_and(|horizon| horizon.covers(&record.stamp))
                && self.store.table.get(key).is_none_or(|held| {
                    held.value.is_none() && held.stamp.cmp(&record.stamp).is_lt()
                })
            {
                self.store.refuse_forgotten(cx, source);
                continue;
            }
            let before = self.legacy.before_change(self.store, key);
            let verdict = self.store.adopt(cx, key, record, message.is_verified());
            if verdict == Verdict::Taken {
                taken += 1;
                self.legacy.pass_on(self.store, key, before, Some(peer));
            }
            self.store.count(verdict);
            if verdict == Verdict::Forged {
                // Each signature costs time, so the rest is not looked at.
                if message.kind() != MainFlag::Broadcast {
                    let now = cx.now();
                    cx.mesh().penalize(now, peer, FORGED);
                }
                break;
            }
        }
        Some(taken)
    }

    /// Asks a peer for a record whose value is not known, unless it would lose.
    fn fetch_if_newer(&mut self, cx: &mut Cx<'_>, peer: NodeId, key: &[u8], new: &Record) {
        let held = self.store.table.get(key);
        if held.is_some_and(|held| held.stamp.cmp(&new.stamp).is_ge()) {
            self.store.counts.lost += 1;
        } else {
            self.comparisons.fetch_keys(cx, self.store, peer, [position(key)]);
        }
    }

    /// Passes a broadcast on to the peers that can read it.
    fn relay(
        &mut self,
        cx: &mut Cx<'_>,
        received: &Received,
        (key, written): (&[u8], &Element<'_>),
        told: WriteKind<'_>,
        owner: &Owner,
    ) {
        let now = cx.now();
        if !self.legacy.has_peers() {
            cx.mesh().relay_where(now, received, |_, _| true);
            return;
        }
        let hazards = Hazards::of(key, told, self.store.table.get(key), owner, received.time());
        let hazards = hazards.written(written);
        let may = |id, kind| hazards.may(kind, self.legacy.hand_overs.get(&id));
        cx.mesh().relay_where(now, received, may);
        self.legacy.on_told(key, &hazards);
    }
}

/// Whether a message is a broadcast that its sender has signed.
fn is_signed_broadcast(cx: &mut Cx<'_>, received: &Received) -> bool {
    if received.message().is_verified() {
        return true;
    }
    let context = cx.mesh().local().protocol_text().clone();
    received.kind() == MainFlag::Broadcast
        && Authentication::new(None, Some(context)).check(received.message(), &limits(cx)).is_ok()
}
