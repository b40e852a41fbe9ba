//! Writes of this node.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use rs2p_base::{Signature, Time};
use rs2p_mesh::SendError;
use rs2p_wire::{MessageWriter, RawValue, SubFlag, Value};

use crate::context::{Cx, check_peers_read, clock, is_revoked, limits};
use crate::delta::{self, base_of, merge};
use crate::error::WriteError;
use crate::fit;
use crate::key::{position, to_bytes};
use crate::legacy::{Hazards, Legacy, WriteKind};
use crate::messages::{size_of_records, write_records, write_store, write_trailer};
use crate::options::{Expiry, WriteOptions};
use crate::owner::Owner;
use crate::placeholder;
use crate::record::{Record, content};
use crate::source::Source;
use crate::stamp::{BEFORE_REDATED, LONGEST_LEASE, NO_BASE, RELEASED, Stamp, Write};
use crate::store::{Repetition, Store};

/// What a write does to a key.
#[derive(Clone, Debug)]
pub(crate) enum Edit<'a> {
    Set(RawValue),
    Delete,
    /// Merges entries into a map.
    Merge(&'a [(Value, Value)]),
}

impl Edit<'_> {
    /// The value that it sets.
    pub(crate) fn value(&self) -> Option<&RawValue> {
        if let Self::Set(value) = self { Some(value) } else { None }
    }
}

/// Makes writes here, and sends them to all nodes.
pub(crate) struct Writer<'a> {
    pub(crate) store: &'a mut Store,
    pub(crate) legacy: &'a mut Legacy,
}

