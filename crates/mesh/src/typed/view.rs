//! One typed view for all key-value stores on a mesh.

use std::collections::BTreeMap;
use std::fmt;
use std::future::poll_fn;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures_core::Stream;
use rs2p_wire::{Value, text_bytes};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::reader::{are_one_field, fields_of};
use super::watch::TypedWatch;
use super::{ConvertError, from_packet, from_unsorted_packet, to_packet};
use crate::change::{Change, WatchEvent};

/// The keys of a dictionary or a DHT that begin with a prefix, with values of the type `T`. The method
/// `typed` of their sockets returns it.
///
/// Its methods take and return keys without the prefix. They wait, and can be cancelled, like those of
/// the socket. [`to_packet`] describes the encoding.
///
/// After `apply_delta`, an expiry restarts in a dictionary, and stays in a ring.
pub struct Typed<S, T> {
    store: S,
    prefix: Bytes,
    values: PhantomData<fn(T) -> T>,
}

impl<S: KeyValueStore, T: Serialize + DeserializeOwned> Typed<S, T> {
    /// A view of the keys that begin with `prefix`. An empty prefix stands for all keys.
    #[must_use]
    pub fn new(store: S, prefix: impl AsRef<[u8]>) -> Self {
        Self { store, prefix: Bytes::copy_from_slice(prefix.as_ref()), values: PhantomData }
    }

    /// The value of a key; `None` if there is no such key.
    ///
    /// # Errors
    /// The value is not a `T`, or the store cannot read it.
    pub async fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<T>, S::Error> {
        let key = self.key(key);
        let value = self.store.read_value(&key).await?;
        Ok(value.map(|value| decode::<S, T>(&key, value)).transpose()?)
    }

    /// Sets a key.
    ///
    /// # Errors
    /// The value cannot be encoded, or is `None` or `()`; or the store rejects the write.
    pub async fn set(&self, key: impl AsRef<[u8]>, value: &T) -> Result<(), S::Error> {
        let key = self.key(key);
        self.store.write_value(&key, encode(&key, value)?).await
    }

    /// Replaces some fields of a value, and returns the whole value. `delta` is a struct or a map with
    /// these fields. The others stay, also those that `T` lacks. An absent key counts as a value
    /// without fields.
    ///
    /// A value in the positional form, or with a field of the delta under another of its names, is first written again.
    ///
    /// # Errors
    /// `T` lacks a field of the delta, or the result would not be a `T`: nothing is written then. The
    /// store rejects the write. Another node has meanwhile written a value of another type.
    pub async fn apply_delta<D: Serialize + ?Sized>(
        &self,
        key: impl AsRef<[u8]>,
        delta: &D,
    ) -> Result<T, S::Error> {
        let key = self.key(key);
        let delta = entries_of::<T>(to_packet(delta)).map_err(|error| error.at(&key))?;
        let held = self.store.read_value(&key).await?;
        let named = match held.clone() {
            None => Value::Map(Vec::new()),
            Some(Value::Map(entries)) => Value::Map(renamed::<T>(&entries, &delta)),
            Some(positional) => encode(&key, &decode::<S, T>(&key, positional)?)?,
        };
        decode::<S, T>(&key, merged(&named, &delta).map_err(|error| error.at(&key))?)?;
        if let Some(held) = held.filter(|held| *held != named) {
            self.store.rewrite_value(&key, held, named).await?;
        }
        let value = self.store.merge_value(&key, delta).await?;
        Ok(decode::<S, T>(&key, value)?)
    }

    /// Deletes a key, whatever the type of its value. Returns whether there was such a key.
    ///
    /// # Errors
    /// The store rejects the write.
    pub async fn del(&self, key: impl AsRef<[u8]>) -> Result<bool, S::Error> {
        self.store.delete_value(&self.key(key)).await
    }

    /// All keys and their values: in order from a dictionary, and in no order from a DHT. It is no
    /// snapshot.
    #[must_use]
    pub fn items(&self) -> TypedItems<S, T> {
        let items = self.store.scan_values(&self.prefix);
        TypedItems { items, prefix: self.prefix.len(), values: PhantomData }
    }

    fn key(&self, key: impl AsRef<[u8]>) -> Vec<u8> {
        [&self.prefix, key.as_ref()].concat()
    }
}

impl<S: AtomicStore, T: Serialize + DeserializeOwned> Typed<S, T> {
    /// Replaces the value of a key if it equals `expected`, and returns whether it has. In both arguments, `None` stands
    /// for an absent key. An expiry stays.
    ///
    /// It compares values as `T`, so it also matches those that another version of `T` has written. Only one of
    /// concurrent calls succeeds. A dictionary cannot promise that, so only the view of a ring has this method.
    ///
    /// # Errors
    /// The stored value is not a `T`; or as [`set`](Self::set).
    pub async fn compare_and_set(
        &self,
        key: impl AsRef<[u8]>,
        expected: Option<&T>,
        value: Option<&T>,
    ) -> Result<bool, S::Error>
    where
        T: PartialEq,
    {
        let key = self.key(key);
        let value = value.map(|value| encode(&key, value)).transpose()?;
        loop {
            let held = self.store.read_value(&key).await?;
            if held.clone().map(|held| decode::<S, T>(&key, held)).transpose()?.as_ref() != expected
            {
                return Ok(false);
            }
            if self.store.replace_value(&key, held, value.clone()).await? {
                return Ok(true);
            }
        }
    }
}

