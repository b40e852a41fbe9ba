//! Iteration over all keys, and bulk writes.

use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_core::Stream;
use rs2p_base::{NodeId, Retry, Retryable as _, Time};
use rs2p_mesh::Stopped;
use rs2p_wire::{Value, memory_size};
use tokio::task::{JoinError, JoinSet};

use crate::event::{ChordEvent, Entry};
use crate::net::error::ChordError;
use crate::net::socket::ChordSocket;
use crate::node::Chord;
use crate::options::WriteOptions;
use crate::space::{Slot, Table, ZERO};

/// Concurrent operations of one iteration or bulk write.
pub(crate) const AT_ONCE: usize = 32;

/// Owners that a listing asks before their turn.
const AHEAD: usize = 16;

const PAGE_KEYS: usize = 512;
const PAGE_BYTES: usize = 256 << 10;

impl ChordSocket {
    /// As [`keys`](Self::keys), for those that begin with a prefix. Every owner is asked, but sends no others.
    #[must_use]
    pub fn keys_with(&self, prefix: impl AsRef<[u8]>) -> Keys {
        let (socket, prefix) = (self.clone(), Bytes::copy_from_slice(prefix.as_ref()));
        // An iteration over all keys often ends early.
        let next = Next::Start { asks_ahead: !prefix.is_empty() };
        Keys { socket, prefix, ready: VecDeque::new(), next, listings: BTreeMap::new() }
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
        let next = Next::At(after.map_or(ZERO, |key| Slot::of(Table::HOME, key).point()));
        let (mut keys, mut page) = (Keys { next, ..self.keys_with(prefix) }, Vec::new());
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
        Items { keys: self.keys_with(prefix), fetching: JoinSet::new() }
    }
}

/// A stream of all keys: see [`ChordSocket::keys`].
#[derive(Debug)]
pub struct Keys {
    socket: ChordSocket,
    prefix: Bytes,
    ready: VecDeque<Bytes>,
    next: Next,
    /// The requests for the keys at `next`, and at later points where a range probably begins.
    listings: BTreeMap<NodeId, Listing>,
}

/// One request. It ends with `None` if it has to wait for its turn.
type Listing = JoinSet<Result<Option<ChordEvent>, ChordError>>;

/// Where an iteration continues.
#[derive(Debug)]
enum Next {
    Start { asks_ahead: bool },
    At(NodeId),
    End,
}

impl Keys {
    /// The keys whose home is at or after a point.
    pub(crate) fn starting_at(socket: ChordSocket, point: NodeId) -> Self {
        Self { next: Next::At(point), ..socket.keys() }
    }

    /// The next key; `None` at the end. Cancel safe.
    pub async fn next(&mut self) -> Option<Result<Bytes, ChordError>> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }

    /// Starts the request for the keys at a point, unless it is in progress.
    fn ask(&mut self, from: NodeId, is_ahead: bool) -> &mut Listing {
        self.listings.entry(from).or_insert_with(|| {
            let (socket, prefix) = (self.socket.clone(), self.prefix.clone());
            let list = async move {
                if is_ahead && socket.chord.read(Chord::is_busy)? {
                    return Ok(None);
                }
                socket
                    .request(|chord, cx| chord.list_prefix(cx, prefix, Some(from)))
                    .await
                    .map(Some)
            };
            let mut task = JoinSet::new();
            task.spawn_on(list, self.socket.mesh().node().runtime());
            task
        })
    }

    /// The requests to this node and its successors then share their packets and their round trips.
    fn ask_ahead(&mut self) {
        let successors = |chord: &Chord| Some(chord.ring()?.successors().to_vec());
        if let Ok(Some(successors)) = self.socket.chord.read(successors) {
            for id in successors.into_iter().take(AHEAD).chain([self.socket.id()]) {
                self.ask(id, true);
            }
        }
    }
}

impl Stream for Keys {
    type Item = Result<Bytes, ChordError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        while self.ready.is_empty() {
            let from = match self.next {
                Next::Start { asks_ahead } => {
                    self.next = Next::At(ZERO);
                    if asks_ahead {
                        self.ask_ahead();
                    }
                    ZERO
                }
                Next::At(from) => from,
                Next::End => return Poll::Ready(None),
            };
            let part = ready!(self.ask(from, false).poll_join_next(cx));
            self.listings.retain(|point, _| *point > from);
            if matches!(part, Some(Ok(Ok(None)))) {
                continue;
            }
            self.next = Next::End;
            let part = part.map(outcome).transpose()?.flatten();
            let Some(ChordEvent::Listed { result, .. }) = part else {
                return Poll::Ready(Some(Err(Stopped.into())));
            };
            let (keys, next) = result.map_err(ChordError::from)?;
            self.ready.extend(keys);
            // Stop after one pass around the ring.
            let is_further = next.filter(|next| *next > from);
            self.next = is_further.map_or(Next::End, Next::At);
        }
        Poll::Ready(self.ready.pop_front().map(Ok))
    }
}

/// A stream of keys and their values: see [`ChordSocket::items`] and [`ChordSocket::scan`].
#[derive(Debug)]
pub struct Items {
    keys: Keys,
    /// A read returns `None` if its key was deleted meanwhile.
    fetching: JoinSet<Result<Option<(Bytes, Value)>, ChordError>>,
}

