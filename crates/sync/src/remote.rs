//! Writes of other nodes.

mod fetched;

use std::collections::BTreeMap;

use rs2p_base::{NodeId, Signature};
use rs2p_mesh::Received;
use rs2p_wire::{Element, MainFlag, Message, RawValue, Value};

use crate::compare::Comparisons;
use crate::context::{Cx, clock, limits};
use crate::horizon::Horizon;
use crate::key::{Key, is_reserved, user_key};
use crate::legacy::{Hazards, Legacy, WriteKind, is_handed_over, judge_legacy, judge_legacy_delta};
use crate::merkle::Part;
use crate::messages::{
    Delta, MAX_LEASES, NewLease, Trailer, read_delta, read_leases, read_records,
};
use crate::older::{Older, needs_translation};
use crate::owner::Owner;
use crate::record::entry::Entry;
use crate::record::{Proof, Record, content};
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

/// The overlays and entries in some messages, by the keys of their maps. Each map changes once, after the last message.
type Maps = BTreeMap<Key, (Option<Record>, Vec<Entry>)>;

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
        let own = received.message().signature().map(|(_, own)| Signature::from_bytes(own));
        record.signature = signature.or_else(|| own.map(Proof::single));
        let verdict = self.adopt(cx, key, (record, Vec::new()), received.message().is_verified());
        self.count_broadcast(key, verdict);
    }

    fn adopt(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        writes: (Record, Vec<Entry>),
        is_proven: bool,
    ) -> Verdict {
        if needs_translation(self.store, key, &writes.0) {
            return Older { store: self.store }.adopt(cx, key, writes, is_proven);
        }
        self.store.adopt_with(cx, key, writes, is_proven)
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
            matches!(delta, Element::Map(_)).then_some((key.text_bytes()?, key, delta))
        });
        let packets = packets.filter(|(key, ..)| !is_reserved(key));
        let Some(((key, written, entries), owner)) = packets.zip(self.store.author(received))
        else {
            self.store.counts.malformed += 1;
            return;
        };
        let delta = read_delta(received.message(), &limits, &owner, self.store.source(received));
        let held = self.store.table.get(key);
        let told = delta
            .as_ref()
            .map_or(WriteKind::Delta, |(_, delta)| WriteKind::of(delta, held.as_ref()));
        self.relay(cx, received, (key, &written), told, &owner);
        let verdict = if let Some((_, delta)) = delta {
            self.on_entries(cx, received, key, delta)
        } else if let Some(trailer) = Trailer::read(received.message(), &limits, &owner) {
            self.on_older_delta(cx, received, (key, &RawValue::canonical(&entries)), trailer)
        } else {
            let Value::Map(entries) = entries.to_value() else { return };
            Some(judge_legacy_delta(cx, self.store, key, &entries, &owner, received))
        };
        match verdict {
            Some(verdict) => self.count_broadcast(key, verdict),
            // Readers would see a map that never existed.
            None => self.comparisons.fetch_missing(cx, self.store, received.neighbour()),
        }
    }

    /// Holds a delta. `None`: it has changed a value that this node lacks, or that has expired here.
    fn on_entries(
        &mut self,
        cx: &mut Cx<'_>,
        received: &Received,
        key: &[u8],
        delta: Delta,
    ) -> Option<Verdict> {
        let (held, touch) = (self.store.table.get(key), &delta.touch);
        let base = held.as_ref().map(Record::base_term);
        let lacks_values = held.is_some_and(|held| {
            if base != touch.follows {
                // It can sum up deltas that are known elsewhere, which must not get it as their base.
                return held.is_whole_map();
            }
            let ended = match &held.overlay {
                Some(overlay) => Some(overlay.ended),
                None if held.is_expired() => held.expiry(),
                None => None,
            };
            touch.choice.is_some_and(|choice| Some(choice.since) < ended)
        });
        if base < touch.follows || lacks_values {
            return None;
        }
        let before = self.legacy.before_delta(self.store, key, &delta);
        let writes = (delta.to_record(self.store.source(received)), delta.entries);
        let verdict = self.store.adopt_with(cx, key, writes, received.message().is_verified());
        if verdict == Verdict::Taken {
            self.legacy.pass_on(self.store, key, before, None);
        }
        Some(verdict)
    }

    fn on_older_delta(
        &mut self,
        cx: &mut Cx<'_>,
        received: &Received,
        (key, entries): (&[u8], &RawValue),
        trailer: Trailer,
    ) -> Option<Verdict> {
        // Legacy peers have rejected a delta that has crossed the lease of another node.
        let has_crossed = self.store.table.get(key).is_some_and(|held| {
            !self.store.may_write(&held, &trailer.stamp.owner, trailer.stamp.time)
        });
        let before = if has_crossed { self.legacy.before_change(self.store, key) } else { None };
        let verdict =
            Older { store: self.store }.on_delta(cx, received, (key, entries), trailer)?;
        if verdict == Verdict::Taken {
            self.legacy.pass_on(self.store, key, before, None);
        }
        Some(verdict)
    }

    /// Another node has set several keys at once.
    pub(crate) fn on_update(&mut self, cx: &mut Cx<'_>, received: &Received) {
        let (mut maps, peer) = (Maps::new(), received.neighbour());
        if self.take_records(cx, received.message(), peer, None, &mut maps).is_none() {
            self.store.counts.malformed += 1;
        }
        self.take_maps(cx, maps, peer, false);
    }

    /// Another node has renewed or ended leases of its own.
    pub(crate) fn on_leases(&mut self, cx: &mut Cx<'_>, received: &Received) {
        let owner = self.store.author(received);
        let leases = owner.and_then(|owner| read_leases(received, &limits(cx), &owner));
        let Some(leases) = leases.filter(|list| list.len() <= MAX_LEASES) else {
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
            let values = [Some(&held), held.base()].into_iter().flatten().filter_map(Record::live);
            let record = values.into_iter().find(|value| content(value) == digest).map(|value| {
                Record { signature, ..Record::new(Some(value.clone()), stamp, source) }
            });
            let Some(record) = record else {
                is_missing |= is_news;
                continue;
            };
            let before = self.legacy.before_new_lease(self.store, &key, &record);
            let verdict = self.adopt(cx, &key, (record, Vec::new()), false);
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
        maps: &mut Maps,
    ) -> Option<u64> {
        let (limits, source) =
            (limits(cx), self.store.sources.get(&peer).copied().unwrap_or(Source::OWN));
        let records = read_records(message, &limits, &mut self.store.owners, source)?;
        let mut taken = 0;
        for (key, record) in records {
            // An overlay has no value until it is joined with its entries.
            let has_value = record.value.is_some()
                || (record.overlay.is_some() && record.expiry().is_none_or(|end| end > clock(cx)));
            if has_value
                && let Some(horizon) = horizon.filter(|theirs| theirs.covers(record.origin()))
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
            let verdict = if record.overlay.is_none() && !is_reserved(key) {
                let writes = (record, Vec::new());
                self.take(cx, key, writes, message.is_verified(), (peer, horizon.is_some()))
            } else if message.is_verified() || self.store.verify(cx, key, &record, &[]) {
                let (overlay, entries) = maps.entry(user_key(key).into()).or_default();
                if is_reserved(key) {
                    entries.push((key.into(), record));
                } else {
                    *overlay = Some(record);
                }
                continue;
            } else {
                Verdict::Forged
            };
            if verdict == Verdict::Taken {
                taken += 1;
            } else if verdict == Verdict::Forged {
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

    /// Holds the overlays and entries that [`take_records`](Self::take_records) has verified. Returns how many maps change.
    fn take_maps(&mut self, cx: &mut Cx<'_>, maps: Maps, peer: NodeId, is_fetched: bool) -> u64 {
        let mut taken = 0;
        for (key, (record, entries)) in maps {
            // Entries without their map wait for a comparison that brings it.
            let held = || {
                let held = self.store.table.get(&key).filter(|held| held.overlay.is_some())?;
                Some(Record { source: entries.first()?.1.source, ..held })
            };
            if let Some(record) = record.or_else(held) {
                let verdict = self.take(cx, &key, (record, entries), true, (peer, is_fetched));
                if verdict == Verdict::Taken {
                    taken += 1;
                }
            }
        }
        taken
    }

    fn take(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        writes: (Record, Vec<Entry>),
        is_proven: bool,
        (peer, is_fetched): (NodeId, bool),
    ) -> Verdict {
        let before = self.legacy.before_change(self.store, key);
        let verdict = self.adopt(cx, key, writes, is_proven);
        if verdict == Verdict::Taken {
            self.legacy.pass_on(self.store, key, before, Some(peer));
        }
        match verdict {
            Verdict::Taken if is_fetched => self.comparisons.in_flight.on_fetched(key),
            Verdict::Known if !is_fetched => self.comparisons.in_flight.on_known(key),
            _ => {}
        }
        self.store.count(verdict);
        verdict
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
        let reads =
            |id: NodeId| told.is_read_by_older() || !self.store.older_peers.contains_key(&id);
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
