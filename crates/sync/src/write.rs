//! Writes of this node.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use rs2p_base::{Signature, Time};
use rs2p_mesh::{Context, SendError};
use rs2p_wire::{MessageWriter, RawValue, SubFlag, Value, text_bytes, write_values};

use crate::error::WriteError;
use crate::legacy::{Hazards, WriteKind};
use crate::messages::{size_of_records, store_message, write_records, write_store, write_trailer};
use crate::owner::Owner;
use crate::record::{Record, content};
use crate::replica::{Replica, clock, limits};
use crate::shares::Source;
use crate::stamp::{self, LONGEST_LEASE, Stamp, Write, first_term};

/// Bytes around a key and a value in a message: names of the sender and the owner, times, and a signature.
pub(crate) const AROUND_VALUE: usize = 512;

/// How a key is written.
///
/// ```
/// use std::time::Duration;
/// use rs2p_sync::WriteOptions;
///
/// let session = WriteOptions::new().expire_after(Duration::from_secs(60));
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WriteOptions {
    pub(crate) lease: Option<Duration>,
    pub(crate) ttl: Option<Duration>,
    pub(crate) force: bool,
}

impl WriteOptions {
    /// A lease of the configured duration, and a value that stays.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Leases the key for this long instead: from one second to
    /// [one day](crate::SyncConfig::LONGEST_LEASE), in whole seconds. No effect in networks without leases.
    #[must_use]
    pub fn lease(mut self, lease: Duration) -> Self {
        self.lease = Some(lease);
        self
    }

    /// Deletes the value after this long, at least one second, unless it is written again. Legacy peers keep
    /// it.
    #[must_use]
    pub fn expire_after(mut self, ttl: Duration) -> Self {
        self.ttl = Some(ttl);
        self
    }

    /// Writes the key even if another node has its lease. Legacy peers ignore the write until the lease has
    /// ended.
    #[must_use]
    pub fn force(mut self) -> Self {
        self.force = true;
        self
    }
}

/// What a write does to a key.
#[derive(Clone, Debug)]
pub(crate) enum Edit<'a> {
    Set(RawValue),
    Delete,
    /// Merges entries into a map.
    Merge(&'a [(Value, Value)]),
}

/// A write of this node that has to be made again, because another one won that it did not know of.
#[derive(Clone, Debug)]
pub(crate) struct Repetition {
    pub(crate) key: Bytes,
    pub(crate) value: Option<RawValue>,
    pub(crate) lease: u32,
    pub(crate) ttl: u32,
    /// The write that it replaces. If there is another one by now, nothing happens.
    pub(crate) over: Box<Stamp>,
}

impl Replica {
    /// Sets a key here and on all other nodes. `nil` deletes the key, as with py2p and js2p.
    ///
    /// # Errors
    /// Another node has the lease; the write exceeds a limit; the send queues of peers are full.
    pub fn set(
        &mut self,
        cx: &mut Context<'_, Self>,
        key: impl AsRef<[u8]>,
        value: impl Into<Value>,
    ) -> Result<(), WriteError> {
        self.set_with(cx, key, value, &WriteOptions::default())
    }

    /// As [`set`](Self::set), with options for this write.
    ///
    /// # Errors
    /// As [`set`](Self::set).
    pub fn set_with(
        &mut self,
        cx: &mut Context<'_, Self>,
        key: impl AsRef<[u8]>,
        value: impl Into<Value>,
        options: &WriteOptions,
    ) -> Result<(), WriteError> {
        self.write_value(cx, key.as_ref(), &value.into(), options)
    }

    pub(crate) fn write_value(
        &mut self,
        cx: &mut Context<'_, Self>,
        key: &[u8],
        value: &Value,
        options: &WriteOptions,
    ) -> Result<(), WriteError> {
        let edit = self.edit_to(cx, value)?;
        self.write(cx, key, &edit, options)
    }

