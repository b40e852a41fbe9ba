//! Values of the application's own types.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures_core::Stream as _;
use rs2p_mesh::{
    AtomicStore, EphemeralStore, KeyValueStore, LiveStore, Typed, WatchEvent, from_unsorted_packet,
    to_packet,
};
use rs2p_wire::Value;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::event::Acknowledgement;
use crate::net::error::ChordError;
use crate::net::expiry::KeyGuard;
use crate::net::socket::ChordSocket;
use crate::net::streams::Items;
use crate::net::watch::Watch;
use crate::options::WriteOptions;

impl ChordSocket {
    /// A view of the keys that begin with a prefix, in which values have the type `T`. Needs the
    /// feature `serde`.
    ///
    /// ```
    /// # #[tokio::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let node = rs2p_chord::ChordSocket::builder().start().await?;
    /// let ports = node.typed::<u16>("ports/");
    /// ports.set("web", &8080).await?;
    /// assert_eq!(ports.get("web").await?, Some(8080));
    /// assert!(node.contains("ports/web").await?);
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn typed<T: Serialize + DeserializeOwned>(
        &self,
        prefix: impl AsRef<[u8]>,
    ) -> Typed<Self, T> {
        Typed::new(self.clone(), prefix)
    }

    /// The value of a key as a type of the application; `None` if there is no such key. Needs the
    /// feature `serde`.
    ///
    /// # Errors
    /// The value has another form; or as [`get`](Self::get).
    pub async fn get_as<T: DeserializeOwned>(
        &self,
        key: impl AsRef<[u8]>,
    ) -> Result<Option<T>, ChordError> {
        Ok(self.get(key).await?.map(from_unsorted_packet).transpose()?)
    }

    /// Sets a key to a value of any type that `serde` can serialize. Needs the feature `serde`.
    ///
    /// # Errors
    /// The type cannot be represented in MessagePack; or as [`set`](Self::set).
    pub async fn set_as<T: Serialize + ?Sized>(
        &self,
        key: impl AsRef<[u8]>,
        value: &T,
    ) -> Result<Acknowledgement, ChordError> {
        self.set(key, to_packet(value)?).await
    }
}

impl KeyValueStore for ChordSocket {
    type Error = ChordError;
    type Items = Items;
    const SORTS_FIELDS: bool = false;

    async fn read_value(&self, key: &[u8]) -> Result<Option<Value>, ChordError> {
        self.get(key).await
    }

    async fn write_value(&self, key: &[u8], value: Value) -> Result<(), ChordError> {
        self.set(key, value).await.map(drop)
    }

    async fn rewrite_value(&self, key: &[u8], old: Value, new: Value) -> Result<(), ChordError> {
        self.replace_value(key, Some(old), Some(new)).await.map(drop)
    }

    async fn merge_value(
        &self,
        key: &[u8],
        delta: Vec<(Value, Value)>,
    ) -> Result<Value, ChordError> {
        Ok(self.apply_delta(key, delta).await?.value)
    }

    async fn delete_value(&self, key: &[u8]) -> Result<bool, ChordError> {
        Ok(self.pop(key).await?.is_some())
    }

    fn scan_values(&self, prefix: &[u8]) -> Items {
        self.scan(prefix)
    }

    fn poll_item(
        items: &mut Items,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<(Bytes, Value), ChordError>>> {
        Pin::new(items).poll_next(cx)
    }
}

impl AtomicStore for ChordSocket {
    async fn replace_value(
        &self,
        key: &[u8],
        expected: Option<Value>,
        value: Option<Value>,
    ) -> Result<bool, ChordError> {
        Ok(self.compare_and_set(key, expected, value).await?.is_some())
    }
}

impl EphemeralStore for ChordSocket {
    type Guard = KeyGuard;

    async fn write_ephemeral(
        &self,
        key: &[u8],
        value: Value,
        ttl: Duration,
    ) -> Result<KeyGuard, ChordError> {
        self.set_ephemeral(key, value, ttl).await
    }
}

impl LiveStore for ChordSocket {
    type Options = WriteOptions;
    type Changes = Watch;

    async fn write_value_with(
        &self,
        key: &[u8],
        value: Value,
        options: WriteOptions,
    ) -> Result<(), ChordError> {
        self.set_with(key, value, options).await.map(drop)
    }

    fn watch_values(&self, prefix: &[u8]) -> Result<Watch, ChordError> {
        self.watch(prefix)
    }

    fn poll_change(
        changes: &mut Watch,
        cx: &mut Context<'_>,
    ) -> Poll<Option<(Bytes, Option<Value>)>> {
        Pin::new(changes)
            .poll_next(cx)
            .map(|change| change.map(|change| (change.key, change.value)))
    }

    fn poll_event(changes: &mut Watch, cx: &mut Context<'_>) -> Poll<Option<WatchEvent>> {
        changes.poll_event(cx)
    }
}
