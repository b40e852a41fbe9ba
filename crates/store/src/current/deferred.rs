//! Changes that wait until their buckets have enough of them to be worth rewriting.
//!
//! They are appended to *chunks* of one page. The memory has only their keys and places.

use std::collections::BTreeMap;
use std::ops::Bound::{self, Excluded, Included, Unbounded};

use redb::{ReadableTable, Table, TableDefinition};

use super::op::Op;
use crate::layout::bucket::CHECKSUM;
use crate::layout::pages::PIECE;

/// The number of a chunk, followed by an offset in it. `None` for a removal.
pub(super) type Location = Option<std::num::NonZeroU64>;

/// The latest deferred change of each key.
#[derive(Clone, Debug, Default)]
pub(super) struct Deferred {
    changes: BTreeMap<Box<[u8]>, Location>,
    key_bytes: usize,
}

impl Deferred {
    pub(super) fn len(&self) -> usize {
        self.changes.len()
    }

    /// Roughly, in bytes.
    pub(super) fn memory(&self) -> usize {
        self.key_bytes + 64 * self.len()
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<Location> {
        self.changes.get(key).copied()
    }

    pub(super) fn range<'a>(
        &'a self,
        range: (Bound<&[u8]>, Bound<&[u8]>),
    ) -> impl Iterator<Item = (&'a [u8], Location)> + use<'a> {
        self.changes.range::<[u8], _>(range).map(|(key, location)| (&**key, *location))
    }

    /// Adds the next chunk.
    pub(super) fn replay(&mut self, number: u64, chunk: &[u8]) -> Result<(), redb::Error> {
        let is_whole = |(ops, sum): &(&[u8], &[u8; CHECKSUM])| **sum == checksum(number, ops);
        let (ops, _) = chunk.split_last_chunk().filter(is_whole).ok_or_else(damaged)?;
        let mut rest = ops;
        while !rest.is_empty() {
            let offset = (ops.len() - rest.len()) as u64;
            match Op::take(&mut rest).ok_or_else(damaged)? {
                Op::Change(key, value) => {
                    let location = value.and((number << OFFSET_BITS | offset).try_into().ok());
                    if self.changes.insert(key.into(), location).is_none() {
                        self.key_bytes += key.len();
                    }
                }
                Op::Settled(from, to) => {
                    let range = (
                        Included(Box::<[u8]>::from(from)),
                        to.map_or(Unbounded, |to| Excluded(to.into())),
                    );
                    let settled = self.changes.extract_if(range, |_, _| true);
                    self.key_bytes -= settled.map(|(key, _)| key.len()).sum::<usize>();
                }
            }
        }
        Ok(())
    }
}

/// The value of a change, not verified. One that is missing is empty, and so has no valid checksum.
pub(super) fn load(
    chunks: &impl ReadableTable<u64, &'static [u8]>,
    location: Location,
) -> Result<Option<Vec<u8>>, redb::Error> {
    let Some(location) = location.map(u64::from) else { return Ok(None) };
    let chunk = chunks.get(location >> OFFSET_BITS)?;
    let rest =
        chunk.as_ref().and_then(|it| it.value().get(location as usize % (1 << OFFSET_BITS)..));
    Ok(Some(match rest.and_then(|mut rest| Op::take(&mut rest)) {
        Some(Op::Change(_, Some(value))) => value.to_vec(),
        _ => Vec::new(),
    }))
}

/// The new chunks of a transaction, without their checksums until they are [saved](Self::save).
#[derive(Debug, Default)]
pub(super) struct Chunks(pub(super) Vec<Vec<u8>>);

impl Chunks {
    pub(super) fn push(&mut self, op: Op<'_>) {
        let mut bytes = Vec::new();
        op.encode(&mut bytes);
        match self.0.last_mut().filter(|last| last.len() + bytes.len() + CHECKSUM <= PIECE) {
            Some(last) => last.append(&mut bytes),
            None => self.0.push(bytes),
        }
    }

    pub(super) fn save(
        &mut self,
        table: &mut Table<'_, u64, &'static [u8]>,
        first: u64,
    ) -> Result<(), redb::Error> {
        for (number, chunk) in (first..).zip(&mut self.0) {
            chunk.extend(checksum(number, chunk));
            table.insert(number, chunk.as_slice())?;
        }
        Ok(())
    }
}

fn checksum(number: u64, ops: &[u8]) -> [u8; CHECKSUM] {
    super::checksum(&[&number.to_le_bytes(), ops]).to_le_bytes()
}

pub(super) fn damaged() -> redb::Error {
    redb::Error::Corrupted("some of its latest changes are incomplete".to_owned())
}

/// By their numbers, from 1 on.
pub(super) const CHUNKS: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("chunks");
const OFFSET_BITS: u32 = 12;