    /// Sets a key only if there is no such key. Returns whether it was set.
    ///
    /// Two nodes that do this at the same time can both succeed; the replicas then converge to one of the values.
    ///
    /// # Errors
    /// As [`set`](Self::set).
    pub fn set_if_absent(
        &mut self,
        cx: &mut Context<'_, Self>,
        key: impl AsRef<[u8]>,
        value: impl Into<Value>,
    ) -> Result<bool, WriteError> {
        let is_absent = !self.contains(&key);
        if is_absent {
            self.set(cx, key, value)?;
        }
        Ok(is_absent)
    }

    /// Sets several keys at once, all or none. On every node, no reader sees a part of them. If a key occurs more
    /// than once, its last value counts.
    ///
    /// # Errors
    /// As [`set`](Self::set), for any of the keys; or all of them together exceed the limit for a broadcast.
    pub fn update<K: AsRef<[u8]>, V: Into<Value>>(
        &mut self,
        cx: &mut Context<'_, Self>,
        items: impl IntoIterator<Item = (K, V)>,
    ) -> Result<(), WriteError> {
        let items = items.into_iter();
        let items = items.map(|(key, value)| (Bytes::copy_from_slice(key.as_ref()), value.into()));
        self.update_with(cx, &items.collect(), &WriteOptions::default())
    }

    pub(crate) fn update_with(
        &mut self,
        cx: &mut Context<'_, Self>,
        items: &BTreeMap<Bytes, Value>,
        options: &WriteOptions,
    ) -> Result<(), WriteError> {
        cx.mesh().check_id()?;
        check_peers_read(cx)?;
        let mut records = Vec::with_capacity(items.len());
        let (mut keys, mut bytes) = (0, 0);
        for (key, value) in items {
            let edit = self.edit_to(cx, value)?;
            let mut record = self.prepare(cx, key, &edit, options)?;
            self.sign(cx, key, &mut record);
            let held = self.table.get(key).filter(|held| held.live().is_some());
            keys += usize::from(held.is_none() && record.value.is_some());
            bytes += record.size(key).saturating_sub(held.map_or(0, |held| held.size(key)));
            records.push((key.clone(), record));
        }
        self.check_room(keys, bytes)?;
        if records.is_empty() {
            return Ok(());
        }
        let listed: Vec<_> = records.iter().map(|(key, record)| (key, record)).collect();
        let (packets, room) = size_of_records(&listed);
        let (now, time) = (cx.now(), clock(cx));
        let mut writer = cx.mesh().begin_broadcast(time, packets, room);
        write_records(&mut writer, &listed);
        cx.mesh().finish_broadcast(now, writer, |_, _| true)?;
        for (key, record) in records {
            self.counts.written += 1;
            let before = self.known_to_legacy_peers(&key);
            self.put(cx, &key, record);
            self.pass_on(&key, before, None);
        }
        Ok(())
    }

    /// Deletes a key here and on all other nodes.
    ///
    /// # Errors
    /// There is no such key; or as [`set`](Self::set).
    pub fn del(
        &mut self,
        cx: &mut Context<'_, Self>,
        key: impl AsRef<[u8]>,
    ) -> Result<(), WriteError> {
        self.write(cx, key.as_ref(), &Edit::Delete, &WriteOptions::default())
    }

    /// Merges entries into the map that a key holds; a missing key is an empty map. Only these entries are sent.
    /// `nil` values are kept as values. Returns the whole map.
    ///
    /// # Errors
    /// The value is not a map; or as [`set`](Self::set).
    pub fn apply_delta(
        &mut self,
        cx: &mut Context<'_, Self>,
        key: impl AsRef<[u8]>,
        delta: &[(Value, Value)],
    ) -> Result<Value, WriteError> {
        let key = key.as_ref();
        self.write(cx, key, &Edit::Merge(delta), &WriteOptions::default())?;
        self.get(key).ok_or_else(|| no_such_key(key))
    }

