//! Iteration over all keys, and bulk writes.

use std::collections::VecDeque;

use bytes::Bytes;
use rs2p_base::NodeId;
use rs2p_mesh::Stopped;
use rs2p_wire::Value;
use tokio::task::{JoinError, JoinSet};

use crate::event::ChordEvent;
use crate::net::socket::{ChordError, ChordSocket};
use crate::space::{Slot, Table};

/// Concurrent operations of one iteration or bulk write.
const AT_ONCE: usize = 32;

const PAGE_KEYS: usize = 512;
const PAGE_BYTES: usize = 256 << 10;

/// All keys, one after the other: see [`ChordSocket::keys`].
#[derive(Debug)]
pub struct Keys {
    socket: ChordSocket,
    ready: VecDeque<Bytes>,
    next: Next,
}

/// Where an iteration continues.
#[derive(Debug)]
enum Next {
    Start,
    At(NodeId),
    End,
}

impl Keys {
    pub(crate) fn new(socket: ChordSocket) -> Self {
        Self { socket, ready: VecDeque::new(), next: Next::Start }
    }

    /// The keys whose home is at or after a point.
    pub(crate) fn starting_at(socket: ChordSocket, point: NodeId) -> Self {
        Self { next: Next::At(point), ..Self::new(socket) }
    }

    /// The next key; `None` at the end. Cancel safe: a cancelled request is repeated.
    pub async fn next(&mut self) -> Option<Result<Bytes, ChordError>> {
        while self.ready.is_empty() {
            let from = match self.next {
                Next::Start => None,
                Next::At(from) => Some(from),
                Next::End => return None,
            };
            let part = self.socket.request(|chord, cx| chord.list(cx, from)).await;
            match part {
                Ok(ChordEvent::Listed { result: Ok((keys, next)), .. }) => {
                    self.ready.extend(keys);
                    // Stop after one pass around the ring.
                    let is_further = next.filter(|next| from.is_none_or(|from| *next > from));
                    self.next = is_further.map_or(Next::End, Next::At);
                }
                Ok(ChordEvent::Listed { result: Err(error), .. }) => {
                    self.next = Next::End;
                    return Some(Err(error.into()));
                }
                Ok(_) => {
                    self.next = Next::End;
                    return Some(Err(Stopped.into()));
                }
                Err(error) => {
                    self.next = Next::End;
                    return Some(Err(error));
                }
            }
        }
        self.ready.pop_front().map(Ok)
    }
}

/// All keys and their values: see [`ChordSocket::items`].
#[derive(Debug)]
pub struct Items {
    keys: Keys,
    is_done: bool,
    fetching: JoinSet<(Bytes, Result<Option<Value>, ChordError>)>,
}

impl Items {
    pub(crate) fn new(socket: &ChordSocket) -> Self {
        Self { keys: socket.keys(), is_done: false, fetching: JoinSet::new() }
    }

    /// The next key and its value; `None` at the end. Items can follow an error. Cancel safe.
    pub async fn next(&mut self) -> Option<Result<(Bytes, Value), ChordError>> {
        loop {
            while !self.is_done && self.fetching.len() < AT_ONCE {
                match self.keys.next().await {
                    Some(Ok(key)) => {
                        let socket = self.keys.socket.clone();
                        self.fetching.spawn(async move {
                            let value = socket.get(&key).await;
                            (key, value)
                        });
                    }
                    Some(Err(error)) => return Some(Err(error)),
                    None => self.is_done = true,
                }
            }
            match self.fetching.join_next().await? {
                Ok((key, Ok(Some(value)))) => return Some(Ok((key, value))),
                // The key was deleted meanwhile.
                Ok((_, Ok(None))) => {}
                Ok((_, Err(error))) => return Some(Err(error)),
                Err(error) => resume(error),
            }
        }
    }
}

/// All values: see [`ChordSocket::values`].
#[derive(Debug)]
pub struct Values(Items);

