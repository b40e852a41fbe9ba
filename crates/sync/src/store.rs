//! The records of a replica, and the rules for replacing them. Every change passes [`Store::put`].

mod clocks;
mod forgetting;
mod room;

use std::collections::BTreeMap;
use std::time::Duration;

use rs2p_base::{NodeId, Time, VecMap};
use rs2p_mesh::Received;
use rs2p_wire::RawValue;

use crate::config::SyncConfig;
use crate::conflict::{self, Conflict};
use crate::context::{Cx, Timer, clock, limits};
use crate::difference::DifferenceCause;
use crate::event::{Meta, SyncEvent};
use crate::horizon::Horizon;
use crate::journal::Journal;
use crate::jumps::Jumps;
use crate::key::{Key, position, to_bytes};
use crate::merge_rule::{Joined, join, order};
use crate::messages::{patch_message, store_message};
use crate::owner::{Owner, Owners};
use crate::placeholder;
use crate::proof::is_signed;
use crate::record::{Patch, Record};
use crate::source::Source;
use crate::stamp::{RELEASED, Stamp, Write, ceiling, highest_term};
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
    pub(crate) table: Table,
    pub(crate) owners: Owners,
    /// All peers.
    pub(crate) sources: VecMap<NodeId, Source>,
    /// The peers that have announced their limits, and whether those are no higher than the own ones.
    pub(crate) peer_limits: VecMap<Source, bool>,
    /// Whether nothing has been missing at some time.
    pub(crate) was_complete: bool,
    pub(crate) dates: Dates,
    pub(crate) jumps: Jumps,
    /// Whether records have changed without a broadcast, so that peers have to fetch them.
    pub(crate) has_unsent: bool,
    /// Whether all peers keep the histories of maps, and their stamps tell what they had seen.
    pub(crate) keeps_histories: bool,
    /// Keys whose record [waits for a signature](Record::is_merged), and for how many rounds it has.
    pub(crate) merged: BTreeMap<Key, u8>,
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

/// The latest times of records, in seconds.
#[derive(Debug, Default)]
pub(crate) struct Dates {
    pub(crate) latest: u64,
    /// Among those of this node.
    pub(crate) latest_own: u64,
    /// This second has come by the clocks of this node and of another one.
    confirmed: u64,
}

impl Dates {
    pub(crate) fn note(&mut self, time: u64, is_own: bool) {
        self.latest = self.latest.max(time);
        if is_own {
            self.latest_own = self.latest_own.max(time);
        }
    }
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
            table: Table::new(0),
            owners: Owners::default(),
            sources: VecMap::new(),
            peer_limits: VecMap::new(),
            was_complete: false,
            dates: Dates::default(),
            jumps: Jumps::default(),
            has_unsent: false,
            keeps_histories: true,
            merged: BTreeMap::new(),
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

    /// Joins a record of an rs2p node with what is held. `is_proven`: its signature needs no verification.
    pub(crate) fn adopt(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        mut record: Record,
        is_proven: bool,
    ) -> Verdict {
        if !self.signs {
            // An unverified signature would count as valid once the network signs.
            record = record.without_signatures();
        } else if let Some(expired) = &mut record.expired {
            expired.is_signed = true;
        }
        if !self.is_well_formed(&record) {
            self.counts.malformed += 1;
            return Verdict::Refused;
        }
        let clock = clock(cx);
        let latest = self.latest(clock);
        if record.latest() > latest
            || record.base().is_some_and(|base| base.is_early(latest))
            || record.stamp.term > highest_term(latest, self.config.leasing)
        {
            return self.refuse_ahead(cx, record.source);
        }
        let mut held = self.table.get(key).and_then(|held| self.credible(cx, held));
        if held.is_some() && self.is_ahead(&record, clock) {
            return Verdict::Lost;
        }
        // A delta that was made after a value had expired must not restart its time, whichever clock is behind.
        if let Some(held) = held.as_mut().filter(|_| record.history.is_some())
            && record.origin().ttl == 0
        {
            // An author that has not seen the value says nothing about its end, and can date a delta ahead.
            let has_seen = record.patches().any(|it| it.follows == Some(held.base_term()));
            let time = record.origin().time;
            held.expire_at(key, if has_seen { time } else { time.min(clock) });
        }
        let mut expired = None;
        if let Some(held) = held.as_ref().filter(|it| it.history.is_some() && it.origin().ttl == 0)
        {
            expired.insert(record.clone()).expire_at(key, held.origin().time.min(clock));
        }
        let Some(mut joined) = join(key, held.as_ref(), expired.as_ref().unwrap_or(&record)) else {
            let is_known = held.is_some_and(|held| {
                order(&record, &held).is_eq() || held.stamps().rev().any(|it| *it == record.stamp)
            });
            return if is_known { Verdict::Known } else { Verdict::Lost };
        };
        if !joined.added.is_empty() && held.and_then(|it| it.value).as_ref() != self.table.live(key)
        {
            joined.added.clear();
        }
        let local = cx.mesh().local();
        if self.signs
            && !is_proven
            && !is_signed(key, &record, local.protocol_text(), &local.config().limits)
        {
            self.counts.unsigned += 1;
            return Verdict::Forged;
        }
        self.take(cx, key, joined)
    }

