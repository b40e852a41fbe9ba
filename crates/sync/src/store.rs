//! The records of a replica, and the rules for replacing them. Every change passes [`Store::put`].

mod clocks;
mod forgetting;

use std::collections::BTreeMap;
use std::time::Duration;

use rs2p_base::{NodeId, Time, VecMap};
use rs2p_mesh::Received;
use rs2p_wire::RawValue;

use crate::config::SyncConfig;
use crate::context::{Cx, Timer, clock, limits};
use crate::difference::DifferenceCause;
use crate::error::WriteError;
use crate::event::{Meta, SyncEvent};
use crate::horizon::Horizon;
use crate::journal::Journal;
use crate::jumps::Jumps;
use crate::key::{Key, position, to_bytes};
use crate::merge_rule;
use crate::messages::store_message;
use crate::owner::{Owner, Owners};
use crate::placeholder;
use crate::proof::is_signed;
use crate::record::Record;
use crate::source::Source;
use crate::stamp::{LEASE, RELEASED, Stamp, TERMS, Write, first_term, highest_term};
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
    /// Own writes that have to be made again.
    pub(crate) repetitions: Vec<Repetition>,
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
    /// Among those of the file, and the first one of this node since then.
    pub(crate) restored: u64,
    first_own: Option<u64>,
    /// When this node has redated records of the file.
    pub(crate) redated: u64,
    /// This node may have replaced its own records up to here, and forgotten that.
    outdated: u64,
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

/// A write of this node that has to be made again, because another one won that it did not know of.
#[derive(Clone, Debug)]
pub(crate) struct Repetition {
    pub(crate) key: Key,
    pub(crate) record: Record,
    /// The write that it replaces. If there is another one by now, nothing happens.
    pub(crate) over: Stamp,
}

/// Bytes around a key and a value in a message: names of the sender and the owner, times, and a signature.
pub(crate) const AROUND_VALUE: usize = 512;