    /// Deletes a key and returns its value; `None` if there is no such key.
    ///
    /// # Errors
    /// As [`set`](Self::set).
    pub fn pop(
        &mut self,
        cx: &mut Context<'_, Self>,
        key: impl AsRef<[u8]>,
    ) -> Result<Option<Value>, WriteError> {
        let value = self.get(&key);
        if value.is_some() {
            self.del(cx, key)?;
        }
        Ok(value)
    }

    /// Deletes some key that this node may write, and returns it with its value; `None` if there is none.
    ///
    /// # Errors
    /// As [`set`](Self::set), but not because of a lease.
    pub fn popitem(
        &mut self,
        cx: &mut Context<'_, Self>,
    ) -> Result<Option<(Bytes, Value)>, WriteError> {
        let (me, clock) = (self.me(cx), clock(cx));
        let is_mine = |record: &Record| {
            record.live().is_some() && self.may_write(record, &me, clock.max(record.stamp.time))
        };
        let Some(key) = self.table.first_where(is_mine) else { return Ok(None) };
        Ok(self.pop(cx, &key)?.map(|value| (key, value)))
    }

    /// Setting a value, or deleting the key if it is `nil`.
    pub(crate) fn edit_to(
        &self,
        cx: &mut Context<'_, Self>,
        value: &Value,
    ) -> Result<Edit<'static>, WriteError> {
        if value.is_nil() {
            return Ok(Edit::Delete);
        }
        let raw = RawValue::new(value, &limits(cx)).map_err(SendError::Message)?;
        let is_scalar = !matches!(value, Value::Array(_) | Value::Map(_));
        Ok(Edit::Set(if is_scalar { raw } else { RawValue::canonical(&raw.element()) }))
    }

    /// Makes a write here, and sends it to all nodes.
    pub(crate) fn write(
        &mut self,
        cx: &mut Context<'_, Self>,
        key: &[u8],
        edit: &Edit<'_>,
        options: &WriteOptions,
    ) -> Result<(), WriteError> {
        cx.mesh().check_id()?;
        check_peers_read(cx)?;
        let mut record = self.prepare(cx, key, edit, options)?;
        match edit {
            Edit::Merge(delta) => self.send_delta(cx, key, delta, &mut record)?,
            _ => self.send_store(cx, key, &mut record)?,
        }
        self.counts.written += 1;
        self.put(cx, key, record);
        Ok(())
    }

    /// The record that results from a write, if this node may make it.
    pub(crate) fn prepare(
        &mut self,
        cx: &mut Context<'_, Self>,
        key: &[u8],
        edit: &Edit<'_>,
        options: &WriteOptions,
    ) -> Result<Record, WriteError> {
        let limit = self.config.max_key;
        if key.len() > limit {
            return Err(WriteError::KeyTooLong { length: key.len(), limit });
        }
        let (me, clock) = (self.me(cx), clock(cx));
        let held = self.table.get(key);
        // A record from the future was written while clocks were wrong. It has no lease.
        let known = held.filter(|held| !self.is_ahead(held, clock));
        let time = self.time_of_write(known, &me, clock);
        if let Some(known) = known.filter(|known| !self.may_write(known, &me, time))
            && !options.force
        {
            let (key, owner) = (Bytes::copy_from_slice(key), known.stamp.owner.clone());
            let until = Time::from_secs(known.stamp.lease_end());
            return Err(WriteError::Leased { key, owner, until });
        }
        let value = match (edit, held.and_then(Record::live)) {
            (Edit::Set(value), _) => Some(value.clone()),
            (Edit::Delete, Some(_)) => None,
            (Edit::Delete, None) => return Err(no_such_key(key)),
            (Edit::Merge(delta), held) => {
                let merged = match held.map(RawValue::to_value) {
                    None => merge(Vec::new(), delta),
                    Some(Value::Map(map)) => merge(map, delta),
                    Some(_) => return Err(WriteError::NotAMap { key: self.table.own_key(key) }),
                };
                let limits = limits(cx);
                let raw = RawValue::new(&merged, &limits).map_err(SendError::Message)?;
                raw.validate(&limits).map_err(SendError::Unreadable)?;
                Some(RawValue::canonical(&raw.element()))
            }
        };
        self.check_size(cx, key, value.as_ref())?;
        let lease = seconds(options.lease.unwrap_or(self.config.lease)).min(LONGEST_LEASE);
        let lease = if self.config.leasing { lease } else { 0 };
        let ttl = options.ttl.filter(|_| value.is_some()).map_or(0, seconds);
        let write = Write { owner: &me, time, lease, ttl };
        let mut record = Record::new(value, self.stamp(key, &write, clock), Source::OWN);
        record.chosen = record.stamp.time;
        Ok(record)
    }

    /// The stamp of a write to a key, so that it wins over what is held here, and over all that it has replaced.
    pub(crate) fn stamp(&self, key: &[u8], write: &Write<'_>, clock: u64) -> Stamp {
        let held = self.table.get(key);
        if let Some(known) = held.filter(|held| !self.is_ahead(held, clock)) {
            return write.over(&known.stamp, known.is_free(write.time));
        }
        let mut stamp = write.first();
        // A record from the future has replaced others, which this node does not know any more. Or the key was
        // deleted, and the deletion is forgotten.
        let replaced = held.map_or(self.forgotten, |held| held.stamp.term);
        if replaced > 0 {
            let next_period = first_term(clock, write.lease > 0).saturating_add(stamp::TERMS);
            // Of several such writes in one period, the last one wins.
            let highest = next_period + clock % u64::from(stamp::LEASE);
            stamp.term = stamp.term.max(replaced.saturating_add(1).min(highest));
        }
        stamp
    }

    /// Sends a record to all nodes, under the signature that it then has.
    fn send_store(
        &mut self,
        cx: &mut Context<'_, Self>,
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
        cx: &mut Context<'_, Self>,
        key: &[u8],
        delta: &[(Value, Value)],
        record: &mut Record,
    ) -> Result<(), WriteError> {
        self.sign(cx, key, record);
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
        cx: &mut Context<'_, Self>,
        key: &[u8],
        told: WriteKind<'_>,
        record: &Record,
        writer: MessageWriter,
    ) -> Result<Option<Signature>, WriteError> {
        let now = cx.now();
        let message = if self.legacy.has_peers() {
            let (owner, time) = (&record.stamp.owner, record.stamp.time);
            let hazards = Hazards::of(key, told, self.table.get(key), owner, time);
            let may = |id, kind| hazards.may(kind, self.legacy.hand_overs.get(&id));
            let message = cx.mesh().finish_broadcast(now, writer, may)?;
            self.legacy.on_told(key, &hazards);
            message
        } else {
            cx.mesh().finish_broadcast(now, writer, |_, _| true)?
        };
        let signature = message.signature().filter(|_| self.signs);
        Ok(signature.map(|(_, signature)| Signature::from_bytes(signature)))
    }

    /// Signs a record of this node, if the network does that.
    pub(crate) fn sign(&self, cx: &mut Context<'_, Self>, key: &[u8], record: &mut Record) {
        if self.signs {
            let message = store_message(key, record, &limits(cx));
            let signature = message.and_then(|message| cx.mesh().signature_for(&message));
            record.signature = signature.map(Box::new);
        }
    }

    /// Whether a node may replace a record at this time, in seconds. py2p and js2p let the smaller owner take a key
    /// in the second in which another node wrote it. That settles a race between nodes that have not heard of each
    /// other; it is no reason to overwrite a value that is known.
    fn may_write(&self, held: &Record, me: &Owner, time: u64) -> bool {
        !self.config.leasing || held.stamp.owner == *me || held.is_free(time)
    }

    /// The time of a write, in seconds: not before that of the write it replaces, so that legacy peers accept it.
    fn time_of_write(&self, held: Option<&Record>, me: &Owner, clock: u64) -> u64 {
        let Some(held) = held.map(|held| &held.stamp) else { return clock };
        let time = clock.max(held.time);
        // Without leases, legacy peers prefer the smaller owner in the same second.
        let loses = !self.config.leasing && time == held.time && held.owner < *me;
        // But a key that changes hands many times in a second does not get ahead of the clock.
        if loses && time <= clock + 1 { time + 1 } else { time }
    }

    /// Whether there is room for a value.
    fn check_size(
        &self,
        cx: &mut Context<'_, Self>,
        key: &[u8],
        value: Option<&RawValue>,
    ) -> Result<(), WriteError> {
        let Some(value) = value else { return Ok(()) };
        let (length, limit) = (value.len(), self.largest_value(cx, key));
        if length > limit {
            return Err(WriteError::ValueTooLarge { length, limit });
        }
        let held = self.table.get(key).filter(|held| held.live().is_some());
        let size = key.len() + length;
        let growth = size.saturating_sub(held.map_or(0, |held| held.size(key)));
        self.check_room(usize::from(held.is_none()), growth)
    }

    /// Bytes that a value of this key may have, so that it fits into every message that contains it.
    pub(crate) fn largest_value(&self, cx: &mut Context<'_, Self>, key: &[u8]) -> usize {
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

    /// Makes writes again that lost against older ones, as far as peers have room.
    pub(crate) fn repeat_writes(&mut self, cx: &mut Context<'_, Self>) {
        while !self.repetitions.is_empty() && check_peers_read(cx).is_ok() {
            let Some(Repetition { key, value, lease, ttl, over }) = self.repetitions.pop() else {
                return;
            };
            if self.table.get(&key).is_none_or(|held| held.stamp != over) {
                continue;
            }
            let (me, clock) = (self.me(cx), clock(cx));
            let held = self.table.get(&key);
            let held = held.filter(|held| !self.is_ahead(held, clock));
            let time = self.time_of_write(held, &me, clock);
            let write = Write { owner: &me, time, lease, ttl };
            let mut stamp = self.stamp(&key, &write, clock);
            if held.is_none() && stamp.term > over.term {
                // Only the date changes. In a higher term, it could beat a write that has replaced it elsewhere.
                (stamp.term, stamp.start) = (over.term, time.min(over.start.saturating_sub(1)));
            }
            let mut record = Record::new(value, stamp, Source::OWN);
            // A node whose id is taken makes no writes. The value stays as it was received.
            if self.send_store(cx, &key, &mut record).is_ok() {
                self.put(cx, &key, record);
            }
        }
    }
}