    fn is_well_formed(&self, record: &Record) -> bool {
        let is_sound = |it: &Stamp| it.start <= it.time && (it.lease > 0) == self.config.leasing;
        let deletion = record.base().filter(|it| it.value.is_none() && !it.is_expired());
        record.stamps().all(is_sound)
            && deletion.is_none_or(|it| it.stamp.ttl == 0 && it.stamp.lease != RELEASED)
    }

    fn is_own(&self, stamp: &Stamp) -> bool {
        self.id.is_some() && stamp.owner.node_id() == self.id
    }

    /// Counts and reports a write that is dated too far in the future.
    pub(crate) fn refuse_ahead(&mut self, cx: &mut Cx<'_>, source: Source) -> Verdict {
        self.report(cx, DifferenceCause::FromTheFuture, source);
        self.counts.ahead += 1;
        Verdict::Refused
    }

    /// Holds a write of another node, if it is within the limits.
    pub(crate) fn take(&mut self, cx: &mut Cx<'_>, key: &[u8], joined: Joined) -> Verdict {
        let record = &joined.record;
        if self.would_forget(key, record) {
            return Verdict::Known;
        }
        if let Some(limit) = self.exceeded_limit(cx, key, record) {
            self.report(cx, limit, record.source);
            self.counts.no_room += 1;
            return Verdict::Refused;
        }
        let conflict = self.conflict(key, &joined);
        self.put(cx, key, joined);
        conflict.into_iter().for_each(|event| cx.emit(event));
        Verdict::Taken
    }

    /// The event for a write of this node that is about to lose.
    fn conflict(&mut self, key: &[u8], joined: &Joined) -> Option<SyncEvent> {
        let held = self.table.get(key).filter(|_| self.keeps_histories)?;
        let Conflict { winner, is_certain } =
            conflict::find(self.id?, &held, joined, self.applies_fetch)?;
        let (key, winner) = (to_bytes(key), winner.owner.clone());
        self.counts.conflicts += 1;
        conflict::log(&key, held.value.as_ref(), &winner, is_certain);
        Some(SyncEvent::Conflict { key, lost: held.value, winner, is_certain })
    }

    /// A peer has announced its limits.
    pub(crate) fn on_limits_of(&mut self, peer: NodeId, keys: u64, bytes: u64) {
        if let Some(source) = self.sources.get(&peer) {
            let SyncConfig { max_keys, max_bytes, .. } = self.config;
            self.peer_limits.insert(*source, keys <= max_keys as u64 && bytes <= max_bytes as u64);
        }
    }

    fn report(&mut self, cx: &mut Cx<'_>, cause: DifferenceCause, source: Source) {
        self.rejection = Some(cause);
        let Some(limit) = cause.limit() else { return };
        let peer = self.sources.iter().find(|(_, it)| **it == source).map(|(peer, _)| *peer);
        let now = cx.now();
        cx.mesh().report_limit(now, limit, peer);
    }

