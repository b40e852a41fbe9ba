//! Writes of other nodes.

mod fetched;

use std::sync::Arc;

use rs2p_base::NodeId;
use rs2p_mesh::Received;
use rs2p_wire::{Element, MainFlag, Message, RawValue, Value};

use crate::compare::Comparisons;
use crate::context::{Cx, limits};
use crate::horizon::Horizon;
use crate::key::position;
use crate::legacy::older::Older;
use crate::legacy::{Hazards, Legacy, WriteKind, is_handed_over, judge_legacy, judge_legacy_delta};
use crate::merkle::Part;
use crate::messages::{MAX_LEASES, NewLease, Trailer, read_leases, read_patch, read_records};
use crate::owner::Owner;
use crate::record::{Patch, Record, content};
use crate::source::Source;
use crate::stamp::Stamp;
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
        let verdict = self.older().adopt(cx, key, record, received.message().is_verified());
        self.count_broadcast(key, verdict);
    }

    fn older(&mut self) -> Older<'_> {
        Older { store: self.store, legacy: self.legacy, comparisons: self.comparisons }
    }

    fn count_broadcast(&mut self, key: &[u8], verdict: Verdict) {
        if verdict == Verdict::Known {
            self.comparisons.in_flight.on_known(key);
        }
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
        let patch = read_patch(received.message(), &limits, &owner);
        let told = if patch.is_some() { WriteKind::Patch } else { WriteKind::Delta };
        self.relay(cx, received, (key, &written), told, &owner);
        let verdict = if let Some((_, patch)) = patch {
            self.on_patch(cx, received, key, patch)
        } else if let Some(trailer) = Trailer::read(received.message(), &limits, &owner) {
            self.older().judge_delta(cx, received, key, delta, trailer)
        } else {
            judge_legacy_delta(cx, self.store, key, &delta, &owner, received)
        };
        self.count_broadcast(key, verdict);
    }

    /// Holds a patch. If it has changed a value that this node lacks, readers would see a map that never existed, so
    /// the node fetches the whole record instead.
    fn on_patch(
        &mut self,
        cx: &mut Cx<'_>,
        received: &Received,
        key: &[u8],
        patch: Patch,
    ) -> Verdict {
        let held = self.store.table.get(key);
        let base = held.as_ref().map(Record::base_term);
        let has_expired = held.as_ref().is_some_and(Record::is_expired);
        if base < patch.follows || (base == patch.follows && patch.stamp.ttl > 0 && has_expired) {
            self.comparisons.fetch_keys(cx, self.store, received.neighbour(), [position(key)]);
            return Verdict::Known;
        }
        // Legacy peers know no removal, and reject a delta that has crossed the lease of another node.
        let Stamp { owner, time, .. } = &patch.stamp;
        let is_unheard =
            patch.removes() || held.is_some_and(|it| !self.store.may_write(&it, owner, *time));
        let before = is_unheard.then(|| self.legacy.before_change(self.store, key)).flatten();
        let record = Record::of_parts(None, [Arc::new(patch)], self.store.source(received));
        let is_proven = received.message().is_verified();
        let verdict = record.map_or(Verdict::Lost, |it| self.store.adopt(cx, key, it, is_proven));
        self.legacy.pass_on(self.store, key, before.filter(|_| verdict == Verdict::Taken), None);
        verdict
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
            let Some(held) = self.store.table.get(&key) else { continue };
            let is_news = held.stamp.cmp(&stamp).is_lt();
            let record = if digest == held.base_term() && held.history.is_some() {
                let patch = Arc::new(Patch::lease(&key, stamp, digest).signed(signature));
                Record::of_parts(None, [patch], source)
                    .filter(|it| it.stamp.term <= held.stamp.term)
            } else {
                let value = held.base().and_then(Record::live).filter(|it| content(it) == digest);
                let signature = signature.map(Box::new);
                value.map(|it| Record { signature, ..Record::new(Some(it.clone()), stamp, source) })
            };
            let Some(record) = record else {
                is_missing |= is_news;
                continue;
            };
            let before =
                self.legacy.before_change(self.store, &key).filter(|_| !record.is_released());
            let verdict = self.store.adopt(cx, &key, record, false);
            if before.is_some() && verdict == Verdict::Taken {
                self.legacy.pass_on(self.store, &key, before, Some(peer));
            }
            self.count_broadcast(&key, verdict);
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
                && let Some(horizon) = horizon.filter(|it| it.covers(record.origin()))
                && self.store.table.get(key).is_none_or(|held| horizon.bars(&record, &held))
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
            let verdict = self.older().adopt(cx, key, record, message.is_verified());
            if verdict == Verdict::Taken {
                taken += 1;
                self.legacy.pass_on(self.store, key, before, Some(peer));
            }
            match verdict {
                Verdict::Taken if horizon.is_some() => self.comparisons.in_flight.on_fetched(key),
                Verdict::Known if horizon.is_none() => self.comparisons.in_flight.on_known(key),
                _ => {}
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
        let reads = |id| self.legacy.reads(id, told);
        if !self.legacy.has_peers() {
            cx.mesh().relay_where(now, received, |id, _| reads(id));
            return;
        }
        let hazards = Hazards::of(key, told, self.store.table.get(key), owner, received.time());
        let hazards = hazards.written(written);
        let may = |id, kind| reads(id) && hazards.may(kind, self.legacy.hand_overs.get(&id));
        cx.mesh().relay_where(now, received, may);
        self.legacy.on_told(key, &hazards);
    }
}
