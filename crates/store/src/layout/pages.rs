//! Byte strings of any length as *runs* of pieces, each of which fills one page of the database.
//!
//! The database rounds a larger entry up to a power of two, and leaves pages of smaller ones half
//! empty. Pieces of one size waste nothing, and each fits into any page that has become free.

use std::ops::RangeInclusive;

use redb::{ReadableTable, Table, TableDefinition, WriteTransaction};

/// The number of a run. It is never 0.
pub(super) type Run = u64;

/// Appends the bytes of a run to `bytes`.
pub(super) fn read(
    table: &impl ReadableTable<u64, &'static [u8]>,
    run: Run,
    bytes: &mut Vec<u8>,
) -> Result<(), redb::Error> {
    for piece in table.range(keys(run))? {
        bytes.extend_from_slice(piece?.1.value());
    }
    Ok(())
}

/// The runs in a write transaction.
pub(super) struct Pages<'a> {
    table: Table<'a, u64, &'static [u8]>,
    last: Run,
}

impl<'a> Pages<'a> {
    pub(super) fn new(transaction: &'a WriteTransaction) -> Result<Self, redb::Error> {
        let table = transaction.open_table(PAGES)?;
        let last = table.last()?.map_or(0, |(key, _)| key.value() >> INDEX_BITS);
        Ok(Self { table, last })
    }

    pub(super) fn read(&self, run: Run, bytes: &mut Vec<u8>) -> Result<(), redb::Error> {
        read(&self.table, run, bytes)
    }

    pub(super) fn add(&mut self, bytes: &[u8]) -> Result<Run, redb::Error> {
        self.last += 1;
        self.replace(self.last, &[], bytes)?;
        Ok(self.last)
    }

    /// Writes only the pieces in which `new` differs from `old`, the present bytes of the run.
    pub(super) fn replace(&mut self, run: Run, old: &[u8], new: &[u8]) -> Result<(), redb::Error> {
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

    /// Removes a run of `length` bytes.
    pub(super) fn remove(&mut self, run: Run, length: usize) -> Result<(), redb::Error> {
        for key in keys(run).take(length.div_ceil(PIECE)) {
            self.table.remove(key)?;
        }
        Ok(())
    }
}

fn keys(run: Run) -> RangeInclusive<u64> {
    let first = run << INDEX_BITS;
    first..=first | ((1 << INDEX_BITS) - 1)
}

/// The key of a piece is its run, followed by its index.
pub(super) const PAGES: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("pages");
/// The size of a page of the database.
pub(super) const PAGE: usize = 4096;
/// A page without its header (4 bytes), the length of the value (4) and the key (8).
pub(super) const PIECE: usize = PAGE - 16;
/// Enough for 255 MiB.
const INDEX_BITS: u32 = 16;