impl Writer<'_> {
    pub(crate) fn write_value(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        value: &Value,
        options: &WriteOptions,
    ) -> Result<(), WriteError> {
        let edit = edit_to(cx, value)?;
        self.write(cx, key, &edit, options)
    }

    pub(crate) fn update_with(
        &mut self,
        cx: &mut Cx<'_>,
        items: &BTreeMap<Bytes, Value>,
        options: &WriteOptions,
    ) -> Result<(), WriteError> {
        cx.mesh().check_id()?;
        check_peers_read(cx)?;
        let mut records = Vec::with_capacity(items.len());
        let (mut keys, mut bytes) = (0, 0);
        for (key, value) in items {
            let edit = edit_to(cx, value)?;
            let mut record = self.prepare(cx, key, &edit, options)?;
            self.store.sign(cx, key, &mut record);
            let held = self.store.table.get(key).filter(|held| held.live().is_some());
            keys += usize::from(held.is_none() && record.value.is_some());
            bytes += record.size(key).saturating_sub(held.map_or(0, |held| held.size(key)));
            records.push((key.clone(), record));
        }
        self.store.check_own_room(keys, bytes)?;
        if records.is_empty() {
            return Ok(());
        }
        let listed: Vec<_> = records.iter().map(|(key, record)| (&key[..], record)).collect();
        let (packets, room) = size_of_records(&listed);
        let (now, time) = (cx.now(), clock(cx));
        let mut writer = cx.mesh().begin_broadcast(time, packets, room);
        write_records(&mut writer, &listed);
        cx.mesh().finish_broadcast(now, writer, |_, _| true)?;
        for (key, record) in records {
            self.store.counts.written += 1;
            let before = self.legacy.before_change(self.store, &key);
            self.store.put(cx, &key, record);
            self.legacy.pass_on(self.store, &key, before, None);
        }
        Ok(())
    }

    /// Makes a write here, and sends it to all nodes.
    pub(crate) fn write(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        edit: &Edit<'_>,
        options: &WriteOptions,
    ) -> Result<(), WriteError> {
        cx.mesh().check_id()?;
        check_peers_read(cx)?;
        if let Edit::Merge(delta) = edit
            && self.store.table.live(key).is_some_and(placeholder::is)
        {
            // Other nodes would merge the delta into the placeholder.
            let map = delta::encode(merge(Vec::new(), delta), &limits(cx))?;
            return self.write(cx, key, &Edit::Set(map), options);
        }
        let mut record = self.prepare(cx, key, edit, options)?;
        match edit {
            Edit::Merge(delta) => self.send_delta(cx, key, delta, &mut record)?,
            _ => self.send_store(cx, key, &mut record)?,
        }
        self.store.counts.written += 1;
        self.store.put(cx, key, record);
        Ok(())
    }

    /// The record that results from a write, if this node may make it.
    pub(crate) fn prepare(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        edit: &Edit<'_>,
        options: &WriteOptions,
    ) -> Result<Record, WriteError> {
        let limit = self.store.config.max_key;
        if key.len() > limit {
            return Err(WriteError::KeyTooLong { length: key.len(), limit });
        }
        let held = self.store.table.get(key);
        let time = self.check_lease(cx, key, held.as_ref(), options.force)?;
        let live = held.as_ref().filter(|held| held.live().is_some());
        let value = match edit {
            Edit::Set(value) => Some(value.clone()),
            Edit::Delete if live.is_some() => None,
            Edit::Delete => return Err(no_such_key(key)),
            Edit::Merge(delta) => {
                let map = delta::entries(live.and_then(Record::live));
                let map = map.ok_or_else(|| WriteError::NotAMap { key: to_bytes(key) })?;
                Some(delta::encode(merge(map, delta), &limits(cx))?)
            }
        };
        self.check_size(cx, key, value.as_ref())?;
        let is_delta = matches!(edit, Edit::Merge(_));
        let ttl = match options.expiry {
            _ if value.is_none() => 0,
            Some(expiry) => ttl_of(cx, expiry, time, live),
            // A delta changes a part of a value, which still expires.
            None => restarted(cx, live.filter(|_| is_delta).map_or(0, |held| held.stamp.ttl)),
        };
        let (me, clock) = (self.store.me(cx), clock(cx));
        let write =
            Write { owner: &me, time, lease: self.lease_of(key, options.lease, clock), ttl };
        // A placeholder and its deletion beat no write of a user that this node has not seen.
        let is_of_lock =
            value.as_ref().or(live.and_then(Record::live)).is_some_and(placeholder::is);
        let known = held.as_ref().filter(|held| !self.store.is_misdated(cx, held));
        let mut stamp = match known {
            Some(known) if is_of_lock => write.just_over(&known.stamp, value.is_none()),
            None if is_of_lock && held.is_none() => write.lowest(self.store.forgotten),
            _ if !is_delta => self.store.stamp(cx, key, &write),
            Some(known) => {
                write.delta_over(&known.stamp, known.is_free(time), base_of(Some(known)))
            }
            None => self.store.stamp(cx, key, &write).with_base(base_of(held.as_ref())),
        };
        // Before a crash, this node may have redated the same value, and then with an earlier start.
        let may_be_redated = |it: &Record| self.store.may_be_redated(it, clock);
        if let Some(known) =
            known.filter(|it| may_be_redated(it) && it.stamp.base().is_none() && !is_of_lock)
        {
            stamp.term = stamp.term.max(known.stamp.term.saturating_add(1));
        }
        let chosen = if is_of_lock && value.is_none() { 0 } else { stamp.time };
        Ok(Record { chosen, ..Record::new(value, stamp, Source::OWN) })
    }

    /// The time of a write over `held`, in seconds, unless another node has the lease.
    pub(crate) fn check_lease(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        held: Option<&Record>,
        force: bool,
    ) -> Result<u64, WriteError> {
        let (me, clock) = (self.store.me(cx), clock(cx));
        let known = held.filter(|held| !self.store.is_misdated(cx, held));
        let time = self.time_of_write(known, &me, clock);
        if let Some(known) = known.filter(|known| !self.store.may_write(known, &me, time))
            && !force
            && !self.store.is_ahead(known, clock)
            && !is_revoked(cx, &known.stamp.owner)
        {
            let (key, owner) = (Bytes::copy_from_slice(key), known.stamp.owner.clone());
            let end = known.stamp.lease_end();
            let until = Time::from_secs(known.stamp.expiry().map_or(end, |it| it.min(end)));
            return Err(WriteError::Leased { key, owner, until });
        }
        Ok(time)
    }

    /// The lease of a write, in seconds. If this node has locked the key, it lasts at least as long as the lock. By
    /// default it ends with the lock, so that it does not outlast a holder that crashes.
    pub(crate) fn lease_of(&self, key: &[u8], asked: Option<Duration>, clock: u64) -> u32 {
        let Store { config, locked, .. } = &*self.store;
        let end = (!locked.is_empty()).then(|| locked.get(&position(key))).flatten();
        let of_lock = end.and_then(|end| end.checked_sub(clock + 1)).map(Duration::from_secs);
        let lease = asked.max(of_lock).unwrap_or(config.lease);
        if config.leasing { seconds(lease).min(LONGEST_LEASE) } else { 0 }
    }

    /// The stamp of a write that keeps the value of `held`, and its rank among other values.
    pub(crate) fn same_rank(&self, cx: &mut Cx<'_>, held: &Record, write: &Write<'_>) -> Stamp {
        let mut stamp = if self.store.is_misdated(cx, held) {
            self.redated(held, write, clock(cx))
        } else {
            write.renewal(&held.stamp)
        };
        // An earlier run that has redated the same value gave it an earlier start. The writes after it have higher terms.
        if held.stamp.owner == *write.owner && self.store.was_ahead_in_file(held, clock(cx)) {
            stamp.start = stamp.start.min(BEFORE_REDATED);
        }
        stamp
    }

    fn redated(&self, held: &Record, write: &Write<'_>, clock: u64) -> Stamp {
        write.redated(&held.stamp, self.store.fresh_stamp(Some(held), write, clock).term)
    }

    /// Sends a record to all nodes, under the signature that it then has.
    pub(crate) fn send_store(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        record: &mut Record,
    ) -> Result<(), WriteError> {
        let told = record.value.as_ref().map_or(WriteKind::Deletion, WriteKind::Value);
        let mut writer = cx.mesh().begin_broadcast(record.stamp.time, 3, record.size(key) + 64);
        write_store(&mut writer, key, record);
        let signature = self.send_write(cx, key, told, record, writer)?;
        record.signature = signature.map(Box::new);
        Ok(())
    }

    fn send_delta(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        delta: &[(Value, Value)],
        record: &mut Record,
    ) -> Result<(), WriteError> {
        self.store.sign(cx, key, record);
        let limits = limits(cx);
        let mut writer = cx.mesh().begin_broadcast(record.stamp.time, 3, record.size(key) + 64);
        writer.unsigned(SubFlag::Delta.into());
        writer.binary(key);
        writer.any(&Value::Map(delta.to_vec()), &limits).map_err(SendError::Message)?;
        let content = record.value.as_ref().map_or(0, content);
        write_trailer(&mut writer, &record.stamp, content, record.signature.as_deref());
        self.send_write(cx, key, WriteKind::Delta, record, writer)?;
        Ok(())
    }

    /// Broadcasts the write of a key to all peers that can read it. Returns the signature of the message.
    fn send_write(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        told: WriteKind<'_>,
        record: &Record,
        writer: MessageWriter,
    ) -> Result<Option<Signature>, WriteError> {
        let now = cx.now();
        let message = if self.legacy.has_peers() {
            let (owner, time) = (&record.stamp.owner, record.stamp.time);
            let hazards = Hazards::of(key, told, self.store.table.get(key), owner, time);
            let may = |id, kind| hazards.may(kind, self.legacy.hand_overs.get(&id));
            let message = cx.mesh().finish_broadcast(now, writer, may)?;
            self.legacy.on_told(key, &hazards);
            message
        } else {
            cx.mesh().finish_broadcast(now, writer, |_, _| true)?
        };
        let signature = message.signature().filter(|_| self.store.signs);
        Ok(signature.map(|(_, signature)| Signature::from_bytes(signature)))
    }

    /// The time of a write, in seconds: not before that of the write it replaces, so that legacy peers accept it,
    /// and the author of that one does not repeat it.
    fn time_of_write(&self, held: Option<&Record>, me: &Owner, clock: u64) -> u64 {
        let Some(held) = held.map(|held| &held.stamp) else { return clock };
        let time = clock.max(held.time);
        // Without leases, legacy peers prefer the smaller owner in the same second.
        let loses = !self.store.config.leasing && time == held.time && held.owner < *me;
        // But a key that changes hands many times in a second does not get ahead of the clock.
        if loses && time <= clock + 1 { time + 1 } else { time }
    }

    /// Whether there is room for a value.
    fn check_size(
        &self,
        cx: &mut Cx<'_>,
        key: &[u8],
        value: Option<&RawValue>,
    ) -> Result<(), WriteError> {
        let Some(value) = value else { return Ok(()) };
        let (length, limit) = (value.len(), self.store.largest_value(cx, key));
        if length > limit {
            return Err(WriteError::ValueTooLarge { length, limit });
        }
        let held = self.store.table.get(key).filter(|held| held.live().is_some());
        let size = key.len() + length;
        let growth = size.saturating_sub(held.as_ref().map_or(0, |held| held.size(key)));
        self.store.check_own_room(usize::from(held.is_none()), growth)
    }

    /// Makes writes again that lost against older ones, or were dated in the future. They do not wait for peers to
    /// read, because a restart would forget them. Peers fetch those that were not sent.
    pub(crate) fn repeat_writes(&mut self, cx: &mut Cx<'_>) {
        while let Some(Repetition { key, record, over }) = self.store.repetitions.pop() {
            let Some(held) = self.store.table.get(&key).filter(|held| held.stamp == over) else {
                continue;
            };
            let mut record = if self.store.is_ahead(&held, clock(cx)) {
                let (me, clock, Stamp { lease, ttl, .. }) =
                    (self.store.me(cx), clock(cx), record.stamp);
                let ttl = if record.value.is_some() { ttl } else { 0 };
                let write = Write { owner: &me, time: clock, lease, ttl };
                if self.store.was_ahead_in_file(&held, clock) {
                    self.store.dates.redated = clock;
                }
                Record::new(record.value, self.redated(&held, &write, clock), Source::OWN)
            } else {
                self.repeated(cx, &key, record, &held)
            };
            if check_peers_read(cx).is_err() {
                self.store.sign(cx, &key, &mut record);
            } else if self.send_store(cx, &key, &mut record).is_err() {
                // A node whose id is taken makes no writes. The value stays as it was received.
                continue;
            }
            self.store.put(cx, &key, record);
        }
    }

    /// A write that has `lost` against `held`, as a record that wins over that one and no later write.
    fn repeated(&mut self, cx: &mut Cx<'_>, key: &[u8], lost: Record, held: &Record) -> Record {
        let (me, clock) = (self.store.me(cx), clock(cx));
        let time = self.time_of_write(Some(held), &me, clock);
        let left_of = |stamp: &Stamp| stamp.expiry().map(|expiry| expiry.saturating_sub(time));
        let mut left = left_of(&lost.stamp);
        let mut value = lost.value.filter(|_| left != Some(0));
        let mut base = lost.stamp.base().filter(|_| value.is_some());
        // Only a delta adds to the map that it lost against. A whole value replaces it.
        if base.is_some()
            && held.live().is_some()
            && lost.stamp.is_sibling(&held.stamp)
            && let Some((own, others)) =
                delta::entries(value.as_ref()).zip(delta::entries(held.live()))
            && let Ok(united) = delta::encode(merge(others, &own), &limits(cx))
            && united.len() <= self.store.largest_value(cx, key)
        {
            value = Some(united);
            left = left.or(left_of(&held.stamp));
            base = base.map(|base| if base == NO_BASE { base_of(Some(held)) } else { base });
        }
        let (lease, ttl) = match (&value, lost.stamp.lease) {
            (None, RELEASED) => (1, 0),
            (None, lease) => (lease, 0),
            (Some(_), lease) => (lease, left.map_or(0, |left| seconds(Duration::from_secs(left)))),
        };
        let mut stamp =
            Write { owner: &me, time, lease, ttl }.over(&held.stamp, held.is_free(time));
        stamp.term = stamp.term.min(held.stamp.term.saturating_add(1));
        if let Some(base) = base {
            stamp = stamp.with_base(base);
        }
        Record::new(value, stamp, Source::OWN)
    }
}

