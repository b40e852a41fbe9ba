//! The records of a replica, and the rules for replacing them.
//!
//! Every new write passes [`Store::put`]. Expiry, forgetting, loading and the repair of dates also change the table.

mod adopt;
mod arrivals;
#[cfg_attr(not(feature = "plain"), expect(dead_code, reason = "only a socket adds to a batch"))]
mod batch;
mod clocks;
mod dates;
mod forgetting;
mod redate;
mod room;
mod signing;

use std::collections::BTreeMap;
use std::time::Duration;

use rs2p_base::{NodeId, Time, VecMap};
use rs2p_mesh::Received;

use self::arrivals::Arrivals;
use self::batch::Batch;
use self::dates::Dates;
pub(crate) use self::redate::Rank;
use crate::config::SyncConfig;
use crate::context::{Cx, Timer, clock};
use crate::difference::DifferenceCause;
use crate::event::{Meta, SyncEvent};
use crate::horizon::Horizon;
use crate::journal::Journal;
use crate::jumps::Jumps;
use crate::key::{Key, is_reserved, overlay_key, position, to_bytes};
use crate::late::Lateness;
use crate::merge_rule::{Joined, resolve};
use crate::owner::{Owner, Owners};
use crate::placeholder;
use crate::proof::Prover;
use crate::record::Record;
use crate::source::Source;
use crate::stamp::{Stamp, Write, ceiling};
use crate::status::SyncCounts;
use crate::table::Table;
use crate::withheld::Withheld;

/// The records, with what is needed to judge a write.
#[derive(Debug)]
pub(crate) struct Store {
    /// The id of the node, once there is one.
    pub(crate) id: Option<NodeId>,
    pub(crate) config: SyncConfig,
    /// Whether owners sign their records.
    pub(crate) signs: bool,
    prover: Prover,
    pub(crate) table: Table,
    batch: Batch,
    pub(crate) owners: Owners,
    /// All peers.
    pub(crate) sources: VecMap<NodeId, Source>,
    /// The peers that have announced their limits, and whether those are no higher than the own ones.
    pub(crate) peer_limits: VecMap<Source, bool>,
    /// Whether nothing has been missing at some time.
    pub(crate) was_complete: bool,
    pub(crate) dates: Dates,
    pub(crate) arrivals: Arrivals,
    pub(crate) jumps: Jumps,
    pub(crate) lateness: Lateness,
    /// Whether records have changed without a broadcast, so that peers have to fetch them.
    pub(crate) has_unsent: bool,
    /// When the replica was last equal to that of a peer, in seconds of the network's time.
    pub(crate) synced: u64,
    /// The highest term of a deletion that was forgotten.
    pub(crate) forgotten: u64,
    /// The locks that are in use on this node, by the positions of their keys: the second in which each lease ends.
    pub(crate) locked: BTreeMap<u64, u64>,
    pub(crate) horizon: Horizon,
    pub(crate) withheld: Withheld,
    /// While a peer fetches: the positions of the latest changes.
    pub(crate) changed: Option<Vec<u64>>,
    /// Whether the records that arrive are those of a fetch.
    pub(crate) applies_fetch: bool,
    /// Whether new values are reported later.
    pub(crate) defers_events: bool,
    /// Why a write of another node was last rejected.
    pub(crate) rejection: Option<DifferenceCause>,
    /// Whether the restored file has only a part of the node's first fetch.
    pub(crate) is_partial: bool,
    pub(crate) journal: Journal,
    pub(crate) counts: SyncCounts,
    /// The counts when the replica was last equal to those of all peers.
    pub(crate) counts_when_same: SyncCounts,
}

/// What became of a write of another node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// It is held now.
    Taken,
    /// The write that was held wins.
    Lost,
    /// It was held already.
    Known,
    /// It exceeds a limit or makes no sense, and was counted.
    Refused,
    /// Its owner has not signed it.
    Forged,
}

/// Bytes around a key and a value in a message: names of the sender and the owner, times, and a signature.
pub(crate) const AROUND_VALUE: usize = 512;

/// Deferred events that are emitted in one step.
const EVENTS_AT_ONCE: usize = 1_024;

