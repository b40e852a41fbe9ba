//! The entries of a dictionary as a stream.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::vec;

use bytes::Bytes;
use futures_core::Stream;
use rs2p_base::net::Stopped;
use rs2p_mesh::Handle;
use rs2p_wire::Value;

use super::SyncSocket;
use crate::replica::Replica;

/// A stream of keys and their values: see [`SyncSocket::scan`].
#[derive(Debug)]
pub struct Items {
    replica: Handle<Replica>,
    /// The keys that remain, or the error that ends the stream.
    keys: Result<vec::IntoIter<Bytes>, Stopped>,
}

impl SyncSocket {
    /// All keys that begin with a prefix, in order, with their values. An empty prefix stands for all keys.
    ///
    /// Unlike [`items`](Self::items), it decodes one value at a time, and is no snapshot: it omits keys that
    /// are added or deleted meanwhile.
    #[must_use]
    pub fn scan(&self, prefix: impl AsRef<[u8]>) -> Items {
        let keys = self.keys_from(prefix.as_ref(), None, usize::MAX).map(Vec::into_iter);
        Items { replica: self.sync.clone(), keys }
    }

    /// Up to `limit` keys that begin with `prefix` and follow `after`, in order: see [`Replica::keys_from`].
    ///
    /// # Errors
    /// The node has stopped.
    pub fn keys_from(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Bytes>, Stopped> {
        self.sync.read(|replica| replica.keys_from(prefix, after, limit))
    }
}

impl Items {
    /// The next key and its value; `None` at the end. If the node has stopped, the last item is an error.
    /// Cancel safe.
    pub async fn next(&mut self) -> Option<Result<(Bytes, Value), Stopped>> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }

    fn read_next(&mut self) -> Result<Option<(Bytes, Value)>, Stopped> {
        let Ok(keys) = &mut self.keys else { return Err(Stopped) };
        for key in keys {
            if let Some(value) = self.replica.read(|replica| replica.get(&key))? {
                return Ok(Some((key, value)));
            }
        }
        Ok(None)
    }
}

impl Stream for Items {
    type Item = Result<(Bytes, Value), Stopped>;

    fn poll_next(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let item = self.read_next();
        if item.is_err() {
            self.keys = Ok(vec::IntoIter::default());
        }
        Poll::Ready(item.transpose())
    }
}
