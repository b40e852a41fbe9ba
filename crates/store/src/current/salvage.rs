//! Reads the whole entries of a damaged file, without the database and without writing.
//!
//! It goes through buckets, chunks and log, from the earliest changes to the latest. An entry is *confirmed* if
//! checksums lead to it from the latest commit, and no later chunk or frame is lost. Only for the keys of damaged
//! buckets does it search all pages, which include freed ones. The memory has keys and places, but no values.
//!
//! | damaged part | missing | unconfirmed |
//! | --- | --- | --- |
//! | a page with entries or values | those in that page | the neighbouring keys |
//! | a frame, or a chunk | its writes | all keys without a later write |
//! | the header or an inner page of the database | usually nothing | all keys below it |
//! | the end of the file | all behind the cut | usually all keys |

mod image;
mod pieces;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Included, Unbounded};
use std::path::Path;

use self::image::{Excerpt, Image, Tables};
use self::pieces::Pieces;
use super::op::Op;
use super::tree::Place;
use super::{ENTRY, LOG_BYTES, NAME, checksum, log, tagged};
use crate::database::raw::{self, Extent};
use crate::error::StoreError;
use crate::header::{self, FORMAT, HEADER_BYTES, Judgement};

/// What is left of a store.
#[derive(Debug)]
pub struct Salvage {
    image: Image,
    kind: Option<String>,
    entries: BTreeMap<Vec<u8>, Found>,
    /// The ranges of keys whose buckets are whole.
    covered: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    /// How often changes of unknown keys were lost.
    gaps: u64,
    is_whole: bool,
}

/// The records that a layer has found in a [`Salvage`], and has not exported.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Omitted {
    /// Their values are lost, or cannot be decoded.
    pub unreadable: u64,
    /// The network may have deleted them.
    pub withheld: u64,
}

#[derive(Debug, Default)]
struct Found {
    /// The places of values with their checksums.
    copies: Vec<Vec<Extent>>,
    /// [`Salvage::gaps`] when it was known to be the latest.
    confirmed: Option<u64>,
}

impl Salvage {
    /// Finds the entries of a file. A part that the disk cannot read counts as damaged.
    ///
    /// # Errors
    /// The file cannot be opened, is in use, is no store, or has another format.
    pub fn open(path: &Path) -> Result<Self, StoreError> {
        let (image, path) = (Image::open(path)?, path.to_owned());
        let judgement = header::judge(&image.read(0, HEADER_BYTES), image.length);
        let kind = match judgement {
            Judgement::Ready { ref kind, format: FORMAT } => Some(kind.clone()),
            Judgement::Ready { format, .. } => {
                let text = format!("format {format} has no checksums of values to salvage them by");
                return Err(StoreError::Io { path, source: std::io::Error::other(text) });
            }
            Judgement::Newer { format } => {
                return Err(StoreError::NewerFormat { path, found: format, known: FORMAT });
            }
            _ => None,
        };
        let log = image.excerpt(vec![Extent { start: HEADER_BYTES as u64, length: LOG_BYTES }]);
        let tables = image.tables(raw::number(&log.bytes, 0));
        let mut pieces = Pieces::new(&image, &tables);
        let (entries, covered, is_whole) = (BTreeMap::new(), BTreeMap::new(), kind.is_some());
        let mut salvage = Self { image, kind, entries, covered, gaps: 0, is_whole };
        salvage.read_buckets(&tables, &mut pieces);
        salvage.read_chunks(&tables, &mut pieces);
        salvage.read_log(&tables, &log);
        if judgement == Judgement::Foreign && salvage.entries.is_empty() {
            return Err(StoreError::NotAStore { path });
        }
        Ok(salvage)
    }

    /// The kind of the store; `None` if its first page is damaged.
    #[must_use]
    pub fn kind(&self) -> Option<&str> {
        self.kind.as_deref()
    }

    /// Whether no entry is missing, and all are confirmed.
    #[must_use]
    pub const fn is_whole(&self) -> bool {
        self.is_whole && self.gaps == 0
    }

    /// The keys of the entries, in order.
    pub fn keys(&self) -> impl Iterator<Item = &[u8]> {
        self.entries.keys().filter_map(|key| key.strip_prefix(&[ENTRY]))
    }

    /// Whether the key has no other value than its latest one.
    #[must_use]
    pub fn is_confirmed(&self, key: &[u8]) -> bool {
        self.entries.get(&tagged(ENTRY, key)).is_some_and(|it| it.confirmed == Some(self.gaps))
    }

    /// The verified values that a key has had. None is left if its value is damaged.
    #[must_use]
    pub fn values(&self, key: &[u8]) -> BTreeSet<Vec<u8>> {
        self.load(&tagged(ENTRY, key))
    }

    /// As [`values`](Self::values), for the memory of a node.
    #[must_use]
    pub fn memories(&self) -> BTreeSet<Vec<u8>> {
        self.load(&tagged(NAME, crate::node_file::MEMORY.as_bytes()))
    }

    /// Whether a [named value](crate::Store::meta) is present, and not empty.
    #[must_use]
    pub fn has_meta(&self, name: &str) -> bool {
        self.load(&tagged(NAME, name.as_bytes())).iter().any(|value| !value.is_empty())
    }

    fn load(&self, key: &[u8]) -> BTreeSet<Vec<u8>> {
        let copies = self.entries.get(key).into_iter().flat_map(|it| &it.copies);
        let stored = copies.map(|copy| self.image.excerpt(copy.clone()).bytes);
        stored.filter_map(|stored| Some(verified(key, &stored)?.to_vec())).collect()
    }