impl Store {
    pub(crate) fn new(config: SyncConfig) -> Self {
        Self {
            id: None,
            config,
            signs: false,
            prover: Prover::default(),
            table: Table::new(0),
            batch: Batch::default(),
            owners: Owners::default(),
            sources: VecMap::new(),
            peer_limits: VecMap::new(),
            was_complete: false,
            dates: Dates::default(),
            arrivals: Arrivals::default(),
            jumps: Jumps::default(),
            lateness: Lateness::default(),
            has_unsent: false,
            synced: 0,
            forgotten: 0,
            locked: BTreeMap::new(),
            horizon: Horizon::default(),
            withheld: Withheld::default(),
            changed: None,
            applies_fetch: false,
            defers_events: false,
            rejection: None,
            is_partial: false,
            journal: Journal::default(),
            counts: SyncCounts::default(),
            counts_when_same: SyncCounts::default(),
        }
    }

    pub(crate) fn is_own(&self, stamp: &Stamp) -> bool {
        self.id.is_some() && stamp.owner.node_id() == self.id
    }

    /// Counts and reports a write that is dated too far in the future.
    pub(crate) fn refuse_ahead(&mut self, cx: &mut Cx<'_>, source: Source) -> Verdict {
        self.report(cx, DifferenceCause::FromTheFuture, source);
        self.counts.ahead += 1;
        Verdict::Refused
    }

    /// Counts and reports a write whose value is too large.
    pub(crate) fn refuse_too_large(&mut self, cx: &mut Cx<'_>, source: Source) -> Verdict {
        self.report(cx, DifferenceCause::ValueTooLarge, source);
        self.counts.no_room += 1;
        Verdict::Refused
    }

    /// A peer has announced its limits.
    pub(crate) fn on_limits_of(&mut self, peer: NodeId, keys: u64, bytes: u64) {
        if let Some(source) = self.sources.get(&peer) {
            let (max_keys, max_bytes) = (self.config.key_limit(), self.config.byte_limit());
            self.peer_limits.insert(*source, keys <= max_keys as u64 && bytes <= max_bytes as u64);
        }
    }

    fn report(&mut self, cx: &mut Cx<'_>, cause: DifferenceCause, source: Source) {
        self.rejection = Some(cause);
        let Some(limit) = cause.limit() else { return };
        let peer = self.sources.iter().find(|(_, known)| **known == source).map(|(peer, _)| *peer);
        let now = cx.now();
        cx.mesh().report_limit(now, limit, peer);
    }

    /// Holds a record, and tells the application what that changes.
    pub(crate) fn put(&mut self, cx: &mut Cx<'_>, key: &[u8], new: impl Into<Joined>) {
        let Joined { mut record, mut entries } = new.into();
        debug_assert!(!is_reserved(key), "an entry changes together with its map");
        debug_assert!(
            record.stamps().all(|stamp| stamp.start <= stamp.time),
            "a write starts no later than it is dated"
        );
        debug_assert!(
            entries.values().flatten().all(|entry| entry.stamp.term > record.base_term()),
            "a base removes the entries up to its term"
        );
        let expires = record.expiry().is_some();
        // A value can have expired on its way, and then no reader may see it.
        record.expire_at(key, clock(cx));
        let held = self.table.get(key);
        let held = held.as_ref();
        let replaces_overlay =
            record.overlay.is_none() && held.is_some_and(|held| held.overlay.is_some());
        if replaces_overlay {
            // A `set` or a deletion replaces the whole map, so all its entries go.
            entries = self.table.entries_of(key).map(|(key, _)| (key, None)).collect();
        }

        self.on_replacing(key, held, &record);
        let key = self.table.own_key(key);
        let is_deferred = self.report_change(cx, &key, held, &record);
        self.dates.note(record.latest(), record.stamps().any(|stamp| self.is_own(stamp)));
        self.note_arrivals(cx, held, &record, entries.values().flatten());

        let removes = entries
            .values()
            .any(|entry| entry.as_ref().is_none_or(|record| record.value.is_none()));
        let is_saved = self.note_overlay(&key, held, &record, removes);
        let has_value = record.live().is_some();
        self.hold(&key, record, is_saved);
        if is_deferred {
            self.table.report_later(&key);
        }
        self.put_entries(entries);

        // A value also takes the room of expired records that wait.
        self.forget_deletions(cx);
        if expires && has_value {
            // This value can be the next one to expire, so the timer is set anew.
            self.expire(cx);
        }
    }

    /// Holds the entries that change with their map, and removes those that are `None`.
    fn put_entries(&mut self, entries: BTreeMap<Key, Option<Record>>) {
        for (key, entry) in entries {
            self.on_replacing_entry(&key, entry.as_ref());
            match entry {
                Some(entry) => self.hold(&key, entry, false),
                None => {
                    self.remove(&key);
                }
            }
        }
    }

