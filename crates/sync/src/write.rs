//! Makes the writes of this node. [`Writer::write`] shows their path:
//!
//! 1. `begin` checks that the node can send.
//! 2. `prepare` checks the lease and the limits, and gives the write its [stamp](crate::stamp).
//! 3. `send_store` broadcasts it, which also signs it.
//! 4. [`Store::put`] holds it. That comes last, so a write that cannot be sent changes no record.
//!
//! `SyncSocket::set` uses `write_in_batch` instead, which can hold a write before it is sent. A new lease or expiry,
//! and a signed delta that is too large for a broadcast, are also held if they are not sent: peers fetch them.

mod delta;
mod redate;

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use rs2p_base::{Signature, Time};
use rs2p_mesh::SendError;
use rs2p_wire::{MessageWriter, RawValue, Value};

use crate::config::SyncConfig;
use crate::context::{Cx, check_peers_read, clock, is_revoked, limits};
use crate::error::WriteError;
use crate::fit;
use crate::key::{Key, is_reserved, position};
use crate::legacy::{Hazards, Legacy, WriteKind};
use crate::messages::{broadcast_records, write_store};
use crate::options::{Expiry, WriteOptions};
use crate::owner::Owner;
use crate::placeholder;
use crate::record::{Choice, Proof, Record};
use crate::source::Source;
use crate::stamp::{LONGEST_LEASE, Stamp, Write};
use crate::store::Store;

/// What a write does to a key.
#[derive(Clone, Debug)]
pub(crate) enum Edit {
    Set(RawValue),
    Delete,
}

impl Edit {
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
    /// Checks that this node can make a write, and sends those that come before it.
    pub(crate) fn begin(&mut self, cx: &mut Cx<'_>) -> Result<(), WriteError> {
        self.store.send_batch(cx);
        cx.mesh().check_id()?;
        Ok(check_peers_read(cx)?)
    }

    /// As [`write_value`](Self::write_value), in one message with the other writes of this turn.
    #[cfg(feature = "plain")]
    pub(crate) fn write_in_batch(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        value: &Value,
        options: &WriteOptions,
    ) -> Result<(), WriteError> {
        let edit = edit_to(cx, value)?;
        cx.mesh().check_id()?;
        check_peers_read(cx)?;
        let mut record = self.prepare(cx, key, &edit, options)?;
        // Legacy peers only read single writes.
        let is_batched = !self.legacy.has_peers() && self.store.add_to_batch(cx, key, &record);
        if !is_batched {
            // The writes that wait in the batch are older, so they leave first.
            self.store.send_batch(cx);
            self.send_store(cx, key, &mut record)?;
            self.store.put(cx, key, record);
        }
        self.store.counts.written += 1;
        Ok(())
    }

    /// Sets a key, or deletes it if the value is `nil`.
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

    /// Writes several keys in one message, all or none.
    pub(crate) fn update_with(
        &mut self,
        cx: &mut Cx<'_>,
        items: &BTreeMap<Bytes, Value>,
        options: &WriteOptions,
    ) -> Result<(), WriteError> {
        self.begin(cx)?;
        let mut records = self.prepare_update(cx, items, options)?;
        if records.is_empty() {
            return Ok(());
        }
        self.send_update(cx, &mut records)?;
        for (key, record) in records {
            self.store.counts.written += 1;
            // Legacy peers do not read the message, so they get each key on its own.
            let before = self.legacy.before_change(self.store, &key);
            self.store.put(cx, &key, record);
            self.legacy.pass_on(self.store, &key, before, None);
        }
        Ok(())
    }

    /// The records of an update, if this node may write each of them, and has room for all together.
    fn prepare_update(
        &mut self,
        cx: &mut Cx<'_>,
        items: &BTreeMap<Bytes, Value>,
        options: &WriteOptions,
    ) -> Result<Vec<(Key, Record)>, WriteError> {
        let mut records = Vec::with_capacity(items.len());
        let mut new_keys = 0;
        let mut growth = 0;
        for (key, value) in items {
            let edit = edit_to(cx, value)?;
            let record = self.prepare(cx, key, &edit, options)?;
            let held = self.store.table.get(key).filter(|held| held.live().is_some());
            if held.is_none() && record.value.is_some() {
                new_keys += 1;
            }
            growth += record.size(key).saturating_sub(held.map_or(0, |held| held.size(key)));
            records.push((Key::from(&key[..]), record));
        }
        self.store.check_own_room(new_keys, growth)?;
        Ok(records)
    }

