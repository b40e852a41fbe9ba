//! Iteration over keys and values.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_core::Stream;
use rs2p_base::NodeId;
use rs2p_wire::Value;

use crate::net::error::ChordError;
use crate::net::reads::Reads;
use crate::net::socket::ChordSocket;
use crate::net::walk::{Listed, Query, Walk};
use crate::space::{Slot, Table, ZERO};

impl ChordSocket {
    /// As [`keys`](Self::keys), for those that begin with a prefix. Every owner is asked, but sends no others.
    #[must_use]
    pub fn keys_with(&self, prefix: impl AsRef<[u8]>) -> Keys {
        let prefix = prefix.as_ref();
        // An iteration over all keys often ends early.
        Keys::of(Walk::new(self, prefix, Query::Keys).eager(!prefix.is_empty()))
    }

    /// Up to `limit` keys that begin with `prefix` and follow the key `after` in the order of the ring: for
    /// callers that cannot keep a [`keys_with`](Self::keys_with) iteration between their requests. `after` need
    /// not exist any more. Cancel safe.
    ///
    /// # Errors
    /// As [`get`](Self::get), for the first owner that does not answer.
    pub async fn keys_from(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Bytes>, ChordError> {
        let from = after.map_or(ZERO, |key| Slot::of(Table::HOME, key).point());
        // The first page of a prefix often has all its keys. A later one probably needs only one owner.
        let is_eager = after.is_none() && !prefix.is_empty();
        let walk = Walk::new(self, prefix, Query::Keys).starting_at(from).eager(is_eager);
        let (mut keys, mut page) = (Keys::of(walk), Vec::new());
        while page.len() < limit
            && let Some(key) = keys.next().await.transpose()?
        {
            page.extend(Some(key).filter(|key| Some(&key[..]) != after));
        }
        Ok(page)
    }

    /// As [`keys_with`](Self::keys_with), with their values, in no order.
    #[must_use]
    pub fn scan(&self, prefix: impl AsRef<[u8]>) -> Items {
        let prefix = prefix.as_ref();
        let walk = Walk::new(self, prefix, Query::Items).eager(!prefix.is_empty());
        Items { listing: Listing::of(walk), reads: Reads::new(self) }
    }
}

/// The items of a walk, one by one.
#[derive(Debug)]
struct Listing {
    walk: Walk,
    ready: VecDeque<Listed>,
}

impl Listing {
    fn of(walk: Walk) -> Self {
        Self { walk, ready: VecDeque::new() }
    }

    /// Waits until `ready` has an item, or the walk has ended.
    fn poll_fill(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), ChordError>> {
        while self.ready.is_empty()
            && let Some(part) = ready!(self.walk.poll_next(cx))?
        {
            self.ready = part.items.into();
        }
        Poll::Ready(Ok(()))
    }
}

/// A stream of all keys: see [`ChordSocket::keys`].
#[derive(Debug)]
pub struct Keys(Listing);

impl Keys {
    pub(crate) fn of(walk: Walk) -> Self {
        Self(Listing::of(walk))
    }

    /// The keys whose home is at or after a point, from one owner after the other.
    pub(crate) fn starting_at(socket: &ChordSocket, point: NodeId) -> Self {
        Self::of(Walk::new(socket, &[], Query::Keys).starting_at(point).ahead(0))
    }

    /// The next key; `None` at the end. Cancel safe.
    pub async fn next(&mut self) -> Option<Result<Bytes, ChordError>> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }
}

impl Stream for Keys {
    type Item = Result<Bytes, ChordError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        ready!(self.0.poll_fill(cx))?;
        Poll::Ready(self.0.ready.pop_front().map(|item| Ok(item.key)))
    }
}

/// A stream of keys and their values: see [`ChordSocket::items`] and [`ChordSocket::scan`].
#[derive(Debug)]
pub struct Items {
    listing: Listing,
    reads: Reads,
}

impl Items {
    /// The next key and its value; `None` at the end. Items can follow an error. Cancel safe.
    pub async fn next(&mut self) -> Option<Result<(Bytes, Value), ChordError>> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }
}

impl Stream for Items {
    type Item = Result<(Bytes, Value), ChordError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            let mut is_listing;
            loop {
                is_listing = self.listing.poll_fill(cx)?.is_pending();
                let Self { listing, reads } = &mut *self;
                match listing
                    .ready
                    .pop_front_if(|item| item.entry.is_some() || reads.has_room_for(item))
                {
                    Some(Listed { key, entry: Some(entry), .. }) => {
                        return Poll::Ready(Some(Ok((key, entry.value))));
                    }
                    Some(item) => reads.push(item),
                    None => break,
                }
            }
            let Some(read) = ready!(self.reads.poll_next(cx)) else {
                return if is_listing { Poll::Pending } else { Poll::Ready(None) };
            };
            if let (key, Some(entry)) = read? {
                return Poll::Ready(Some(Ok((key, entry.value))));
            }
        }
    }
}

/// A stream of all values: see [`ChordSocket::values`].
#[derive(Debug)]
pub struct Values(Items);

impl Values {
    pub(crate) fn new(items: Items) -> Self {
        Self(items)
    }

    /// The next value; `None` at the end. Values can follow an error. Cancel safe.
    pub async fn next(&mut self) -> Option<Result<Value, ChordError>> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }
}

impl Stream for Values {
    type Item = Result<Value, ChordError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        Pin::new(&mut self.0).poll_next(cx).map_ok(|(_, value)| value)
    }
}