    /// Emits the events for a record that replaces `held`. Returns whether its new value is to be reported later.
    fn report_change(
        &self,
        cx: &mut Cx<'_>,
        key: &Key,
        held: Option<&Record>,
        new: &Record,
    ) -> bool {
        let had_value = held.is_some_and(|held| held.live().is_some());
        let Some(value) = new.live() else {
            if had_value {
                cx.emit(self.deletion(key, new, held.is_some_and(Record::is_placeholder)));
            }
            return false;
        };
        let is_same_value = had_value && held.is_some_and(|held| held.value == new.value);
        let is_same_write = held.is_some_and(|held| {
            held.stamp.is_of(&new.stamp.owner, new.stamp.time) && held.stamp.seq == new.stamp.seq
        });
        // A release keeps the value, and is reported once.
        if is_same_value && new.is_released() {
            let is_known = is_same_write && held.is_some_and(Record::is_released);
            if !is_known {
                cx.emit(SyncEvent::Released { key: to_bytes(key) });
            }
            return false;
        }
        if is_same_value && is_same_write {
            return false;
        }
        if new.is_placeholder() && had_value && !is_same_value {
            // This node has missed the deletion in between, which readers need.
            cx.emit(self.deletion(key, new, false));
        }
        if self.defers_events {
            return true;
        }
        let value = placeholder::shown(value).clone();
        cx.emit(SyncEvent::Update { key: to_bytes(key), value, meta: self.meta(new) });
        false
    }

    /// Puts a record into the table, and notes the change for running fetches and for the file. If it `is_saved`,
    /// its row in the file stays as it is.
    fn hold(&mut self, key: &Key, record: Record, is_saved: bool) {
        if let Some(changed) = &mut self.changed {
            changed.push(position(key));
        }
        self.table.insert(key.clone(), record);
        if !is_saved && !self.journal.try_note(key) {
            self.table.defer(key);
        }
    }

    /// Notes the row of an overlay that comes, changes or goes. Returns whether the row of the base can stay: it has not
    /// changed, or it is large and has only lost overwritten entries. A value that a delta `removes` leaves the file at once.
    fn note_overlay(
        &mut self,
        key: &Key,
        held: Option<&Record>,
        new: &Record,
        removes: bool,
    ) -> bool {
        const LARGE: usize = 4 << 10;
        if new.overlay.is_some() || held.is_some_and(|held| held.overlay.is_some()) {
            self.journal.note(&overlay_key(key).into());
        }
        if new.overlay.is_none() {
            return false;
        }
        let Some(held) = held else { return false };
        let (Some(before), Some(base)) = (held.base(), new.base()) else {
            return held.base().is_none() && new.base().is_none();
        };
        if before.stamp != base.stamp || before.expired != base.expired {
            return false;
        }
        if before.size(key) == base.size(key) {
            return !(removes && self.journal.stale.contains(key));
        }
        let can_wait = base.size(key) > LARGE && !removes && !self.applies_fetch;
        if can_wait {
            self.journal.stale.insert(key.clone());
        }
        can_wait
    }

    /// Takes a record out of the table and the file, with its entries. That is no write: peers keep theirs.
    pub(crate) fn remove(&mut self, key: &[u8]) -> Option<Record> {
        let record = self.table.remove(key)?;
        self.journal.note(&key.into());
        self.stop_withholding(key);
        if record.overlay.is_some() {
            self.journal.note(&overlay_key(key).into());
            for (key, _) in Vec::from_iter(self.table.entries_of(key)) {
                self.remove(&key);
            }
        }
        Some(record)
    }

    /// Applies this second to a key with an overlay.
    pub(crate) fn resolve_at(&mut self, cx: &mut Cx<'_>, key: &[u8], second: u64) {
        let Some(held) = self.table.get(key) else { return };
        let Some(overlay) = held.overlay.as_deref().cloned() else { return };
        let joined =
            resolve(&mut self.table, key, Some(&held), (overlay, Vec::new()), second, held.source);
        self.put(cx, key, joined);
    }

    /// Emits some of the events that were deferred, and plans the next ones.
    pub(crate) fn report_more(&mut self, cx: &mut Cx<'_>) {
        for _ in 0..EVENTS_AT_ONCE {
            let Some((key, record)) = self.table.pop_unreported() else { return };
            if let Some(value) = record.live().map(placeholder::shown).cloned() {
                cx.emit(SyncEvent::Update { key: to_bytes(&key), value, meta: self.meta(&record) });
            }
        }
        cx.set_timer(Timer::Report, Duration::from_millis(1));
    }