impl<S: LiveStore, T: Serialize + DeserializeOwned> Typed<S, T> {
    /// As [`set`](Self::set), with options for this write: its lease, and when the value expires.
    ///
    /// # Errors
    /// As [`set`](Self::set).
    pub async fn set_with(
        &self,
        key: impl AsRef<[u8]>,
        value: &T,
        options: S::Options,
    ) -> Result<(), S::Error> {
        let key = self.key(key);
        self.store.write_value_with(&key, encode(&key, value)?, options).await
    }

    /// Reports all keys, and then their changes. A slow reader can miss values in between, but never
    /// the last one.
    ///
    /// # Errors
    /// The node has stopped.
    pub fn watch(&self) -> Result<TypedWatch<S, T>, S::Error> {
        let changes = self.store.watch_values(&self.prefix)?;
        Ok(TypedWatch::new(changes, self.prefix.len()))
    }
}

impl<S: EphemeralStore, T: Serialize + DeserializeOwned> Typed<S, T> {
    /// Sets a key that exists for as long as the guard does, and at most for `ttl` after this node has failed. The
    /// guard reports its key with the prefix.
    ///
    /// # Errors
    /// As [`set`](Self::set), and as the socket's `set_ephemeral`.
    pub async fn set_ephemeral(
        &self,
        key: impl AsRef<[u8]>,
        value: &T,
        ttl: Duration,
    ) -> Result<S::Guard, S::Error> {
        let key = self.key(key);
        self.store.write_ephemeral(&key, encode(&key, value)?, ttl).await
    }
}

impl<S: Clone, T> Clone for Typed<S, T> {
    fn clone(&self) -> Self {
        Self { store: self.store.clone(), prefix: self.prefix.clone(), values: PhantomData }
    }
}

impl<S: fmt::Debug, T> fmt::Debug for Typed<S, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Typed").field("store", &self.store).field("prefix", &self.prefix).finish()
    }
}

/// A stream of keys and their values: see [`Typed::items`].
pub struct TypedItems<S: KeyValueStore, T> {
    items: S::Items,
    prefix: usize,
    values: PhantomData<fn() -> T>,
}

impl<S: KeyValueStore, T: DeserializeOwned> TypedItems<S, T> {
    /// The next key and its value; `None` at the end. A value of another type is an error, and items
    /// can follow it. Cancel safe.
    pub async fn next(&mut self) -> Option<Result<(Bytes, T), S::Error>> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }
}

impl<S: KeyValueStore, T: DeserializeOwned> Stream for TypedItems<S, T> {
    type Item = Result<(Bytes, T), S::Error>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let prefix = self.prefix;
        let convert = |item: Result<(Bytes, Value), S::Error>| {
            let (key, value) = item?;
            Ok((key.slice(prefix..), decode::<S, T>(&key, value)?))
        };
        S::poll_item(&mut self.items, cx).map(|item| item.map(convert))
    }
}

impl<S: KeyValueStore, T> fmt::Debug for TypedItems<S, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TypedItems").field(&self.items).finish()
    }
}

/// A store that has a [`Typed`] view: a dictionary or a DHT. Name it in functions that take both. Only
/// the crates of rs2p implement it.
pub trait KeyValueStore: Clone + Send + Sync + 'static {
    /// Why an operation failed.
    type Error: std::error::Error + From<ConvertError> + Send + Sync + 'static;
    #[doc(hidden)]
    type Items: fmt::Debug + Send + Unpin;
    #[doc(hidden)]
    const SORTS_FIELDS: bool = true;

    #[doc(hidden)]
    fn read_value(
        &self,
        key: &[u8],
    ) -> impl Future<Output = Result<Option<Value>, Self::Error>> + Send;

    #[doc(hidden)]
    fn write_value(
        &self,
        key: &[u8],
        value: Value,
    ) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// Writes a value again in another form, unless it has changed. A value that expires still does.
    #[doc(hidden)]
    fn rewrite_value(
        &self,
        key: &[u8],
        old: Value,
        new: Value,
    ) -> impl Future<Output = Result<(), Self::Error>> + Send;

    #[doc(hidden)]
    fn merge_value(
        &self,
        key: &[u8],
        delta: Vec<(Value, Value)>,
    ) -> impl Future<Output = Result<Value, Self::Error>> + Send;

    #[doc(hidden)]
    fn delete_value(&self, key: &[u8]) -> impl Future<Output = Result<bool, Self::Error>> + Send;

    #[doc(hidden)]
    fn scan_values(&self, prefix: &[u8]) -> Self::Items;

    #[doc(hidden)]
    fn poll_item(items: &mut Self::Items, cx: &mut Context<'_>) -> Poll<Option<Item<Self::Error>>>;
}

type Item<E> = Result<(Bytes, Value), E>;

