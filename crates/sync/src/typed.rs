//! Values of the application's own types.

use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_core::Stream as _;
use rs2p_mesh::{
    ConvertError, KeyValueStore, LiveStore, Typed, WatchEvent, from_packet, to_packet,
};
use rs2p_net::Stopped;
use rs2p_wire::{Value, write_values};
use serde::Serialize;
use serde::de::DeserializeOwned;
use thiserror::Error;

use crate::options::{Expiry, WriteOptions};
use crate::socket::{Items, SyncError, SyncSocket};
use crate::watch::Watch;

impl SyncSocket {
    /// A view of the keys that begin with a prefix, in which values have the type `T`. Needs the feature `serde`.
    ///
    /// ```
    /// # #[tokio::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let node = rs2p_sync::SyncSocket::builder().start().await?;
    /// let ports = node.typed::<u16>("ports/");
    /// ports.set("web", &8080).await?;
    /// assert_eq!(ports.get("web").await?, Some(8080));
    /// assert!(node.contains("ports/web")?);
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

    /// The value of a key as a type of the application; `None` if there is no such key. Needs the feature `serde`.
    ///
    /// # Errors
    /// The value has another form; the node has stopped.
    pub fn get_as<T: DeserializeOwned>(
        &self,
        key: impl AsRef<[u8]>,
    ) -> Result<Option<T>, TypedError> {
        Ok(self.get(key)?.map(from_packet).transpose()?)
    }

    /// Sets a key to a value of any type that `serde` can serialize. `None` and `()` are nil, and so delete the key.
    /// Needs the feature `serde`.
    ///
    /// # Errors
    /// The type cannot be represented in MessagePack; or as [`set`](Self::set).
    pub async fn set_as<T: Serialize + ?Sized>(
        &self,
        key: impl AsRef<[u8]>,
        value: &T,
    ) -> Result<(), TypedError> {
        Ok(self.set(key, to_packet(value)?).await?)
    }
}

impl KeyValueStore for SyncSocket {
    type Error = TypedError;
    type Items = Items;

    async fn read_value(&self, key: &[u8]) -> Result<Option<Value>, TypedError> {
        Ok(self.get(key)?)
    }

    async fn write_value(&self, key: &[u8], value: Value) -> Result<(), TypedError> {
        Ok(self.set(key, value).await?)
    }

    async fn rewrite_value(&self, key: &[u8], old: Value, new: Value) -> Result<(), TypedError> {
        // Encodings, because a NaN does not equal itself.
        let encoded = |value: &Value| write_values(std::slice::from_ref(value));
        let rewrite = self.write(|sync, cx| {
            if let Some(held) = sync.entry(key).filter(|held| encoded(&held.value) == encoded(&old))
            {
                let expiry = held.meta.expiry.map(|_| Expiry::Restarted);
                let options = WriteOptions { expiry, force: self.forces, ..WriteOptions::new() };
                return sync.write(cx, key, &new, &options);
            }
            Ok(())
        });
        Ok(rewrite.await?)
    }

    async fn merge_value(
        &self,
        key: &[u8],
        delta: Vec<(Value, Value)>,
    ) -> Result<Value, TypedError> {
        Ok(self.apply_delta(key, delta).await?)
    }

    async fn delete_value(&self, key: &[u8]) -> Result<bool, TypedError> {
        Ok(self.pop(key).await?.is_some())
    }

    fn scan_values(&self, prefix: &[u8]) -> Items {
        self.scan(prefix)
    }

    fn poll_item(
        items: &mut Items,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<(Bytes, Value), TypedError>>> {
        Pin::new(items).poll_next(cx).map_err(Into::into)
    }
}

impl LiveStore for SyncSocket {
    type Options = WriteOptions;
    type Changes = Watch;

    async fn write_value_with(
        &self,
        key: &[u8],
        value: Value,
        options: WriteOptions,
    ) -> Result<(), TypedError> {
        Ok(self.set_with(key, value, options).await?)
    }

    fn watch_values(&self, prefix: &[u8]) -> Result<Watch, TypedError> {
        Ok(self.watch(prefix)?)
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

/// Why a typed value was not read or written.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum TypedError {
    /// The value has another form than the type.
    #[error(transparent)]
    Convert(#[from] ConvertError),
    /// The value was not written, or the node [may lack it](crate::Gap).
    #[error(transparent)]
    Write(#[from] SyncError),
    /// The node has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}