impl Values {
    pub(crate) fn new(items: Items) -> Self {
        Self(items)
    }

    /// The next value; `None` at the end. Values can follow an error. Cancel safe.
    pub async fn next(&mut self) -> Option<Result<Value, ChordError>> {
        Some(self.0.next().await?.map(|(_, value)| value))
    }
}

/// Some keys and values of a ring: see [`ChordSocket::page`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Page {
    /// Keys and their values. A page can be empty without being the last one.
    pub items: Vec<(Bytes, Value)>,
    /// The argument for the next page; `None` after the last one.
    pub next: Option<Bytes>,
}

pub(crate) async fn page(socket: &ChordSocket, after: Option<Bytes>) -> Result<Page, ChordError> {
    let mut keys = match &after {
        Some(key) => Keys::starting_at(socket.clone(), Slot::of(Table::HOME, key).point()),
        None => socket.keys(),
    };
    let (mut page, mut count, mut bytes) = (Page { items: Vec::new(), next: None }, 0, 0);
    while count < PAGE_KEYS && bytes < PAGE_BYTES {
        // The sizes of values are unknown, so the reads at a time rise only while they are small.
        let at_once = (count + 2).min(AT_ONCE).min(PAGE_KEYS - count);
        let (mut reads, mut is_last) = (JoinSet::new(), false);
        while reads.len() < at_once && !is_last {
            match keys.next().await.transpose()? {
                Some(key) if Some(&key) == after.as_ref() => {}
                Some(key) => {
                    page.next = Some(key.clone());
                    let (socket, index) = (socket.clone(), reads.len());
                    reads.spawn(async move { (index, socket.get(&key).await, key) });
                }
                None => is_last = true,
            }
        }
        let mut values = reads.join_all().await;
        values.sort_by_key(|(index, ..)| *index);
        for (_, value, key) in values {
            count += 1;
            // A key without a value was deleted meanwhile.
            if let Some(value) = value? {
                bytes += key.len() + weight(&value);
                page.items.push((key, value));
            }
        }
        if is_last {
            return Ok(Page { next: None, ..page });
        }
    }
    Ok(page)
}

/// The bytes of memory that a value takes, roughly.
fn weight(value: &Value) -> usize {
    size_of::<Value>()
        + match value {
            Value::String(text) => text.as_bytes().len(),
            Value::Binary(bytes) | Value::Ext(_, bytes) => bytes.len(),
            Value::Array(values) => values.iter().map(weight).sum(),
            Value::Map(pairs) => pairs.iter().map(|(key, value)| weight(key) + weight(value)).sum(),
            _ => 0,
        }
}

/// Returns the lowest number of replicas, or the first error.
pub(crate) async fn set_all(
    socket: &ChordSocket,
    items: impl Iterator<Item = (Bytes, Value)>,
) -> Result<Option<usize>, ChordError> {
    let mut writing = JoinSet::new();
    let mut total = Ok(None);
    for (key, value) in items {
        if writing.len() >= AT_ONCE {
            note(&mut total, writing.join_next().await);
        }
        if total.is_err() {
            break;
        }
        let socket = socket.clone();
        writing.spawn(async move { socket.set(&key, value).await.map(|it| it.replicas) });
    }
    while let Some(result) = writing.join_next().await {
        note(&mut total, Some(result));
    }
    total
}

fn note(
    total: &mut Result<Option<usize>, ChordError>,
    result: Option<Result<Result<usize, ChordError>, JoinError>>,
) {
    match (&*total, result) {
        (&Ok(lowest), Some(Ok(result))) => {
            *total = result.map(|count| Some(count.min(lowest.unwrap_or(count))))
        }
        (_, Some(Err(error))) => resume(error),
        _ => {}
    }
}

/// Propagates the panic of a task, and ignores its cancellation.
fn resume(error: JoinError) {
    if let Ok(panic) = error.try_into_panic() {
        std::panic::resume_unwind(panic);
    }
}