    /// Holds a record, and tells the application what that changes.
    pub(crate) fn put(&mut self, cx: &mut Cx<'_>, key: &[u8], new: impl Into<Joined>) {
        let mut new = new.into();
        let expiry = new.record.stamp.expiry();
        new.record.expire_at(key, clock(cx));
        if new.record.is_expired() {
            new.added.clear();
        }
        let held = self.table.get(key);
        let held = held.as_ref();
        self.on_replacing(key, held, &new);
        let Joined { record, added } = new;
        let had_value = held.is_some_and(|held| held.live().is_some());
        let is_same_value = held.is_some_and(|held| had_value && held.value == record.value);
        let is_same_write = held.is_some_and(|held| {
            let (one, two) = (&held.stamp, &record.stamp);
            (&one.owner, one.time, one.seq) == (&two.owner, two.time, two.seq)
        });
        let key = self.table.own_key(key);
        let event = match record.live() {
            Some(_) if record.is_released() && is_same_value => {
                let is_known = is_same_write && held.is_some_and(Record::is_released);
                (!is_known).then(|| SyncEvent::Released { key: to_bytes(&key) })
            }
            Some(value) => (!(is_same_value && is_same_write)).then(|| SyncEvent::Update {
                key: to_bytes(&key),
                value: placeholder::shown(value).clone(),
                meta: self.meta(&record),
            }),
            None if had_value => {
                Some(self.deletion(&key, &record, held.is_some_and(Record::is_placeholder)))
            }
            None => None,
        };
        if record.is_placeholder() && had_value && !is_same_value {
            // This node has missed the deletion in between, which readers that hide locks need.
            cx.emit(self.deletion(&key, &record, false));
        }
        let is_deferred = self.defers_events && matches!(event, Some(SyncEvent::Update { .. }));
        if let Some(event) = event.filter(|_| !is_deferred) {
            cx.emit(event);
        }
        if let Some(changed) = &mut self.changed {
            changed.push(position(&key));
        }
        self.dates.note(record.latest(), self.is_own(&record.stamp));
        let is_logged =
            !self.table.has_deferred() && self.journal.try_log(&key, added, record.history_size());
        if record.is_merged {
            self.merged.insert(key.clone(), 0);
        }
        let (is_dead, expires) = (record.live().is_none(), expiry.is_some());
        self.table.insert(key.clone(), record);
        if is_deferred {
            self.table.report_later(&key);
        }
        if !is_logged && !self.journal.try_note(&key) {
            self.table.defer(&key);
        }
        // A value also takes the room of expired records that wait.
        self.forget_deletions(cx);
        if expires && !is_dead {
            self.expire(cx);
        }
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
                return write.over(&held.stamp, held.history.is_some() == is_delta);
            }
            // A record from the future has replaced others, which this node does not know any more.
            Some(held) => held.stamp.term,
            None => self.forgotten,
        };
        let (stamp, highest) = (write.first(), ceiling(clock(cx), self.config.leasing));
        Stamp { term: stamp.term.max(replaced.min(highest) + 1), ..stamp }
    }

    /// A delta with such a stamp.
    pub(crate) fn patch(
        &self,
        cx: &mut Cx<'_>,
        key: &[u8],
        write: &Write<'_>,
        changes: [RawValue; 2],
    ) -> Patch {
        let follows = self.table.get(key).map(|held| held.base_term());
        Patch::new(key, self.stamp(cx, key, write, true), follows, changes)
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

    /// Signs a record of this node, if the network does that.
    pub(crate) fn sign(&self, cx: &mut Cx<'_>, key: &[u8], record: &mut Record) {
        if self.signs {
            let message = store_message(key, record, &limits(cx));
            let signature = message.and_then(|message| cx.mesh().signature_for(&message));
            record.signature = signature.map(Box::new);
        }
    }

    pub(crate) fn sign_patch(&self, cx: &mut Cx<'_>, key: &[u8], patch: Patch) -> Patch {
        let message = self.signs.then(|| patch_message(key, &patch, &limits(cx))).flatten();
        patch.signed(message.and_then(|message| cx.mesh().signature_for(&message)))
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
            expiry: stamp.expiry().map(Time::from_secs),
            is_lock: record.is_placeholder(),
        }
    }

    fn deletion(&self, key: &Key, record: &Record, is_lock: bool) -> SyncEvent {
        SyncEvent::Delete { key: to_bytes(key), meta: Meta { is_lock, ..self.meta(record) } }
    }
}
