//! The pieces of a damaged file, and the search for entries in those whose bucket is incomplete.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use twox_hash::XxHash3_128;

use super::image::{Excerpt, Image, Table, Tables};
use super::verified;
use crate::current::{ENTRY, NAME};
use crate::database::raw::{Extent, number};
use crate::layout::bucket::{CHECKSUM, Entry};
use crate::layout::pages::{self, PIECE, Run};

pub(super) struct Pieces {
    pub(super) chunks: BTreeMap<u64, Extent>,
    reachable: BTreeMap<u64, Extent>,
    /// The reachable piece with each key, or else all distinct ones that the file has.
    versions: BTreeMap<u64, Vec<Extent>>,
    /// Those of whole buckets and values.
    used: BTreeSet<Extent>,
}

/// An entry that only its own checksum identifies.
pub(super) struct Carved {
    pub(super) key: Vec<u8>,
    pub(super) value: Vec<Extent>,
    pub(super) is_reachable: bool,
    piece: Extent,
}

impl Pieces {
    pub(super) fn new(image: &Image, tables: &Tables) -> Self {
        let numbered = |table: &Table| -> BTreeMap<_, _> {
            table.rows.iter().filter_map(|(key, it)| Some((number(key, 0)?, *it))).collect()
        };
        let (reachable, mut chunks) = (numbered(&tables.pages), numbered(&tables.chunks));
        let mut versions: BTreeMap<_, _> =
            reachable.iter().map(|it| (*it.0, vec![*it.1])).collect();
        if !tables.pages.is_whole || !tables.chunks.is_whole {
            let mut seen = BTreeSet::new();
            for (key, extent) in image.scan().filter_map(|it| Some((number(&it.0, 0)?, it.1))) {
                let bytes = image.read(extent.start, extent.length);
                if verified(&key.to_le_bytes(), &bytes).is_some() {
                    if !tables.chunks.is_whole {
                        chunks.entry(key).or_insert(extent);
                    }
                } else if !reachable.contains_key(&key)
                    && seen.insert((key, XxHash3_128::oneshot(&bytes)))
                {
                    versions.entry(key).or_default().push(extent);
                }
            }
        }
        Self { chunks, reachable, versions, used: BTreeSet::new() }
    }

    pub(super) fn reachable(&self, run: Run) -> Vec<Extent> {
        self.reachable.range(pages::keys(run)).map(|(_, piece)| *piece).collect()
    }

    pub(super) fn mark_used(&mut self, pieces: &[Extent]) {
        self.used.extend(pieces);
    }

    /// Whether no earlier value can pass for that of a reachable entry. Numbers of runs are reused.
    pub(super) fn has_checksum_in_reach(&self, Entry { value, .. }: Entry<'_>) -> bool {
        value.tail.len() >= CHECKSUM
            || value.run.is_none_or(|run| self.reachable(run).len() == value.length / PIECE)
    }

    /// The place of an entry's value, if that is whole.
    pub(super) fn value(
        &mut self,
        image: &Image,
        bucket: &Excerpt,
        Entry { key, value }: Entry<'_>,
    ) -> Option<Vec<Extent>> {
        let Some(run) = value.run else {
            return verified(key, value.tail).map(|_| bucket.locate(value.tail));
        };
        let count = value.length / PIECE;
        let mut found = self.chains(pages::keys(run).take(count)).find(|chain| {
            let stored = || [&image.excerpt(chain.clone()).bytes, value.tail].concat();
            chain.len() == count && verified(key, &stored()).is_some()
        })?;
        self.mark_used(&found);
        found.extend(bucket.locate(value.tail));
        Some(found)
    }

    /// Tries each offset of the unused pieces with these keys.
    pub(super) fn carve(&mut self, image: &Image, keys: RangeInclusive<u64>) -> Vec<Carved> {
        let mut found = Vec::new();
        let pieces =
            self.versions.range(keys).flat_map(|(key, it)| it.iter().map(|it| (*key, *it)));
        for (key, piece) in Vec::from_iter(pieces) {
            if self.used.contains(&piece) {
                continue;
            }
            let mut searched = 0;
            for chain in Vec::from_iter(self.chains((key..=u64::MAX).skip(1).take(FOLLOWING))) {
                let bucket = image.excerpt([vec![piece], chain].concat());
                let (mut at, length) = (searched, bucket.bytes.len());
                while at < piece.length {
                    let mut rest = &bucket.bytes[at..];
                    if let Some(entry) = Entry::take(&mut rest)
                        && matches!(entry.key, [NAME | ENTRY, ..])
                        && let Some(value) = self.value(image, &bucket, entry)
                    {
                        at = length - rest.len();
                        // An entry that continues in the next piece can have a value in each version of that.
                        searched = if at <= piece.length { at } else { searched };
                        let mut keys = (key..=u64::MAX).take(at.div_ceil(PIECE));
                        let is_reachable = keys.all(|key| self.reachable.contains_key(&key));
                        found.push(Carved { key: entry.key.to_vec(), value, is_reachable, piece });
                    } else {
                        at += 1;
                    }
                }
            }
        }
        // A large value can contain what looks like entries.
        found.retain(|it| !self.used.contains(&it.piece));
        found
    }

    /// The ways to choose one version for each key, up to the first key that has none.
    fn chains(&self, keys: impl Iterator<Item = u64>) -> impl Iterator<Item = Vec<Extent>> {
        let all: Vec<_> = keys.map_while(|key| self.versions.get(&key)).collect();
        let count = all.iter().fold(1, |count, it| MAX_CHAINS.min(count * it.len()));
        (0..count).map(move |mut choice| {
            let mut chain = Vec::new();
            for versions in &all {
                chain.push(versions[choice % versions.len()]);
                choice /= versions.len();
            }
            chain
        })
    }
}

/// An entry with a key of up to 4,000 bytes ends within so many further pieces.
const FOLLOWING: usize = 2;
const MAX_CHAINS: usize = 64;
