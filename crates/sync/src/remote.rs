//! Writes of other nodes.

mod fetched;

use rs2p_base::{Authentication, NodeId};
use rs2p_mesh::Received;
use rs2p_wire::{Element, MainFlag, Message, RawValue, Value};

use crate::compare::Comparisons;
use crate::context::{Cx, limits};
use crate::delta::{self, Entries, merge};
use crate::horizon::Horizon;
use crate::key::position;
use crate::legacy::{Hazards, Legacy, WriteKind, is_handed_over, judge_legacy, judge_legacy_delta};
use crate::merge_rule::{self, Applied, Delta};
use crate::merkle::Part;
use crate::messages::{MAX_LEASES, NewLease, Trailer, read_leases, read_records};
use crate::owner::Owner;
use crate::proof::is_signed;
use crate::record::{Record, content};
use crate::source::Source;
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
        let verdict = self.adopt(cx, key, record, received.message().is_verified());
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
        let verdict = if let Some(trailer) = Trailer::read(received.message(), &limits, &owner) {
            self.judge_delta(cx, received, key, delta, trailer)
        } else {
            let map = delta::entries(self.store.table.get(key).as_ref().and_then(Record::live));
            match map.and_then(|map| delta::encode(merge(map, &delta), &limits).ok()) {
                Some(merged) => judge_legacy_delta(cx, self.store, key, merged, &owner, received),
                None => Verdict::Lost,
            }
        };
        self.store.count(verdict);
    }

    /// Holds the result of a delta of an rs2p node, or merges the delta into a map that its author did not know.
    fn judge_delta(
        &mut self,
        cx: &mut Cx<'_>,
        received: &Received,
        key: &[u8],
        entries: Entries,
        Trailer { stamp, content: digest, signature }: Trailer,
    ) -> Verdict {
        let (held, limits, leasing) =
            (self.store.table.get(key), limits(cx), self.store.config.leasing);
        let record = Record::new(None, stamp, self.store.source(received));
        let delta = Delta { record, entries, digest };
        let is_caught_up = self.comparisons.catch_up.is_complete;
        let record = match merge_rule::apply(held.as_ref(), delta, leasing, is_caught_up, &limits) {
            Applied::Lost => return Verdict::Lost,
            Applied::Exact(mut record) => {
                record.signature = signature.map(Box::new);
                return self.store.adopt(cx, key, record, false);
            }
            Applied::Unknown => {
                self.comparisons.fetch_keys(cx, self.store, received.neighbour(), [position(key)]);
                return Verdict::Known;
            }
            Applied::United(record) => record,
        };
        if self.store.signs && !is_signed_broadcast(cx, received) {
            self.store.counts.unsigned += 1;
            return Verdict::Forged;
        }
        // With leases, legacy peers have rejected the delta.
        let before = self.legacy.before_change(self.store, key).filter(|_| leasing);
        let verdict = self.adopt_merged(cx, key, record);
        self.legacy.pass_on(self.store, key, before.filter(|_| verdict == Verdict::Taken), None);
        verdict
    }

    /// Holds a record if it wins. If it and the one that is held result from concurrent deltas, the winner also gets
    /// the entries that only the other one has.
    fn adopt(&mut self, cx: &mut Cx<'_>, key: &[u8], record: Record, is_proven: bool) -> Verdict {
        let is_sibling = |held: &Record| {
            merge_rule::are_siblings(held, &record, || self.store.doubts_date(cx, held))
        };
        let Some(held) = self.store.table.get(key).filter(is_sibling) else {
            return self.store.adopt(cx, key, record, is_proven);
        };
        let verdict = self.store.adopt(cx, key, record.clone(), is_proven);
        let (winner, loser) = match verdict {
            Verdict::Taken => (&record, &held),
            Verdict::Lost => (&held, &record),
            _ => return verdict,
        };
        let (limits, context) = (limits(cx), cx.mesh().local().protocol_text().clone());
        let Some(united) = merge_rule::unite(winner, loser, &limits) else {
            return verdict;
        };
        let is_checked = !self.store.signs || is_proven || verdict == Verdict::Taken;
        if !is_checked && !is_signed(key, &record, &context, &limits) {
            self.store.counts.unsigned += 1;
            return Verdict::Forged;
        }
        match self.adopt_merged(cx, key, Record { source: record.source, ..united }) {
            Verdict::Taken => Verdict::Taken,
            _ => verdict,
        }
    }

    /// Holds a map with the entries of two writes, which only its owner can sign.
    fn adopt_merged(&mut self, cx: &mut Cx<'_>, key: &[u8], mut record: Record) -> Verdict {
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
    /// Records that the `horizon` covers bring no key back, and replace no later write.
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
                && let Some(horizon) = horizon.filter(|it| it.covers(&record.stamp))
                && self.store.table.get(key).is_none_or(|held| {
                    horizon.bars(&record.stamp, &held.stamp, held.value.is_none())
                })
            {
                self.store.refuse_forgotten(cx, source);
                continue;
            }
            if self.store.has_expired_early(cx, &record, message.time()) {
                self.store.refuse_ahead(cx, source);
                continue;
            }
            if horizon.is_some() {
                self.comparisons.on_version_of(self.store, peer, key, &record);
            }
            let before = self.legacy.before_change(self.store, key);
            let verdict = self.adopt(cx, key, record, message.is_verified());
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
