//! The keys and entries of a dictionary as streams.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::vec;

use bytes::Bytes;
use futures_core::Stream;
use rs2p_wire::Value;

use super::{SyncError, SyncSocket};

/// A stream of keys: see [`SyncSocket::keys_with`].
#[derive(Debug)]
pub struct Keys {
    socket: SyncSocket,
    prefix: Bytes,
    page: vec::IntoIter<Bytes>,
    /// The last key of the latest page.
    after: Option<Bytes>,
    /// Whether no page follows.
    is_last: bool,
}

/// A stream of keys and their values: see [`SyncSocket::scan`].
#[derive(Debug)]
pub struct Items(Keys);

impl SyncSocket {
    /// All keys that begin with a prefix, in order. An empty prefix stands for all keys.
    ///
    /// Unlike [`keys`](Self::keys), it copies 256 keys at a time, and is no snapshot: keys that are added or
    /// deleted meanwhile may or may not appear. Every other key appears once.
    #[must_use]
    pub fn keys_with(&self, prefix: impl AsRef<[u8]>) -> Keys {
        let (socket, prefix) = (self.clone(), Bytes::copy_from_slice(prefix.as_ref()));
        Keys { socket, prefix, page: vec::IntoIter::default(), after: None, is_last: false }
    }

    /// As [`keys_with`](Self::keys_with), with their values. It reads each value when its turn comes, and omits
    /// keys that are deleted by then.
    #[must_use]
    pub fn scan(&self, prefix: impl AsRef<[u8]>) -> Items {
        Items(self.keys_with(prefix))
    }

    /// Up to `limit` keys that begin with `prefix` and follow `after`, in order: see [`Replica::keys_from`](crate::Replica::keys_from).
    ///
    /// # Errors
    /// The node has stopped, or [may lack](Self::gap) keys.
    pub fn keys_from(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Bytes>, SyncError> {
        self.list(|sync| sync.keys_from(prefix, after, limit))
    }
}

impl Keys {
    /// The next key; `None` at the end. If the node has stopped or [may lack](SyncSocket::gap) keys,
    /// the last item is an error. Cancel safe.
    pub async fn next(&mut self) -> Option<Result<Bytes, SyncError>> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }

    fn read_next(&mut self) -> Result<Option<Bytes>, SyncError> {
        if self.page.len() == 0 && !self.is_last {
            let (prefix, after) = (&self.prefix, self.after.as_deref());
            let page = self.socket.keys_from(prefix, after, PAGE);
            let page = page.inspect_err(|_| self.end())?;
            self.is_last = page.len() < PAGE;
            self.after = page.last().cloned();
            self.page = page.into_iter();
        }
        Ok(self.page.next())
    }

    fn end(&mut self) {
        self.page = vec::IntoIter::default();
        self.is_last = true;
    }
}

impl Stream for Keys {
    type Item = Result<Bytes, SyncError>;

    fn poll_next(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        Poll::Ready(self.read_next().transpose())
    }
}

impl Items {
    /// The next key and its value; `None` at the end. If the node has stopped or [may lack](SyncSocket::gap) keys,
    /// the last item is an error.
    /// Cancel safe.
    pub async fn next(&mut self) -> Option<Result<(Bytes, Value), SyncError>> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }

    fn read_next(&mut self) -> Result<Option<(Bytes, Value)>, SyncError> {
        while let Some(key) = self.0.read_next()? {
            let value = self.0.socket.get(&key);
            if let Some(value) = value.inspect_err(|_| self.0.end())? {
                return Ok(Some((key, value)));
            }
        }
        Ok(None)
    }
}

impl Stream for Items {
    type Item = Result<(Bytes, Value), SyncError>;

    fn poll_next(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        Poll::Ready(self.read_next().transpose())
    }
}

/// Keys that a stream copies at a time.
const PAGE: usize = 256;