    /// Signs the records of an update, and broadcasts them.
    fn send_update(
        &mut self,
        cx: &mut Cx<'_>,
        records: &mut [(Key, Record)],
    ) -> Result<(), SendError> {
        self.store.sign_together(cx, records);
        let sent = broadcast_update(cx, records);
        if sent.is_ok() || !records.iter().any(|(_, record)| record.shares_signature()) {
            return sent;
        }
        // With a signature for each record, the message is shorter.
        for (key, record) in records.iter_mut() {
            self.store.sign(cx, key, record);
        }
        broadcast_update(cx, records)
    }

    /// Makes a write here, and sends it to all nodes.
    pub(crate) fn write(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        edit: &Edit,
        options: &WriteOptions,
    ) -> Result<(), WriteError> {
        self.begin(cx)?;
        let mut record = self.prepare(cx, key, edit, options)?;
        self.send_store(cx, key, &mut record)?;
        self.store.counts.written += 1;
        self.store.put(cx, key, record);
        Ok(())
    }

    /// The record that results from a write, if this node may make it.
    pub(crate) fn prepare(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        edit: &Edit,
        options: &WriteOptions,
    ) -> Result<Record, WriteError> {
        self.check_key(key)?;
        let held = self.store.table.get(key);
        let time = self.check_lease(cx, key, held.as_ref(), options.force)?;
        let live = held.as_ref().filter(|held| held.live().is_some());
        let value = match edit {
            Edit::Set(value) => Some(value.clone()),
            Edit::Delete if live.is_some() => None,
            Edit::Delete => return Err(no_such_key(key)),
        };
        self.check_size(cx, key, value.as_ref())?;
        let ttl = match options.expiry {
            Some(expiry) if value.is_some() => ttl_of(cx, expiry, time, live),
            // A deletion never expires.
            _ => 0,
        };
        let (me, clock) = (self.store.me(cx), clock(cx));
        let write =
            Write { owner: &me, time, lease: self.lease_of(key, options.lease, clock)?, ttl };
        let is_of_lock = match &value {
            Some(value) => placeholder::is(value),
            None => live.is_some_and(Record::is_placeholder),
        };
        let known = held.as_ref().filter(|held| !self.store.is_misdated(cx, held));
        let stamp = match known {
            // A placeholder and its deletion beat no write of a user that this node has not seen.
            Some(known) if is_of_lock => write.just_over(&known.stamp, value.is_none()),
            None if is_of_lock && held.is_none() => write.lowest(self.store.forgotten),
            _ => self.store.stamp(cx, key, &write, false),
        };
        debug_assert!(
            known.is_none_or(|known| stamp.term >= known.stamp.term),
            "a write has at least the term of the record that its author holds"
        );
        debug_assert_eq!(
            stamp.lease > 0,
            self.store.config.leasing,
            "peers refuse a write whose lease does not fit the network"
        );
        debug_assert!(value.is_some() || stamp.ttl == 0, "peers refuse a deletion that expires");
        Ok(Record::new(value, stamp, Source::OWN))
    }

    pub(crate) fn check_key(&self, key: &[u8]) -> Result<(), WriteError> {
        if is_reserved(key) {
            return Err(WriteError::ReservedKey);
        }
        let (length, limit) = (key.len(), self.store.config.max_key);
        if length > limit { Err(WriteError::KeyTooLong { length, limit }) } else { Ok(()) }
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
        let Some(known) = known else { return Ok(time) };
        if force || self.store.may_write(known, &me, time) {
            return Ok(time);
        }
        // A record from the future has no lease, and a revocation ends all leases of a node.
        if self.store.is_ahead(known, clock) || is_revoked(cx, &known.stamp.owner) {
            return Ok(time);
        }
        // The key also becomes free when its value expires.
        let end = known.stamp.lease_end();
        let until = Time::from_secs(known.expiry().map_or(end, |expiry| expiry.min(end)));
        let owner = known.stamp.owner.clone();
        Err(WriteError::Leased { key: Bytes::copy_from_slice(key), owner, until })
    }

    /// The lease of a write, in seconds. If this node has locked the key, it lasts at least as long as the lock. By
    /// default it ends with the lock, so that it does not outlast a holder that crashes.
    pub(crate) fn lease_of(
        &self,
        key: &[u8],
        asked: Option<Duration>,
        clock: u64,
    ) -> Result<u32, WriteError> {
        let Store { config, locked, .. } = &*self.store;
        if config.leasing && asked.unwrap_or(config.lease) > SyncConfig::LONGEST_LEASE {
            return Err(WriteError::LeaseTooLong);
        }
        // The position is a hash, and most nodes hold no lock.
        let end = if locked.is_empty() { None } else { locked.get(&position(key)) };
        // A lease ends one second after its duration: see `Stamp::lease_end`.
        let of_lock = end.and_then(|end| end.checked_sub(clock + 1)).map(Duration::from_secs);
        let lease = asked.max(of_lock).unwrap_or(config.lease);
        Ok(if config.leasing { seconds(lease).min(LONGEST_LEASE) } else { 0 })
    }

