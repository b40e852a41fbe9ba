//! Applies and relays the writes of other nodes.
//!
//! [`Remote::on_store`] shows the path of a single write. The submodules handle the other messages: [`delta`]s, new
//! [`leases`], the [`records`] of an update, and those that were [`fetched`]. The writes of rs2p nodes then pass
//! [`Store::adopt_with`].

mod delta;
mod fetched;
mod leases;
mod records;

use rs2p_base::Signature;
use rs2p_mesh::Received;
use rs2p_wire::{Element, RawValue};

use crate::compare::Comparisons;
use crate::context::{Cx, limits};
use crate::legacy::{Hazards, Legacy, WriteKind, is_handed_over, judge_legacy};
use crate::messages::Trailer;
use crate::owner::Owner;
use crate::record::entry::Entry;
use crate::record::{Proof, Record};
use crate::stamp::Stamp;
use crate::store::{Store, Verdict};
use crate::whole_maps::{WholeMaps, involves_whole_map};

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
            let catch_up = &mut self.comparisons.catch_up;
            return self.legacy.on_handed_over(cx, self.store, catch_up, received);
        }
        let (_sub_flag, key, value) = (payload.next(), payload.next(), payload.next());
        let (Some(raw_key), Some(value), None) = (key, value, payload.next()) else {
            self.store.counts.malformed += 1;
            return;
        };
        let (Some(key), Some(owner)) = (raw_key.text_bytes(), self.store.author(received)) else {
            self.store.counts.malformed += 1;
            return;
        };
        let value = match value {
            Element::Nil => None,
            value => Some(RawValue::canonical(&value)),
        };

        // The write is relayed whether or not it wins here. Which legacy peers may get it depends on the record
        // that it replaces, so that comes first.
        let write_kind = value.as_ref().map_or(WriteKind::Deletion, WriteKind::Value);
        self.relay(cx, received, (key, &raw_key), write_kind, &owner);

        match Trailer::read(received.message(), &limits, &owner) {
            Some(trailer) => self.on_stamped_store(cx, received, key, value, trailer),
            // A legacy peer writes no stamp, so the rules of the base protocol decide.
            None => {
                let verdict = judge_legacy(cx, self.store, key, value, &owner, received);
                self.store.count(verdict);
            }
        }
    }

    /// An rs2p node has set or deleted a key.
    fn on_stamped_store(
        &mut self,
        cx: &mut Cx<'_>,
        received: &Received,
        key: &[u8],
        value: Option<RawValue>,
        Trailer { stamp, signature }: Trailer,
    ) {
        if self.compare_if_late(cx, received) {
            return;
        }
        let message = received.message();
        let mut record = Record::new(value, stamp.clone(), self.store.source(received));
        // Unless the trailer has a signature, that of the message is also that of the record.
        let of_message = message.signature().map(|(_, bytes)| Signature::from_bytes(bytes));
        record.signature = signature.or_else(|| of_message.map(Proof::single));
        let verdict = self.adopt(cx, key, (record, Vec::new()), message.is_verified());
        self.note_broadcast(key, &stamp, verdict);
        self.store.count(verdict);
    }

    /// Begins a comparison if a broadcast is [too late](crate::late) to be applied, and returns whether it is.
    fn compare_if_late(&mut self, cx: &mut Cx<'_>, received: &Received) -> bool {
        let is_late = self.store.lateness.is_late(cx, &self.store.horizon, received.time());
        if is_late {
            self.comparisons.fetch_missing(cx, self.store, received.neighbour());
        }
        is_late
    }

    /// Joins writes with what is held.
    fn adopt(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        writes: (Record, Vec<Entry>),
        is_proven: bool,
    ) -> Verdict {
        if involves_whole_map(self.store, key, &writes.0) {
            return WholeMaps { store: self.store }.adopt(cx, key, writes, is_proven);
        }
        self.store.adopt_with(cx, key, writes, is_proven)
    }

    /// A fetch can have overtaken a broadcast. That reaches the peers too, so they need not fetch the key. But they
    /// do if the fetch has also brought a later write: its broadcast may have passed them when they lacked this one.
    fn note_broadcast(&mut self, key: &[u8], stamp: &Stamp, verdict: Verdict) {
        let is_last_write = || self.store.table.get(key).is_some_and(|held| held.stamp == *stamp);
        if verdict == Verdict::Known && is_last_write() {
            self.comparisons.in_flight.on_known(key);
        }
    }

    /// Passes a broadcast on to the peers that can read it. `raw_key` is the key as its author has encoded it.
    fn relay(
        &mut self,
        cx: &mut Cx<'_>,
        received: &Received,
        (key, raw_key): (&[u8], &Element<'_>),
        write_kind: WriteKind<'_>,
        owner: &Owner,
    ) {
        let now = cx.now();
        if !self.legacy.has_peers() {
            cx.mesh().relay_where(now, received, |_, _| true);
            return;
        }
        // Some writes would harm a legacy peer, which therefore does not get them.
        let hazards =
            Hazards::of(key, write_kind, self.store.table.get(key), owner, received.time());
        let hazards = hazards.written(raw_key);
        let may = |id, kind| hazards.may(kind, self.legacy.hand_overs.get(&id));
        cx.mesh().relay_where(now, received, may);
        self.legacy.on_broadcast(key, &hazards);
    }
}