/// Bytes that a record takes on disk besides its key and value: its owner and times, a signature, and its share of
/// partly filled pages.
const AROUND_RECORD: usize = 128;
const AROUND_SIGNED_RECORD: usize = 224;
/// Deferred events that are emitted in one step.
const EVENTS_AT_ONCE: usize = 1_024;
/// So many of those bytes never count towards the limit.
const MIN_ALLOWANCE: usize = 64 << 10;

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
            repetitions: Vec::new(),
            merged: BTreeMap::new(),
            synced: 0,
            forgotten: 0,
            locked: BTreeMap::new(),
            horizon: Horizon::default(),
            withheld: Withheld::default(),
            changed: None,
            defers_events: false,
            rejection: None,
            is_partial: false,
            journal: Journal::default(),
            counts: SyncCounts::default(),
            counts_when_same: SyncCounts::default(),
        }
    }

    /// Holds a record of an rs2p node, if it wins. `is_proven`: its signature needs no verification.
    pub(crate) fn adopt(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        mut record: Record,
        is_proven: bool,
    ) -> Verdict {
        // An unverified signature would count as valid once the network signs.
        record.signature.take_if(|_| !self.signs);
        if let Some(expired) = &mut record.expired {
            expired.is_signed = self.signs;
        }
        let stamp = &record.stamp;
        let is_deletion = record.value.is_none() && !record.is_expired();
        let is_lease = match stamp.lease {
            0 => !self.config.leasing,
            RELEASED => self.config.leasing && !is_deletion,
            _ => self.config.leasing,
        };
        if stamp.start > stamp.time || !is_lease || (stamp.ttl > 0 && is_deletion) {
            self.counts.malformed += 1;
            return Verdict::Refused;
        }
        let clock = clock(cx);
        let latest = self.latest(clock);
        let date = stamp.expiry().filter(|_| record.is_expired()).unwrap_or(stamp.time);
        if date > latest || stamp.term > highest_term(latest, self.config.leasing) {
            return self.refuse_ahead(cx, record.source);
        }
        // What others wrote in the future, every record can replace. Its own writes, this node makes again.
        let is_own = |held: &Record| self.id.is_some() && held.stamp.owner.node_id() == self.id;
        let held = self.table.get(key);
        let held = held.as_ref().filter(|held| !self.is_misdated(cx, held) || is_own(held));
        if held.is_some() && self.is_ahead(&record, clock) {
            return Verdict::Lost;
        }
        match held.map(|held| merge_rule::rank(&record, held)) {
            Some(std::cmp::Ordering::Less) => return Verdict::Lost,
            Some(std::cmp::Ordering::Equal) => return Verdict::Known,
            _ => {}
        }
        let local = cx.mesh().local();
        if self.signs
            && !is_proven
            && !record.is_expired()
            && !is_signed(key, &record, local.protocol_text(), &local.config().limits)
        {
            self.counts.unsigned += 1;
            return Verdict::Forged;
        }
        self.take(cx, key, record)
    }

    /// Counts and reports a write that is dated too far in the future.
    pub(crate) fn refuse_ahead(&mut self, cx: &mut Cx<'_>, source: Source) -> Verdict {
        self.report(cx, DifferenceCause::FromTheFuture, source);
        self.counts.ahead += 1;
        Verdict::Refused
    }

    /// Holds a write of another node, if it is within the limits.
    pub(crate) fn take(&mut self, cx: &mut Cx<'_>, key: &[u8], record: Record) -> Verdict {
        if self.would_forget(key, &record) {
            return Verdict::Known;
        }
        if let Some(limit) = self.exceeded_limit(cx, key, &record) {
            self.report(cx, limit, record.source);
            self.counts.no_room += 1;
            return Verdict::Refused;
        }
        self.plan_repetition(cx, key, &record);
        self.put(cx, key, record);
        Verdict::Taken
    }

    /// A peer that knows later writes of this node than its file shows that the file is an old copy.
    pub(crate) fn on_horizon(&mut self, cx: &mut Cx<'_>, theirs: &Horizon) {
        let unknown = self.dates.restored + 1..self.dates.first_own.unwrap_or(u64::MAX);
        if self.dates.restored > 0 && theirs.has_replaced(&self.me(cx), unknown) {
            self.dates.outdated = self.dates.restored;
        }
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

    /// The limit that a write of another node exceeds, if any.
    fn exceeded_limit(
        &self,
        cx: &mut Cx<'_>,
        key: &[u8],
        record: &Record,
    ) -> Option<DifferenceCause> {
        let config = &self.config;
        if key.len() > config.max_key {
            return Some(DifferenceCause::KeyTooLong);
        }
        if record.value.as_ref().map_or(0, RawValue::len) > self.largest_value(cx, key) {
            return Some(DifferenceCause::ValueTooLarge);
        }
        record.value.as_ref()?;
        // Two nodes with equal limits can each fill the dictionary before they learn of each other's writes.
        let factor = if self.peer_limits.get(&record.source) == Some(&true) { 2 } else { 1 };
        let held = self.table.live(key).map(|value| key.len() + value.len());
        let growth = record.size(key).saturating_sub(held.unwrap_or(0));
        if held.is_none() && self.table.len() >= config.max_keys.saturating_mul(factor) {
            return Some(DifferenceCause::TooManyKeys);
        }
        let is_full = self.table.live_bytes() + growth > config.max_bytes.saturating_mul(factor);
        (growth > 0 && is_full).then_some(DifferenceCause::Full)
    }

    /// Bytes that a value of this key may have, so that it fits into every message that contains it.
    pub(crate) fn largest_value(&self, cx: &mut Cx<'_>, key: &[u8]) -> usize {
        let limits = limits(cx);
        let message = limits.frame.min(limits.decompressed) as usize;
        self.config.max_value.min(message.saturating_sub(key.len() + AROUND_VALUE))
    }

    /// Whether there is room for so many more keys, and so many more bytes of keys and values.
    pub(crate) fn check_room(&self, keys: usize, bytes: usize) -> Result<(), WriteError> {
        if keys > 0 && self.table.len() + keys > self.config.max_keys {
            return Err(WriteError::TooManyKeys { limit: self.config.max_keys });
        }
        let (length, limit) = (self.table.live_bytes() + bytes, self.config.max_bytes);
        if bytes > 0 && length > limit {
            return Err(WriteError::Full { length, limit });
        }
        Ok(())
    }

    /// As [`check_room`](Self::check_room), for a write of this node. With a store, what records take besides keys and
    /// values counts too, so that the limit bounds the file. It does not count for writes of peers: replicas would
    /// differ if nodes with and without a store accepted different ones.
    pub(crate) fn check_own_room(&self, keys: usize, bytes: usize) -> Result<(), WriteError> {
        let each = if self.signs { AROUND_SIGNED_RECORD } else { AROUND_RECORD };
        let allowance = (self.config.max_bytes / 32).max(MIN_ALLOWANCE);
        let around = ((self.table.len() + keys) * each).saturating_sub(allowance);
        let counts = self.journal.is_kept() && bytes > 0;
        self.check_room(keys, if counts { bytes + around } else { bytes })
    }

    /// Whether this node would refuse a new key of the average size.
    pub(crate) fn is_full(&self) -> bool {
        self.check_own_room(1, self.table.live_bytes().div_ceil(self.table.len().max(1))).is_err()
    }

    /// Plans to make the write of this node again that `new` replaces, if it [should count](merge_rule::is_repeated).
    fn plan_repetition(&mut self, cx: &mut Cx<'_>, key: &[u8], new: &Record) {
        // Repeated writes have no such date, and are not repeated again.
        let Some(held) = self.table.get(key).filter(|held| held.chosen > self.dates.outdated)
        else {
            return;
        };
        let is_own = self.id.is_some() && held.stamp.owner.node_id() == self.id;
        // A wrong date does not show which write was the later one.
        if is_own && merge_rule::is_repeated(key, &held, new) && !self.doubts_date(cx, &held) {
            let (key, over) = (self.table.own_key(key), new.stamp.clone());
            self.repetitions.push(Repetition { key, record: held, over });
        }
    }

    /// Holds a record, and tells the application what that changes.
    pub(crate) fn put(&mut self, cx: &mut Cx<'_>, key: &[u8], mut record: Record) {
        let expiry = record.stamp.expiry();
        if expiry.is_some_and(|it| it <= clock(cx)) {
            record.expire(key);
        }
        let held = self.table.get(key);
        let held = held.as_ref();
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
        self.on_replacing(&key, held, &record);
        if let Some(changed) = &mut self.changed {
            changed.push(position(&key));
        }
        let is_own = self.id == record.stamp.owner.node_id();
        self.dates.note(record.stamp.time, is_own);
        self.dates.first_own =
            self.dates.first_own.or((record.chosen > 0).then_some(record.chosen));
        if record.is_merged {
            self.merged.insert(key.clone(), 0);
        }
        let (is_dead, expires) = (record.live().is_none(), expiry.is_some());
        self.table.insert(key.clone(), record);
        if is_deferred {
            self.table.report_later(&key);
        }
        if !self.journal.try_note(&key) {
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
    pub(crate) fn stamp(&self, cx: &mut Cx<'_>, key: &[u8], write: &Write<'_>) -> Stamp {
        match self.table.get(key) {
            Some(held) if !self.is_misdated(cx, &held) => {
                write.over(&held.stamp, held.is_free(write.time))
            }
            held => self.fresh_stamp(held.as_ref(), write, clock(cx)),
        }
    }

    /// The stamp of a write to a key that has no record, or a misdated one.
    pub(crate) fn fresh_stamp(
        &self,
        held: Option<&Record>,
        write: &Write<'_>,
        clock: u64,
    ) -> Stamp {
        let mut stamp = write.first();
        // A record from the future has replaced others, which this node does not know any more. Or the key was
        // deleted, and the deletion is forgotten.
        let replaced = held.map_or(self.forgotten, |held| held.stamp.term);
        if replaced > 0 {
            let next_period = first_term(clock, write.lease > 0).saturating_add(TERMS);
            // Of several such writes in one period, the last one wins.
            let highest = next_period + clock % u64::from(LEASE);
            stamp.term = stamp.term.max(replaced.saturating_add(1).min(highest));
        }
        stamp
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