/// Setting a value, or deleting the key if it is `nil`.
pub(crate) fn edit_to(cx: &mut Cx<'_>, value: &Value) -> Result<Edit<'static>, WriteError> {
    Ok(if value.is_nil() { Edit::Delete } else { Edit::Set(fit::encode(value, &limits(cx))?) })
}

/// Whole seconds, at least one.
pub(crate) fn seconds(duration: Duration) -> u32 {
    u32::try_from(duration.as_secs()).unwrap_or(u32::MAX - 1).max(1)
}

/// The seconds after which a value expires that is written at `time`, over the value of `live`.
pub(crate) fn ttl_of(cx: &Cx<'_>, expiry: Expiry, time: u64, live: Option<&Record>) -> u32 {
    match (expiry, live) {
        (Expiry::After(ttl), _) => ttl_from_now(cx, ttl),
        (Expiry::At(end), _) => seconds(Duration::from_secs(end.saturating_sub(time))),
        #[cfg(all(feature = "plain", feature = "serde"))]
        (Expiry::Restarted, live) => restarted(cx, live.map_or(0, |held| held.stamp.ttl)),
    }
}

/// The seconds after which a value expires that is to last this long. They count from the beginning of this second,
/// so both are rounded up.
fn ttl_from_now(cx: &Cx<'_>, duration: Duration) -> u32 {
    let whole = seconds(duration.saturating_add(Duration::new(0, 999_999_999)));
    whole.saturating_add(has_second_begun(cx).into())
}

/// The same for a value whose time restarts. That was rounded up when it was set, and must not grow each time.
pub(crate) fn restarted(cx: &Cx<'_>, ttl: u32) -> u32 {
    if ttl == 1 && has_second_begun(cx) { 2 } else { ttl }
}

fn has_second_begun(cx: &Cx<'_>) -> bool {
    cx.network_time() > cx.network_time().whole_secs()
}

pub(crate) fn no_such_key(key: &[u8]) -> WriteError {
    WriteError::NoSuchKey { key: Bytes::copy_from_slice(key) }
}
