//! Byte strings of any length as *runs* of pieces, each of which fills one page of the database.
//!
//! The database rounds a larger entry up to a power of two, and leaves pages of smaller ones half
//! empty. Pieces of one size waste nothing, and each fits into any page that has become free.

use std::ops::{Bound, RangeInclusive};

use redb::{ReadableTable, Table, TableDefinition, WriteTransaction};

use super::bucket::{Entry, Value};

/// A key and its new value; `None` removes it.
pub(crate) type Change<'a> = (&'a [u8], Option<&'a [u8]>);
/// The number of a run. It is never 0.
pub(crate) type Run = u64;

/// Appends the bytes of a run to `bytes`.
pub(crate) fn read(
    table: &impl ReadableTable<u64, &'static [u8]>,
    run: Run,
    bytes: &mut Vec<u8>,
) -> Result<(), redb::Error> {
    for piece in table.range(keys(run))? {
        bytes.extend_from_slice(piece?.1.value());
    }
    Ok(())
}

/// The bytes of a value. They are fewer than its length if pieces are missing.
pub(crate) fn load(
    table: &impl ReadableTable<u64, &'static [u8]>,
    value: Value<'_>,
) -> Result<Vec<u8>, redb::Error> {
    let mut bytes = Vec::with_capacity(value.length.min(crate::changes::MAX_VALUE_BYTES + PAGE));
    value.run.map_or(Ok(()), |run| read(table, run, &mut bytes))?;
    bytes.extend_from_slice(value.tail);
    Ok(bytes)
}

/// The runs in a write transaction.
pub(crate) struct Pages<'a> {
    table: Table<'a, u64, &'static [u8]>,
    last: Run,
}

impl<'a> Pages<'a> {
    pub(crate) fn new(transaction: &'a WriteTransaction) -> Result<Self, redb::Error> {
        let table = transaction.open_table(PAGES)?;
        let last = table.last()?.map_or(0, |(key, _)| key.value() >> INDEX_BITS);
        Ok(Self { table, last })
    }

    pub(crate) const fn table(&self) -> &Table<'a, u64, &'static [u8]> {
        &self.table
    }

    pub(crate) fn add(&mut self, bytes: &[u8]) -> Result<Run, redb::Error> {
        self.last += 1;
        // A cursor rebuilds the branches once, and not for each piece.
        let mut end = self.table.upper_bound_mut(Bound::<u64>::Unbounded)?;
        for (key, piece) in keys(self.last).zip(bytes.chunks(PIECE)) {
            end.insert_before(key, piece)?;
        }
        end.close()?;
        Ok(self.last)
    }

    /// Writes only the pieces in which `new` differs from `old`, the present bytes of the run.
    pub(crate) fn replace(&mut self, run: Run, old: &[u8], new: &[u8]) -> Result<(), redb::Error> {
        let (mut old, mut new) = (old.chunks(PIECE), new.chunks(PIECE));
        for key in keys(run) {
            match (old.next(), new.next()) {
                (None, None) => break,
                (old, new) if old == new => {}
                (_, Some(piece)) => drop(self.table.insert(key, piece)?),
                (_, None) => drop(self.table.remove(key)?),
            }
        }
        Ok(())
    }

    /// The entries of a bucket after changes that are in the order of their keys. Entries stay in place and new ones
    /// come last, so that few pieces change.
    pub(crate) fn apply<'b>(
        &mut self,
        old: &[Entry<'b>],
        changes: &[Change<'b>],
    ) -> Result<Vec<Entry<'b>>, redb::Error> {
        let mut values: Vec<_> = changes.iter().map(|(_, value)| *value).collect();
        let mut entries = Vec::with_capacity(old.len() + changes.len());
        for entry in old {
            let Ok(at) = changes.binary_search_by_key(&entry.key, |(key, _)| key) else {
                entries.push(*entry);
                continue;
            };
            self.free(entry.value)?;
            if let Some(value) = values[at].take_if(|value| value.len() == entry.value.length) {
                entries.push(Entry { key: entry.key, value: self.store(value)? });
            }
        }
        for ((key, _), value) in changes.iter().zip(values) {
            if let Some(value) = value {
                entries.push(Entry { key, value: self.store(value)? });
            }
        }
        Ok(entries)
    }

    pub(crate) fn store<'b>(&mut self, value: &'b [u8]) -> Result<Value<'b>, redb::Error> {
        let (whole, tail) = value.split_at(value.len() - value.len() % PIECE);
        let run = if whole.is_empty() { None } else { Some(self.add(whole)?) };
        Ok(Value { length: value.len(), run, tail })
    }

    pub(crate) fn free(&mut self, value: Value<'_>) -> Result<(), redb::Error> {
        value.run.map_or(Ok(()), |run| self.remove(run))
    }

    pub(crate) fn remove(&mut self, run: Run) -> Result<(), redb::Error> {
        Ok(self.table.retain_in(keys(run), |_, _| false)?)
    }
}

pub(crate) fn keys(run: Run) -> RangeInclusive<u64> {
    let first = run << INDEX_BITS;
    first..=first | ((1 << INDEX_BITS) - 1)
}

/// The key of a piece is its run, followed by its index.
pub(crate) const PAGES: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("pages");
/// The size of a page of the database.
pub(crate) const PAGE: usize = 4096;
/// A page without its header (4 bytes), the length of the value (4) and the key (8).
pub(crate) const PIECE: usize = PAGE - 16;
/// Enough for 255 MiB.
const INDEX_BITS: u32 = 16;