impl Items {
    /// The next key and its value; `None` at the end. Items can follow an error. Cancel safe.
    pub async fn next(&mut self) -> Option<Result<(Bytes, Value), ChordError>> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }

    fn fetch(&mut self, key: Bytes) {
        let socket = self.keys.socket.known();
        let read = async move { Ok(socket.get(&key).await?.map(|value| (key, value))) };
        self.fetching.spawn_on(read, self.keys.socket.mesh().node().runtime());
    }
}

impl Stream for Items {
    type Item = Result<(Bytes, Value), ChordError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            let mut is_listing = false;
            while self.fetching.len() < AT_ONCE {
                match Pin::new(&mut self.keys).poll_next(cx)? {
                    Poll::Ready(Some(key)) => self.fetch(key),
                    end => {
                        is_listing = end.is_pending();
                        break;
                    }
                }
            }
            let Some(read) = ready!(self.fetching.poll_join_next(cx)) else {
                return if is_listing { Poll::Pending } else { Poll::Ready(None) };
            };
            if let Some(item) = outcome(read)? {
                return Poll::Ready(Some(Ok(item)));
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

/// The result of a task. Only the end of the node's runtime cancels it.
pub(crate) fn outcome<T>(task: Result<Result<T, ChordError>, JoinError>) -> Result<T, ChordError> {
    task.unwrap_or_else(|error| match error.try_into_panic() {
        Ok(panic) => std::panic::resume_unwind(panic),
        Err(_) => Err(Stopped.into()),
    })
}

/// Some keys and values of a ring: see [`ChordSocket::page`] and [`ChordSocket::sorted_page`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Page {
    /// Keys and their values. A page can be empty without being the last one.
    pub items: Vec<(Bytes, Value)>,
    /// The [network times](rs2p_mesh::Mesh::network_time) at which some of these values expire.
    pub expiries: BTreeMap<Bytes, Time>,
    /// The argument for the next page; `None` after the last one.
    pub next: Option<Bytes>,
}

pub(crate) async fn page(socket: &ChordSocket, after: Option<Bytes>) -> Result<Page, ChordError> {
    let mut keys = match &after {
        Some(key) => Keys::starting_at(socket.clone(), Slot::of(Table::HOME, key).point()),
        None => socket.keys(),
    };
    let mut page = Page { items: Vec::new(), expiries: BTreeMap::new(), next: None };
    let (mut count, mut bytes) = (0, 0);
    while count < PAGE_KEYS && bytes < PAGE_BYTES {
        // The sizes of values are unknown, so the reads at a time rise only while they are small.
        let at_once = (count + 2).min(AT_ONCE).min(PAGE_KEYS - count);
        let (mut reads, mut is_last) = (JoinSet::new(), false);
        while reads.len() < at_once && !is_last {
            match keys.next().await.transpose()? {
                Some(key) if Some(&key) == after.as_ref() => {}
                Some(key) => {
                    page.next = Some(key.clone());
                    let (runtime, index) = (socket.mesh().node().runtime(), reads.len());
                    let socket = socket.known();
                    reads.spawn_on(
                        async move { Ok((index, socket.entry(&key).await, key)) },
                        runtime,
                    );
                }
                None => is_last = true,
            }
        }
        let mut values = Vec::new();
        while let Some(read) = reads.join_next().await {
            values.push(outcome(read)?);
        }
        values.sort_by_key(|(index, ..)| *index);
        for (_, entry, key) in values {
            count += 1;
            // A key without a value was deleted meanwhile.
            if let Some(Entry { value, expiry }) = entry? {
                page.expiries.extend(expiry.map(|time| (key.clone(), time)));
                bytes += key.len() + memory_size(&value);
                page.items.push((key, value));
            }
        }
        if is_last {
            return Ok(Page { next: None, ..page });
        }
    }
    Ok(page)
}

/// Returns the lowest number of replicas, or the first error.
pub(crate) async fn set_all(
    socket: &ChordSocket,
    items: impl Iterator<Item = (Bytes, Value)>,
    options: WriteOptions,
) -> Result<Option<usize>, ChordError> {
    let mut writing = JoinSet::new();
    let mut total = Total { replicas: Ok(None), may_have_written: false };
    for (key, value) in items {
        if writing.len() >= AT_ONCE {
            total.note(writing.join_next().await);
        }
        if total.replicas.is_err() {
            break;
        }
        let (runtime, socket) = (socket.mesh().node().runtime(), socket.clone());
        let set = async move { Ok(socket.set_with(&key, value, options).await?.replicas) };
        writing.spawn_on(set, runtime);
    }
    while let Some(result) = writing.join_next().await {
        total.note(Some(result));
    }
    match total.replicas {
        Err(ChordError::Write(cause)) if total.may_have_written && cause.retry() == Retry::Safe => {
            Err(ChordError::Partial { cause })
        }
        result => result,
    }
}

/// The results of several writes.
struct Total {
    replicas: Result<Option<usize>, ChordError>,
    may_have_written: bool,
}

impl Total {
    fn note(&mut self, result: Option<Result<Result<usize, ChordError>, JoinError>>) {
        let Some(result) = result.map(outcome) else { return };
        self.may_have_written |=
            result.as_ref().err().is_none_or(|it| it.retry() == Retry::IfIdempotent);
        if let Ok(lowest) = self.replicas {
            self.replicas = result.map(|count| Some(count.min(lowest.unwrap_or(count))));
        }
    }
}
