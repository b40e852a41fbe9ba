//! Applies messages with several records: an update or a batch of another node, and the answers of a fetch.

use std::collections::BTreeMap;

use rs2p_base::NodeId;
use rs2p_mesh::Received;
use rs2p_wire::{MainFlag, Message};

use super::Remote;
use crate::context::{Cx, clock, limits};
use crate::horizon::Horizon;
use crate::key::{Key, is_reserved, user_key};
use crate::messages::read_records;
use crate::record::Record;
use crate::record::entry::Entry;
use crate::source::Source;
use crate::store::Verdict;

/// The penalty for a record that its owner has not signed. Ten of them cost the link.
const FORGED: u32 = 10;

/// The overlays and entries in some messages, by the keys of their maps. Each map changes once, after the last message.
pub(super) type Maps = BTreeMap<Key, (Option<Record>, Vec<Entry>)>;

/// How records have come to this node.
#[derive(Clone, Copy)]
pub(super) struct Delivery<'a> {
    /// The peer that has passed them on.
    pub(super) peer: NodeId,
    pub(super) way: Way<'a>,
}

#[derive(Clone, Copy)]
pub(super) enum Way<'a> {
    /// They are new writes.
    Broadcast,
    /// They can be of any age. This was the horizon of this node before it applied the first of them.
    Fetch(&'a Horizon),
}

impl Remote<'_> {
    /// Another node has set several keys at once.
    pub(crate) fn on_update(&mut self, cx: &mut Cx<'_>, received: &Received) {
        if self.compare_if_late(cx, received) {
            return;
        }
        let delivery = Delivery { peer: received.neighbour(), way: Way::Broadcast };
        let mut maps = Maps::new();
        if self.take_records(cx, received.message(), delivery, &mut maps).is_none() {
            self.store.counts.malformed += 1;
        }
        self.take_maps(cx, maps, delivery);
    }

    /// Holds the plain records of a message that win, and adds the parts of maps to `maps`. Returns how many it
    /// holds, or `None` if the message makes no sense.
    pub(super) fn take_records(
        &mut self,
        cx: &mut Cx<'_>,
        message: &Message,
        delivery: Delivery<'_>,
        maps: &mut Maps,
    ) -> Option<u64> {
        let Delivery { peer, way } = delivery;
        let source = self.store.sources.get(&peer).copied().unwrap_or(Source::OWN);
        let records = read_records(message, &limits(cx), &mut self.store.owners, source)?;
        let mut taken = 0;
        for (key, record) in records {
            if let Way::Fetch(horizon) = way
                && self.may_be_deleted(cx, horizon, key, &record)
            {
                self.store.refuse_forgotten(cx, source);
                continue;
            }
            if self.store.has_expired_early(cx, &record, message.time()) {
                self.store.refuse_ahead(cx, source);
                continue;
            }
            if let Way::Fetch(_) = way {
                self.comparisons.on_version_of(self.store, peer, key, &record);
            }

            let is_part_of_map = record.overlay.is_some() || is_reserved(key);
            let verdict = if !is_part_of_map {
                self.take(cx, key, (record, Vec::new()), message.is_verified(), delivery)
            } else if message.is_verified() || self.store.verify(cx, key, &record, &[]) {
                add_to_map(maps, key, record);
                continue;
            } else {
                Verdict::Forged
            };
            match verdict {
                Verdict::Taken => taken += 1,
                Verdict::Forged => {
                    // The peer can have merely relayed a broadcast, but it has chosen what it answers.
                    if message.kind() != MainFlag::Broadcast {
                        let now = cx.now();
                        cx.mesh().penalize(now, peer, FORGED);
                    }
                    // Each signature costs time, so the rest is not looked at.
                    break;
                }
                Verdict::Lost | Verdict::Known | Verdict::Refused => {}
            }
        }
        Some(taken)
    }

    /// Whether a deletion that this node has forgotten may have removed a record. Such a record must bring no key
    /// back, and replace no later write.
    fn may_be_deleted(&self, cx: &Cx<'_>, horizon: &Horizon, key: &[u8], record: &Record) -> bool {
        // An overlay has no value until it is joined with its entries.
        let is_live_map =
            record.overlay.is_some() && record.expiry().is_none_or(|end| end > clock(cx));
        let has_value = record.value.is_some() || is_live_map;
        if !has_value || !horizon.covers(record.origin()) {
            return false;
        }
        match self.store.table.get(key) {
            Some(held) => horizon.bars(record, &held),
            None => true,
        }
    }

    /// Holds the overlays and entries that [`take_records`](Self::take_records) has verified. Returns how many maps change.
    pub(super) fn take_maps(&mut self, cx: &mut Cx<'_>, maps: Maps, delivery: Delivery<'_>) -> u64 {
        let mut taken = 0;
        for (key, (record, entries)) in maps {
            debug_assert!(
                record.is_some() || !entries.is_empty(),
                "a map is listed for one of its parts"
            );
            // Entries without their map wait for a comparison that brings it.
            let Some(record) = record.or_else(|| self.held_overlay(&key, &entries)) else {
                continue;
            };
            if self.take(cx, &key, (record, entries), true, delivery) == Verdict::Taken {
                taken += 1;
            }
        }
        taken
    }

    /// The held record of a key if it has an overlay, as if it had come with these entries.
    fn held_overlay(&self, key: &[u8], entries: &[Entry]) -> Option<Record> {
        let held = self.store.table.get(key).filter(|held| held.overlay.is_some())?;
        let (_, first) = entries.first()?;
        Some(Record { source: first.source, ..held })
    }

    /// Holds the writes of one key if they win, and counts them.
    fn take(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        writes: (Record, Vec<Entry>),
        is_proven: bool,
        Delivery { peer, way }: Delivery<'_>,
    ) -> Verdict {
        let before = self.legacy.before_change(self.store, key);
        let stamp = writes.0.stamp.clone();
        let verdict = self.adopt(cx, key, writes, is_proven);
        // Legacy peers read no messages with records, so they get the key on its own.
        if verdict == Verdict::Taken {
            self.legacy.pass_on(self.store, key, before, Some(peer));
        }
        // Peers need to fetch a fetched write in turn, unless its broadcast follows.
        match way {
            Way::Fetch(_) if verdict == Verdict::Taken => {
                self.comparisons.in_flight.on_fetched(key)
            }
            Way::Fetch(_) => {}
            Way::Broadcast => self.note_broadcast(key, &stamp, verdict),
        }
        self.store.count(verdict);
        verdict
    }
}

/// Adds an entry or an overlay to the parts of its map.
fn add_to_map(maps: &mut Maps, key: &[u8], record: Record) {
    let (overlay, entries) = maps.entry(user_key(key).into()).or_default();
    if is_reserved(key) {
        entries.push((key.into(), record));
    } else {
        *overlay = Some(record);
    }
}