    /// Sends a record to all nodes, under the signature that it then has.
    pub(crate) fn send_store(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        record: &mut Record,
    ) -> Result<(), WriteError> {
        let write_kind = record.value.as_ref().map_or(WriteKind::Deletion, WriteKind::Value);
        let mut writer = cx.mesh().begin_broadcast(record.stamp.time, 3, record.size(key) + 64);
        write_store(&mut writer, key, record);
        let signature = self.send_write(cx, key, write_kind, &record.stamp, writer)?;
        record.signature = signature.map(Proof::single);
        Ok(())
    }

    /// Broadcasts the write of a key to all peers that can read it. Returns the signature of the message.
    fn send_write(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        write_kind: WriteKind<'_>,
        stamp: &Stamp,
        writer: MessageWriter,
    ) -> Result<Option<Signature>, WriteError> {
        let now = cx.now();
        let message = if self.legacy.has_peers() {
            // Some writes would harm a legacy peer, which therefore does not get them.
            let hazards =
                Hazards::of(key, write_kind, self.store.table.get(key), &stamp.owner, stamp.time);
            let may = |id, kind| hazards.may(kind, self.legacy.hand_overs.get(&id));
            let message = cx.mesh().finish_broadcast(now, writer, may)?;
            self.legacy.on_broadcast(key, &hazards);
            message
        } else {
            cx.mesh().finish_broadcast(now, writer, |_, _| true)?
        };
        if !self.store.signs {
            return Ok(None);
        }
        Ok(message.signature().map(|(_, signature)| Signature::from_bytes(signature)))
    }

    /// The time of a write, in seconds: not before that of the write it replaces, so that legacy peers accept it.
    fn time_of_write(&self, held: Option<&Record>, me: &Owner, clock: u64) -> u64 {
        let Some(held) = held.map(|held| &held.stamp) else { return clock };
        let time = clock.max(held.time);
        // Without leases, legacy peers prefer the smaller owner in the same second.
        let would_lose = !self.store.config.leasing && time == held.time && held.owner < *me;
        // But a key that changes hands many times in a second does not get ahead of the clock.
        if would_lose && time <= clock + 1 { time + 1 } else { time }
    }

    /// Checks that a value is not too large, and that the replica has room for it.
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
        let new_keys = if held.is_none() { 1 } else { 0 };
        self.store.check_own_room(new_keys, growth)
    }
}

fn broadcast_update(cx: &mut Cx<'_>, records: &[(Key, Record)]) -> Result<(), SendError> {
    broadcast_records(cx, &Vec::from_iter(records.iter().map(|(key, record)| (&key[..], record))))
}

/// The edit that sets a value, or deletes the key if the value is `nil`.
pub(crate) fn edit_to(cx: &mut Cx<'_>, value: &Value) -> Result<Edit, WriteError> {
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
        (Expiry::Restarted, live) => restart(cx, live).1,
    }
}

/// The seconds after which a value expires that is to last this long. They count from the beginning of this second,
/// so both are rounded up.
fn ttl_from_now(cx: &Cx<'_>, duration: Duration) -> u32 {
    let whole = seconds(duration.saturating_add(Duration::new(0, 999_999_999)));
    if has_second_begun(cx) { whole.saturating_add(1) } else { whole }
}

/// The choice and the time to live that a restart of a value keeps. That time was rounded up when it was set, and must
/// not grow each time.
pub(crate) fn restart(cx: &Cx<'_>, live: Option<&Record>) -> (Option<Choice>, u32) {
    match live.and_then(Record::restart) {
        // A single second would end with the current one.
        Some((choice, 1)) if has_second_begun(cx) => (Some(choice), 2),
        Some((choice, ttl)) => (Some(choice), ttl),
        None => (None, 0),
    }
}

fn has_second_begun(cx: &Cx<'_>) -> bool {
    cx.network_time() > cx.network_time().whole_secs()
}

pub(crate) fn no_such_key(key: &[u8]) -> WriteError {
    WriteError::NoSuchKey { key: Bytes::copy_from_slice(key) }
}
