//! Writes of this node.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use rs2p_base::{Signature, Time};
use rs2p_mesh::SendError;
use rs2p_wire::{MessageWriter, RawValue, SubFlag, Value};

use crate::context::{Cx, check_peers_read, clock, is_revoked, limits};
use crate::delta::merge;
use crate::error::WriteError;
use crate::key::to_bytes;
use crate::legacy::{Hazards, Legacy, WriteKind};
use crate::messages::{size_of_records, write_records, write_store, write_trailer};
use crate::options::WriteOptions;
use crate::owner::Owner;
use crate::record::{Record, content};
use crate::shares::Source;
use crate::stamp::{LONGEST_LEASE, Write};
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
        let (me, clock) = (self.store.me(cx), clock(cx));
        let held = self.store.table.get(key);
        let held = held.as_ref();
        // A record from the future was written while clocks were wrong. It has no lease.
        let known = held.filter(|held| !self.store.is_ahead(held, clock));
        let time = self.time_of_write(known, &me, clock);
        if let Some(known) = known.filter(|known| !self.store.may_write(known, &me, time))
            && !options.force
            && !is_revoked(cx, &known.stamp.owner)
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
                    Some(_) => return Err(WriteError::NotAMap { key: to_bytes(key) }),
                };
                let limits = limits(cx);
                let raw = RawValue::new(&merged, &limits).map_err(SendError::Message)?;
                raw.validate(&limits).map_err(SendError::Unreadable)?;
                Some(RawValue::canonical(&raw.element()))
            }
        };
        self.check_size(cx, key, value.as_ref())?;
        let lease = seconds(options.lease.unwrap_or(self.store.config.lease)).min(LONGEST_LEASE);
        let lease = if self.store.config.leasing { lease } else { 0 };
        // A delta changes a part of a value, which still expires.
        let merged_into =
            held.filter(|held| matches!(edit, Edit::Merge(_)) && held.live().is_some());
        let kept = merged_into.map_or(0, |held| held.stamp.ttl);
        let ttl = options.ttl.filter(|_| value.is_some()).map_or(kept, seconds);
        let write = Write { owner: &me, time, lease, ttl };
        let mut record = Record::new(value, self.store.stamp(key, &write, clock), Source::OWN);
        record.chosen = record.stamp.time;
        Ok(record)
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

    /// The time of a write, in seconds: not before that of the write it replaces, so that legacy peers accept it.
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

    /// Makes writes again that lost against older ones, as far as peers have room.
    pub(crate) fn repeat_writes(&mut self, cx: &mut Cx<'_>) {
        while !self.store.repetitions.is_empty() && check_peers_read(cx).is_ok() {
            let Some(Repetition { key, value, lease, ttl, over }) = self.store.repetitions.pop()
            else {
                return;
            };
            if self.store.table.get(&key).is_none_or(|held| held.stamp != over) {
                continue;
            }
            let (me, clock) = (self.store.me(cx), clock(cx));
            let held = self.store.table.get(&key);
            let held = held.as_ref().filter(|held| !self.store.is_ahead(held, clock));
            let time = self.time_of_write(held, &me, clock);
            let write = Write { owner: &me, time, lease, ttl };
            let mut stamp = self.store.stamp(&key, &write, clock);
            if held.is_none() && stamp.term > over.term {
                // Only the date changes. In a higher term, it could beat a write that has replaced it elsewhere.
                (stamp.term, stamp.start) = (over.term, time.min(over.start.saturating_sub(1)));
            }
            let mut record = Record::new(value, stamp, Source::OWN);
            // A node whose id is taken makes no writes. The value stays as it was received.
            if self.send_store(cx, &key, &mut record).is_ok() {
                self.store.put(cx, &key, record);
            }
        }
    }
}

/// Setting a value, or deleting the key if it is `nil`.
pub(crate) fn edit_to(cx: &mut Cx<'_>, value: &Value) -> Result<Edit<'static>, WriteError> {
    if value.is_nil() {
        return Ok(Edit::Delete);
    }
    let raw = RawValue::new(value, &limits(cx)).map_err(SendError::Message)?;
    let is_scalar = !matches!(value, Value::Array(_) | Value::Map(_));
    Ok(Edit::Set(if is_scalar { raw } else { RawValue::canonical(&raw.element()) }))
}

/// Whole seconds, at least one.
pub(crate) fn seconds(duration: Duration) -> u32 {
    u32::try_from(duration.as_secs()).unwrap_or(u32::MAX - 1).max(1)
}

pub(crate) fn no_such_key(key: &[u8]) -> WriteError {
    WriteError::NoSuchKey { key: Bytes::copy_from_slice(key) }
}