    fn read_buckets(&mut self, tables: &Tables, pieces: &mut Pieces) {
        let index = &tables.index.rows;
        for (at, (start, number)) in index.iter().enumerate() {
            let number = raw::number(&self.image.read(number.start, number.length), 0);
            let end = index.get(at + 1).map(|next| next.0.clone());
            let place = Place::new(start.clone(), end, number.unwrap_or(0));
            let bucket = self.image.excerpt(pieces.reachable(place.run));
            let Ok(entries) = place.decode(&bucket.bytes) else { continue };
            pieces.mark_used(&bucket.extents);
            for entry in entries {
                let copy = pieces.value(&self.image, &bucket, entry);
                let is_known = pieces.has_checksum_in_reach(entry);
                self.is_whole &= copy.is_some() && is_known;
                let (copies, confirmed) = (Vec::from_iter(copy), is_known.then_some(self.gaps));
                self.entries.insert(entry.key.to_vec(), Found { copies, confirmed });
            }
            self.covered.insert(place.start, place.end);
        }
        if tables.index.is_whole && self.covered.len() == index.len() {
            return;
        }
        self.is_whole = false;
        let carved = pieces.carve(&self.image, 0..=u64::MAX);
        let reachable: BTreeSet<_> =
            carved.iter().filter(|it| it.is_reachable).map(|it| it.key.clone()).collect();
        for it in carved {
            if !self.is_covered(&it.key) && (it.is_reachable || !reachable.contains(&it.key)) {
                self.offer(it.key, it.value);
            }
        }
    }

    fn read_chunks(&mut self, tables: &Tables, pieces: &mut Pieces) {
        let numbers: Vec<_> = match &tables.checkpoint {
            Some(checkpoint) => checkpoint.chunks.clone().collect(),
            None => pieces.chunks.keys().copied().collect(),
        };
        let is_ordered = tables.checkpoint.is_some() || tables.chunks.is_whole;
        let mut deferred = BTreeMap::<Vec<u8>, Option<Vec<Extent>>>::new();
        for number in numbers {
            let chunk = self.image.excerpt(Vec::from_iter(pieces.chunks.get(&number).copied()));
            let ops = verified(&number.to_le_bytes(), &chunk.bytes);
            let mut rest = ops.unwrap_or_default();
            while let Some(op) = Op::take(&mut rest) {
                match op {
                    Op::Change(key, value) => {
                        deferred.insert(key.to_vec(), value.map(|it| chunk.locate(it)));
                    }
                    Op::Settled(from, to) => {
                        let keys = deferred.range(from.to_vec()..).map(|(key, _)| key.clone());
                        let keys = keys.take_while(|key| to.is_none_or(|to| **key < *to));
                        for key in Vec::from_iter(keys) {
                            let copy = deferred.remove(&key).flatten();
                            if let Some(copy) = copy.filter(|_| !self.is_covered(&key)) {
                                self.offer(key, copy);
                            }
                        }
                    }
                }
            }
            if ops.is_none() || !is_ordered {
                // A lost chunk may have settled these changes, so the buckets can be newer.
                self.gaps += 1;
                for (key, copy) in std::mem::take(&mut deferred) {
                    copy.into_iter().for_each(|copy| self.offer(key.clone(), copy));
                }
            }
            if ops.is_none() {
                // A change in a chunk ends like an entry of a bucket.
                let carved = pieces.carve(&self.image, number..=number);
                carved.into_iter().for_each(|it| self.offer(it.key, it.value));
            }
        }
        deferred.into_iter().for_each(|(key, copy)| self.replace(key, copy));
    }

    fn read_log(&mut self, tables: &Tables, log: &Excerpt) {
        let known = tables.checkpoint.as_ref().map(|it| it.first_tag);
        let first_tag = known.or(raw::number(&log.bytes, 0)).unwrap_or(0);
        let (current, others): (Vec<_>, Vec<_>) =
            log::whole_frames(&log.bytes).partition(|frame| frame.first_tag == first_tag);
        for mut frame in others {
            while let Some(Op::Change(key, value)) = Op::take(&mut frame.changes) {
                let is_open = !self.is_covered(key)
                    && self.entries.get(key).is_none_or(|it| it.confirmed.is_none());
                if let Some(value) = value.filter(|_| is_open || known.is_none()) {
                    self.offer(key.to_vec(), log.locate(value));
                }
            }
        }
        let mut end = 0;
        for mut frame in current {
            if frame.place.start != end {
                self.gaps += 1;
            }
            end = frame.place.end;
            while let Some(Op::Change(key, value)) = Op::take(&mut frame.changes) {
                self.replace(key.to_vec(), value.map(|it| log.locate(it)));
            }
        }
        if known.is_none() || !log::ends_at(&log.bytes, first_tag, end) {
            self.gaps += 1;
        }
    }

    fn is_covered(&self, key: &[u8]) -> bool {
        let range = self.covered.range::<[u8], _>((Unbounded, Included(key))).next_back();
        range.is_some_and(|(_, end)| end.as_deref().is_none_or(|end| key < end))
    }

    /// Applies a change that is later than all so far.
    fn replace(&mut self, key: Vec<u8>, copy: Option<Vec<Extent>>) {
        let confirmed = Some(self.gaps);
        match copy {
            Some(copy) => self.entries.insert(key, Found { copies: vec![copy], confirmed }),
            None => self.entries.remove(&key),
        };
    }

    /// Adds a value of unknown age.
    fn offer(&mut self, key: Vec<u8>, copy: Vec<Extent>) {
        let found = self.entries.entry(key).or_default();
        found.copies.push(copy);
        found.confirmed = None;
    }
}

/// A value or a chunk without its checksum, if that is right.
fn verified<'a>(key: &[u8], stored: &'a [u8]) -> Option<&'a [u8]> {
    let (value, sum) = stored.split_last_chunk()?;
    (u32::from_le_bytes(*sum) == checksum(&[key, value])).then_some(value)
}