/// A store in which only one of concurrent conditional writes succeeds: a ring. Only the crates of rs2p
/// implement it.
#[diagnostic::on_unimplemented(
    message = "`{Self}` has no conditional writes",
    note = "they need a ring: use a `ChordSocket`"
)]
pub trait AtomicStore: KeyValueStore {
    /// Replaces the value if it is `expected`. A value that expires still does. Returns whether it has.
    #[doc(hidden)]
    fn replace_value(
        &self,
        key: &[u8],
        expected: Option<Value>,
        value: Option<Value>,
    ) -> impl Future<Output = Result<bool, Self::Error>> + Send;
}

/// A store whose values can expire and be watched: a dictionary or a ring. Only the crates of rs2p
/// implement it.
pub trait LiveStore: KeyValueStore {
    /// Options of one write.
    type Options: Send;
    #[doc(hidden)]
    type Changes: fmt::Debug + Send + Unpin;

    #[doc(hidden)]
    fn write_value_with(
        &self,
        key: &[u8],
        value: Value,
        options: Self::Options,
    ) -> impl Future<Output = Result<(), Self::Error>> + Send;

    #[doc(hidden)]
    fn watch_values(&self, prefix: &[u8]) -> Result<Self::Changes, Self::Error>;

    #[doc(hidden)]
    fn poll_change(
        changes: &mut Self::Changes,
        cx: &mut Context<'_>,
    ) -> Poll<Option<(Bytes, Option<Value>)>>;

    /// After the last change, it returns the `Missed` that has ended the watch, if any.
    #[doc(hidden)]
    fn poll_event(changes: &mut Self::Changes, cx: &mut Context<'_>) -> Poll<Option<WatchEvent>> {
        let event = |(key, value)| WatchEvent::Changed(Change::new(key, value), None);
        Self::poll_change(changes, cx).map(|change| change.map(event))
    }
}

/// A store whose keys can end with their writer: a ring. Only the crates of rs2p implement it.
pub trait EphemeralStore: KeyValueStore {
    /// Keeps a key in the store.
    type Guard: Send;

    #[doc(hidden)]
    fn write_ephemeral(
        &self,
        key: &[u8],
        value: Value,
        ttl: Duration,
    ) -> impl Future<Output = Result<Self::Guard, Self::Error>> + Send;
}

fn encode<T: Serialize>(key: &[u8], value: &T) -> Result<Value, ConvertError> {
    match to_packet(value) {
        // A dictionary would delete the key.
        Ok(Value::Nil) => Err(ConvertError::new(
            "the value cannot be stored",
            "it is nil: delete the key instead",
        )),
        packet => packet,
    }
    .map_err(|error| error.at(key))
}

pub(super) fn decode<S: KeyValueStore, T: DeserializeOwned>(
    key: &[u8],
    value: Value,
) -> Result<T, ConvertError> {
    if S::SORTS_FIELDS { from_packet(value) } else { from_unsorted_packet(value) }
        .map_err(|error| error.at(key))
}

/// The entries of a delta. A field that `T` lacks would be stored and never read.
fn entries_of<T: DeserializeOwned>(
    delta: Result<Value, ConvertError>,
) -> Result<Vec<(Value, Value)>, ConvertError> {
    let Value::Map(entries) = delta? else {
        return Err(ConvertError::new(NO_DELTA, "it is neither a struct nor a map"));
    };
    let Some(fields) = fields_of::<T>() else { return Ok(entries) };
    let is_field = |name| fields.iter().any(|field| text_bytes(name) == Some(field.as_bytes()));
    if let Some((name, _)) = entries.iter().find(|(name, _)| !is_field(name)) {
        return Err(ConvertError::new(
            NO_DELTA,
            format!("{name} is none of the fields {fields:?}"),
        ));
    }
    Ok(entries)
}

/// The entries of a value, with the names that a delta uses for their fields. A field under two of its names is no `T`.
fn renamed<T: DeserializeOwned>(
    entries: &[(Value, Value)],
    delta: &[(Value, Value)],
) -> Vec<(Value, Value)> {
    let rename = |entry: &(Value, Value)| {
        let is_alias = |new: &&(Value, Value)| {
            text_bytes(&new.0) != text_bytes(&entry.0) && are_one_field::<T>(new, &entry.0)
        };
        (delta.iter().find(is_alias).unwrap_or(entry).0.clone(), entry.1.clone())
    };
    entries.iter().map(rename).collect()
}

/// The value that the store will hold after a delta. Text and bytes are the same key.
fn merged(value: &Value, delta: &[(Value, Value)]) -> Result<Value, ConvertError> {
    let entries =
        value.as_map().ok_or_else(|| ConvertError::new(NO_DELTA, "the value has no fields"))?;
    let key_of = |key: &Value| match text_bytes(key) {
        Some(text) => Ok(text.to_vec()),
        None => Err(rs2p_wire::write_values(std::slice::from_ref(key))),
    };
    let all = entries.iter().chain(delta).map(|entry| (key_of(&entry.0), entry));
    Ok(Value::Map(BTreeMap::from_iter(all).into_values().cloned().collect()))
}

const NO_DELTA: &str = "the delta cannot be applied";