/// Whether the send queues of peers have room for a write. Without peers, they have.
pub(crate) fn check_peers_read(cx: &mut Context<'_, Replica>) -> Result<(), SendError> {
    match cx.mesh().check_room() {
        Ok(()) | Err(SendError::NoPeers) => Ok(()),
        Err(error) => Err(error),
    }
}

/// A map with entries merged into it. Text and bytes are the same key.
pub(crate) fn merge(mut map: Vec<(Value, Value)>, delta: &[(Value, Value)]) -> Value {
    let key_of = |key: &Value| match text_bytes(key) {
        Some(text) => (true, text.to_vec()),
        None => (false, write_values(std::slice::from_ref(key))),
    };
    let keys = map.iter().enumerate().map(|(at, (key, _))| (key_of(key), at));
    let mut places: BTreeMap<(bool, Vec<u8>), usize> = keys.collect();
    for (key, value) in delta {
        let at = *places.entry(key_of(key)).or_insert(map.len());
        match map.get_mut(at) {
            Some((_, known)) => *known = value.clone(),
            None => map.push((key.clone(), value.clone())),
        }
    }
    Value::Map(map)
}

/// Whole seconds, at least one.
pub(crate) fn seconds(duration: Duration) -> u32 {
    u32::try_from(duration.as_secs()).unwrap_or(u32::MAX - 1).max(1)
}

pub(crate) fn no_such_key(key: &[u8]) -> WriteError {
    WriteError::NoSuchKey { key: Bytes::copy_from_slice(key) }
}
