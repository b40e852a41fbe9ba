//! The operations by which users change a replica.

use std::time::Duration;

use bytes::Bytes;
use rs2p_mesh::Context;
use rs2p_wire::Value;

use crate::context::clock;
use crate::error::WriteError;
use crate::key::{Key, to_bytes};
use crate::leases;
use crate::messages::MAX_LEASES;
use crate::options::WriteOptions;
use crate::record::Record;
use crate::replica::Replica;
use crate::write::{Edit, edit_to, no_such_key};

impl Replica {
    /// Sets a key here and on all other nodes. `nil` deletes the key, as with py2p and js2p.
    ///
    /// # Errors
    /// Another node has the lease; the write exceeds a limit; the send queues of peers are full; the value is `nil`,
    /// and there is no such key.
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
        self.writer().write_value(cx, key.as_ref(), &value.into(), options)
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
        let is_absent = self.get_raw(key.as_ref()).is_none();
        if is_absent {
            self.set(cx, key, value)?;
        }
        Ok(is_absent)
    }

    /// Sets several keys at once, all or none. Other nodes apply them together, but a legacy peer, a node at its limits,
    /// or one that catches up can see a part of them. If a key occurs more than once, its last value counts.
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
        self.writer().update_with(cx, &items.collect(), &WriteOptions::default())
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
        self.writer().write(cx, key.as_ref(), &Edit::Delete, &WriteOptions::default())
    }

    /// Merges entries into the map that a key holds; a missing key is an empty map. Only these entries are sent.
    /// `nil` values are kept as values. If the map expires, that time restarts. Returns the whole map.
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
        self.patch(cx, key, delta, &[])?;
        self.get(key).ok_or_else(|| no_such_key(key))
    }

    /// As [`apply_delta`](Self::apply_delta), and first removes the entries with these names. It does not return the
    /// map, so its cost hardly depends on the size of that.
    ///
    /// # Errors
    /// It only removes entries, and there is no such key; or as [`apply_delta`](Self::apply_delta).
    pub fn patch(
        &mut self,
        cx: &mut Context<'_, Self>,
        key: impl AsRef<[u8]>,
        entries: &[(Value, Value)],
        removed: &[Value],
    ) -> Result<(), WriteError> {
        self.writer().patch(cx, key.as_ref(), (entries, removed), &WriteOptions::default())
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
        let (me, clock) = (self.store.me(cx), clock(cx));
        let is_mine = |record: &Record| {
            record.live().is_some()
                && !record.is_placeholder()
                && self.store.may_write(record, &me, clock.max(record.stamp.time))
        };
        let Some(key) = self.store.table.first_where(is_mine) else { return Ok(None) };
        Ok(self.pop(cx, &key)?.map(|value| (to_bytes(&key), value)))
    }

    /// Restarts the lease of a key for this long, and the time until its value expires. This does not write the
    /// value anew: if another node has replaced it meanwhile, that write wins.
    ///
    /// # Errors
    /// There is no such key; or as [`set`](Self::set).
    pub fn renew(
        &mut self,
        cx: &mut Context<'_, Self>,
        key: impl AsRef<[u8]>,
        lease: Duration,
    ) -> Result<(), WriteError> {
        leases::renew(&mut self.writer(), cx, key.as_ref(), lease)
    }

    /// Gives a key the expiry of `options`; without one, the key no longer expires. It leases the key as a write does.
    /// Like [`renew`](Self::renew), this does not write the value anew.
    ///
    /// Returns `false` if the key is absent, has expired, or exists only for its lock.
    ///
    /// # Errors
    /// As [`set`](Self::set).
    pub fn expire(
        &mut self,
        cx: &mut Context<'_, Self>,
        key: impl AsRef<[u8]>,
        options: &WriteOptions,
    ) -> Result<bool, WriteError> {
        let key = key.as_ref();
        if self.get_raw(key).is_none() {
            return Ok(false);
        }
        leases::expire(&mut self.writer(), cx, key, options).map(|()| true)
    }

    /// As [`expire`](Self::expire), but also returns `false` if the value on this node is not `expected`.
    ///
    /// # Errors
    /// As [`set`](Self::set).
    pub fn expire_if(
        &mut self,
        cx: &mut Context<'_, Self>,
        key: impl AsRef<[u8]>,
        expected: &Value,
        options: &WriteOptions,
    ) -> Result<bool, WriteError> {
        let (key, expected) = (key.as_ref(), edit_to(cx, expected)?);
        if self.get_raw(key) != expected.value() {
            return Ok(false);
        }
        self.expire(cx, key, options)
    }

    /// Ends this node's lease of a key. The value stays, and other nodes can write the key at once. Legacy peers
    /// treat every lease as one hour. Does nothing if the lease has ended already, and in networks without leases.
    ///
    /// # Errors
    /// There is no such key; another node has the lease; the send queues of peers are full.
    pub fn release(
        &mut self,
        cx: &mut Context<'_, Self>,
        key: impl AsRef<[u8]>,
    ) -> Result<(), WriteError> {
        leases::release(&mut self.writer(), cx, key.as_ref())
    }

    /// Ends all leases of this node, except those of locks that are in use: see [`release`](Self::release). For
    /// nodes that stop for good. Peers whose send queues are full receive it in their next comparison with this node.
    pub fn release_all(&mut self, cx: &mut Context<'_, Self>) {
        for keys in self.own_leases(cx).chunks(MAX_LEASES) {
            leases::release_unlocked(&mut self.writer(), cx, keys);
        }
    }

    pub(crate) fn own_leases(&mut self, cx: &mut Context<'_, Self>) -> Vec<Key> {
        if !self.store.config.leasing {
            return Vec::new();
        }
        let (me, clock) = (self.store.me(cx), clock(cx));
        let is_mine = |record: &Record| record.stamp.owner == me && !record.is_free(clock);
        self.store.table.keys_where(is_mine)
    }
}
