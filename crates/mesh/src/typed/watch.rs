//! The changes of a typed view.

use std::fmt;
use std::future::poll_fn;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_core::Stream;
use serde::de::DeserializeOwned;

use super::ConvertError;
use super::view::{LiveStore, decode};
use crate::change::{Author, Change, WatchEvent};

/// The current value of a key that has changed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TypedChange<T> {
    /// The key, without the prefix.
    pub key: Bytes,
    /// Its value; `None` if it was deleted or has expired.
    pub value: Option<T>,
}

/// A [`WatchEvent`] with a value of the type `T`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TypedEvent<T> {
    /// A key has had this value since before the watch began.
    Current(TypedChange<T>, Option<Author>),
    /// A key has changed since the watch began.
    Changed(TypedChange<T>, Option<Author>),
    /// Without a `gap`, the events so far contain all values, so a cache can serve.
    CaughtUp {
        /// Why values can be missing or outdated, until the next such event without one.
        gap: Option<String>,
    },
    /// The watch ends, because it cannot deliver the last value of every key.
    Missed {
        /// The cause, for people.
        reason: String,
    },
}

/// A stream of keys, and then of their changes: see [`Typed::watch`](super::Typed::watch).
pub struct TypedWatch<S: LiveStore, T> {
    changes: S::Changes,
    prefix: usize,
    values: PhantomData<fn() -> T>,
}

impl<S: LiveStore, T: DeserializeOwned> TypedWatch<S, T> {
    pub(super) fn new(changes: S::Changes, prefix: usize) -> Self {
        Self { changes, prefix, values: PhantomData }
    }

    /// The next change; `None` at the end. A value of another type is an error, and changes can follow it. The watch
    /// ends when the node stops, or after an error without a [key](ConvertError::key) that names another cause.
    /// Cancel safe.
    pub async fn recv(&mut self) -> Option<Result<TypedChange<T>, ConvertError>> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }

    /// As [`recv`](Self::recv), but also reports when the first values are complete, and outages. Cancel safe.
    pub async fn recv_event(&mut self) -> Option<Result<TypedEvent<T>, ConvertError>> {
        Some(match poll_fn(|cx| S::poll_event(&mut self.changes, cx)).await? {
            WatchEvent::Current(change, by) => {
                self.convert(change).map(|change| TypedEvent::Current(change, by))
            }
            WatchEvent::Changed(change, by) => {
                self.convert(change).map(|change| TypedEvent::Changed(change, by))
            }
            WatchEvent::CaughtUp { gap } => Ok(TypedEvent::CaughtUp { gap }),
            WatchEvent::Missed { reason } => Ok(TypedEvent::Missed { reason }),
        })
    }

    fn convert(&self, Change { key, value }: Change) -> Result<TypedChange<T>, ConvertError> {
        let value = value.map(|value| decode::<S, T>(&key, value)).transpose()?;
        Ok(TypedChange { key: key.slice(self.prefix..), value })
    }
}

impl<S: LiveStore, T: DeserializeOwned> Stream for TypedWatch<S, T> {
    type Item = Result<TypedChange<T>, ConvertError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if let Some((key, value)) = ready!(S::poll_change(&mut self.changes, cx)) {
            return Poll::Ready(Some(self.convert(Change::new(key, value))));
        }
        Poll::Ready(match ready!(S::poll_event(&mut self.changes, cx)) {
            Some(WatchEvent::Missed { reason }) => {
                Some(Err(ConvertError::new("the watch has ended", reason)))
            }
            _ => None,
        })
    }
}

impl<S: LiveStore, T> fmt::Debug for TypedWatch<S, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TypedWatch").field(&self.changes).finish()
    }
}
