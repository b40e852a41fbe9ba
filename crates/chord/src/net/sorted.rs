//! Pages of keys in byte order, merged from the answers of all owners.

use std::collections::BTreeMap;

use bytes::Bytes;
use rs2p_mesh::Stopped;
use tokio::task::JoinSet;

use crate::event::{ChordEvent, Entry, SortedKeys};
use crate::net::error::ChordError;
use crate::net::socket::ChordSocket;
use crate::net::walk::{AT_ONCE, Page, outcome};

/// Keys, and their entries if the owner has sent them.
type Found = BTreeMap<Bytes, Option<Entry>>;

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
        let (prefix, limit, mut bytes) = (prefix.as_ref(), limit.max(1), 0);
        let next = after.map(Bytes::copy_from_slice);
        let mut page = Page { items: Vec::new(), expiries: BTreeMap::new(), next };
        for _ in 0..MAX_PASSES {
            let wanted = (limit - page.items.len()).min(PASS_KEYS);
            let (found, until) = self.ask_owners(prefix, page.next.as_deref(), wanted).await?;
            let (mut found, mut at_once) = (found.into_iter().peekable(), 2);
            while found.peek().is_some() {
                // The sizes of the missing values are unknown, so the reads at a time rise only while they are small.
                for (key, entry) in self.complete(found.by_ref().take(at_once)).await? {
                    if page.items.len() == limit || bytes >= MAX_BYTES {
                        return Ok(page);
                    }
                    page.next = Some(key.clone());
                    // A key without a value was deleted meanwhile.
                    let Some(Entry { value, expiry }) = entry else { continue };
                    bytes += key.len() + rs2p_wire::memory_size(&value);
                    page.expiries.extend(expiry.map(|time| (key.clone(), time)));
                    page.items.push((key, value));
                }
                at_once = (at_once * 2).min(AT_ONCE);
            }
            page.next = until;
            if page.next.is_none() || page.items.len() == limit || bytes >= MAX_BYTES {
                break;
            }
        }
        Ok(page)
    }

    /// One pass around the ring. Returns all keys up to the one that it names, or without exception.
    async fn ask_owners(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<(Found, Option<Bytes>), ChordError> {
        let (mut found, mut end, mut from) = (Found::new(), None, None);
        loop {
            let part = self.request(|chord, cx| chord.list_sorted(cx, prefix, from, after, limit));
            let ChordEvent::Sorted { result, .. } = part.await? else { return Err(Stopped.into()) };
            let SortedKeys { items, until, next } = result?;
            found.extend(items);
            end = [end, until, found.keys().nth(limit).cloned()].into_iter().flatten().min();
            found.retain(|key, _| end.as_ref().is_none_or(|end| key <= end));
            if next <= from {
                return Ok((found, end));
            }
            from = next;
        }
    }

    /// Reads the entries that their owners have left out.
    async fn complete(
        &self,
        keys: impl Iterator<Item = (Bytes, Option<Entry>)>,
    ) -> Result<Found, ChordError> {
        let (mut found, mut reads) = (Found::from_iter(keys), JoinSet::new());
        for (key, _) in found.iter().filter(|(_, entry)| entry.is_none()) {
            let (socket, key) = (self.known(), key.clone());
            let read = async move { Ok((socket.entry(&key).await?, key)) };
            reads.spawn_on(read, self.mesh().node().runtime());
        }
        while let Some(read) = reads.join_next().await {
            let (entry, key) = outcome(read)?;
            found.insert(key, entry);
        }
        Ok(found)
    }
}

const PASS_KEYS: usize = 4_096;
const MAX_PASSES: usize = 1_024;
const MAX_BYTES: usize = 4 << 20;