    /// Removes values that have expired, and waits for the next one.
    pub(crate) fn expire(&mut self, cx: &mut Cx<'_>) {
        let clock = clock(cx);
        while let Some((expiry, key)) = self.table.next_expiry() {
            if let Some(wait) =
                self.jumps.wait(cx, Duration::from_secs(expiry.saturating_sub(clock)))
            {
                return cx.set_timer(Timer::Expire, wait);
            }
            if self.table.get(&key).is_some_and(|held| held.overlay.is_some()) {
                self.resolve_at(cx, &key, clock.max(expiry));
                continue;
            }
            let is_lock = self.table.live(&key).is_some_and(placeholder::is);
            self.table.expire(&key);
            self.stop_withholding(&key);
            self.journal.note(&key);
            if let Some(record) = self.table.get(&key) {
                cx.emit(self.deletion(&key, &record, is_lock));
            }
            self.forget_deletions(cx);
        }
        self.jumps.rest();
        cx.cancel_timer(Timer::Expire);
    }

    /// The stamp of a write to a key, so that it wins over what is held here, and over all that it has replaced.
    pub(crate) fn stamp(
        &self,
        cx: &mut Cx<'_>,
        key: &[u8],
        write: &Write<'_>,
        is_delta: bool,
    ) -> Stamp {
        let replaced = match self.table.get(key) {
            Some(held) if !self.is_misdated(cx, &held) => {
                // A `set` in the term of an overlay would inherit its expiry.
                let is_alike = match &held.overlay {
                    Some(overlay) => is_delta && overlay.has_deltas(),
                    None => !is_delta,
                };
                return write.over(&held.stamp, is_alike);
            }
            // A record from the future has replaced others, which this node does not know any more.
            Some(held) => held.stamp.term,
            // Other nodes can still hold a deletion of the key that this node has forgotten.
            None => self.forgotten,
        };
        let stamp = write.first();
        // The replaced term can lie in the future, and peers would refuse a write above it.
        let highest = ceiling(clock(cx), self.config.leasing);
        Stamp { term: stamp.term.max(replaced.min(highest) + 1), ..stamp }
    }

    /// Whether a node may replace a record at this time, in seconds. py2p and js2p let the smaller owner take a key
    /// in the second in which another node wrote it. That settles a race between nodes that have not heard of each
    /// other; it is no reason to overwrite a value that is known.
    pub(crate) fn may_write(&self, held: &Record, me: &Owner, time: u64) -> bool {
        !self.config.leasing || held.stamp.owner == *me || held.is_free(time)
    }

    /// This node, as the owner of what it writes.
    pub(crate) fn me(&mut self, cx: &mut Cx<'_>) -> Owner {
        let (id, encoding) = (cx.id(), cx.mesh().broadcast_encoding());
        let owner = self.owners.intern(cx.mesh().local().id_text().as_bytes(), encoding);
        owner.unwrap_or_else(|| Owner::new(id, encoding))
    }

    /// The sender of a broadcast, as the owner of what it writes.
    pub(crate) fn author(&mut self, received: &Received) -> Option<Owner> {
        self.owners.intern(received.sender(), received.message().sender_encoding())
    }

    /// Who brought a message.
    pub(crate) fn source(&self, received: &Received) -> Source {
        self.sources.get(&received.neighbour()).copied().unwrap_or(Source::OWN)
    }

    pub(crate) fn count(&mut self, verdict: Verdict) {
        match verdict {
            Verdict::Taken => self.counts.taken += 1,
            Verdict::Lost => self.counts.lost += 1,
            Verdict::Known | Verdict::Refused | Verdict::Forged => {}
        }
    }

    pub(crate) fn meta(&self, record: &Record) -> Meta {
        let stamp = &record.stamp;
        Meta {
            owner: stamp.owner.clone(),
            timestamp: stamp.time,
            term: stamp.term,
            lease_end: self.config.leasing.then(|| Time::from_secs(stamp.lease_end())),
            expiry: record.expiry().map(Time::from_secs),
            is_lock: record.is_placeholder(),
        }
    }

    fn deletion(&self, key: &Key, record: &Record, is_lock: bool) -> SyncEvent {
        SyncEvent::Delete { key: to_bytes(key), meta: Meta { is_lock, ..self.meta(record) } }
    }
}
