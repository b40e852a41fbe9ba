//! Pages of keys and values, for callers that keep no iteration: in the order of the ring, or in byte order.

use std::collections::BTreeMap;

use bytes::Bytes;
use rs2p_base::Time;
use rs2p_wire::{Value, memory_size};
use tokio::task::JoinSet;

use crate::event::Entry;
use crate::net::error::ChordError;
use crate::net::socket::ChordSocket;
use crate::net::walk::{AT_ONCE, Query, Walk, outcome};
use crate::node::Chord;
use crate::space::{Slot, Table, ZERO};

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

/// Keys, and their entries if the owner has sent them.
type Found = Vec<(Bytes, Option<Entry>)>;

/// A page that is being filled, and its limits.
struct Draft {
    page: Page,
    bytes: usize,
    max_items: usize,
    max_bytes: usize,
}

impl ChordSocket {
    /// The first `limit` keys with a prefix that follow the key `after` in byte order, with their values. `after` need
    /// not exist. A page also ends at about 4 MiB, so continue until [`Page::next`] is `None`. This is no snapshot.
    /// Cancel safe.
    ///
    /// ```
    /// # async fn example(node: rs2p_chord::ChordSocket) -> Result<(), rs2p_chord::ChordError> {
    /// let first = node.sorted_page("users/", None, 100).await?;
    /// if let Some(last) = &first.next {
    ///     let second = node.sorted_page("users/", Some(last), 100).await?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As [`get`](Self::get), for the first owner that does not answer.
    pub async fn sorted_page(
        &self,
        prefix: impl AsRef<[u8]>,
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Page, ChordError> {
        // With a limit of 0, no page would get further than the one before.
        let mut draft = Draft::new(after, limit.max(1), SORTED_BYTES);
        for _ in 0..MAX_PASSES {
            let wanted = (draft.max_items - draft.page.items.len()).min(PASS_KEYS);
            let (found, until) =
                self.merge(prefix.as_ref(), draft.page.next.clone(), wanted).await?;
            if !draft.add(self, found).await? {
                break;
            }
            draft.page.next = until;
            if draft.page.next.is_none() || draft.is_full() {
                break;
            }
        }
        Ok(draft.page)
    }

    /// One pass around the ring. Returns all keys up to the one that it names, or without exception.
    async fn merge(
        &self,
        prefix: &[u8],
        after: Option<Bytes>,
        limit: usize,
    ) -> Result<(Found, Option<Bytes>), ChordError> {
        let mut walk = Walk::new(self, prefix, Query::Sorted { after, limit });
        let (mut found, mut end) = (BTreeMap::new(), None);
        while let Some(part) = walk.next().await? {
            found.extend(part.items);
            end = [end, part.until, found.keys().nth(limit).cloned()].into_iter().flatten().min();
            found.retain(|key, _| end.as_ref().is_none_or(|end| key <= end));
        }
        Ok((found.into_iter().collect(), end))
    }

    /// Reads the entries that their owners have left out. Those of deleted keys stay `None`.
    async fn complete(&self, found: &mut Found) -> Result<(), ChordError> {
        let mut reads = JoinSet::new();
        for (index, (key, _)) in found.iter().enumerate().filter(|(_, item)| item.1.is_none()) {
            let (socket, key) = (self.known(), key.clone());
            let read = async move { Ok((index, socket.entry(&key).await?)) };
            reads.spawn_on(read, self.mesh().node().runtime());
        }
        while let Some(read) = reads.join_next().await {
            let (index, entry) = outcome(read)?;
            found[index].1 = entry;
        }
        Ok(())
    }
}

/// See [`ChordSocket::page`].
pub(crate) async fn page(
    socket: &ChordSocket,
    after: Option<&[u8]>,
    max_items: usize,
) -> Result<Page, ChordError> {
    // Where one owner fills many pages, the parts of the next ones would be fetched in vain for each.
    let is_sparse = socket.chord.read(Chord::stored_records)?.is_some_and(|count| count <= SPARSE);
    let from = after.map_or(ZERO, |key| Slot::of(Table::HOME, key).point());
    let mut walk = Walk::new(socket, &[], Query::Items).starting_at(from).eager(is_sparse).ahead(3);
    let mut draft = Draft::new(after, max_items, PAGE_BYTES);
    while let Some(mut part) = walk.next().await? {
        part.items.retain(|(key, _)| Some(&key[..]) != after);
        if !draft.add(socket, part.items).await? {
            return Ok(draft.page);
        }
        // Most of a further part would not fit.
        let is_half_full = draft.page.items.len() >= max_items / 2 || draft.bytes >= PAGE_BYTES / 2;
        if is_half_full && walk.needs_request() {
            return Ok(draft.page);
        }
    }
    Ok(Page { next: None, ..draft.page })
}

impl Draft {
    fn new(after: Option<&[u8]>, max_items: usize, max_bytes: usize) -> Self {
        let next = after.map(Bytes::copy_from_slice);
        let page = Page { items: Vec::new(), expiries: BTreeMap::new(), next };
        Self { page, bytes: 0, max_items, max_bytes }
    }

    fn is_full(&self) -> bool {
        self.page.items.len() >= self.max_items || self.bytes >= self.max_bytes
    }

    /// Adds items in their order. Returns whether all of them fit.
    async fn add(&mut self, socket: &ChordSocket, found: Found) -> Result<bool, ChordError> {
        let (mut found, mut at_once) = (found.into_iter(), 2);
        while found.len() > 0 {
            if self.is_full() {
                return Ok(false);
            }
            // The sizes of the missing values are unknown, so the reads at a time rise only while they are small.
            let (mut batch, mut reads) = (Found::new(), 0);
            while reads < at_once
                && batch.len() < self.max_items - self.page.items.len()
                && let Some(item) = found.next()
            {
                reads += usize::from(item.1.is_none());
                batch.push(item);
            }
            socket.complete(&mut batch).await?;
            for (key, entry) in batch {
                if self.is_full() {
                    return Ok(false);
                }
                self.page.next = Some(key.clone());
                let Some(Entry { value, expiry }) = entry else { continue };
                self.bytes += key.len() + memory_size(&value);
                self.page.expiries.extend(expiry.map(|time| (key.clone(), time)));
                self.page.items.push((key, value));
            }
            at_once = (at_once * 2).min(AT_ONCE);
        }
        Ok(true)
    }
}

const PAGE_BYTES: usize = 256 << 10;
/// Records of a member, with those that it replicates, up to which a page often spans several ranges.
const SPARSE: usize = 4_096;
const PASS_KEYS: usize = 4_096;
const MAX_PASSES: usize = 1_024;
const SORTED_BYTES: usize = 4 << 20;
