//! Converts the file of an earlier release, once, when it is opened. No other module knows the formats 1 and 2.
//!
//! A conversion writes a copy beside the file, and renames it when it is on the disk. So a failure or a kill leaves
//! the old file whole, and the next opening begins anew.
//!
//! | module | responsibility |
//! | --- | --- |
//! | `plain` | reads format 1: one entry of the database for each key |
//! | `packed` | reads format 2: buckets without a log |
//! | `kind` | replaces the file of a node whose layer has changed its records |

pub(crate) mod kind;
mod packed;
mod plain;

use std::path::Path;

use redb::ReadableDatabase as _;

use crate::body::Body;
use crate::database;
use crate::error::StoreError;
use crate::file::StoreFile;
use crate::header::HEADER_BYTES;
use crate::layout::Snapshot;

/// A file of format 1 or 2, which is only read.
pub(crate) struct Earlier {
    /// It has tables open, so it is dropped first.
    snapshot: Box<dyn Snapshot>,
    _database: redb::Database,
}

impl Earlier {
    /// Opens the database, which follows the first page directly, and verifies it.
    pub(crate) fn open(file: &StoreFile, format: u8) -> Result<Self, redb::Error> {
        let database = database::open_checked(file, Body::new(file, HEADER_BYTES as u64))?;
        let transaction = database.begin_read()?;
        let snapshot: Box<dyn Snapshot> = match format {
            1 => Box::new(plain::Reader::new(&transaction)?),
            _ => Box::new(packed::Reader::new(&transaction)?),
        };
        Ok(Self { snapshot, _database: database })
    }

    pub(crate) fn snapshot(&self) -> &dyn Snapshot {
        &*self.snapshot
    }

    /// The size of a copy.
    pub(crate) fn room(&self) -> Result<Room, redb::Error> {
        let mut room = Room::default();
        for name in self.snapshot.meta_names()? {
            room.add(name.as_bytes(), &self.snapshot.meta(&name)?.unwrap_or_default());
        }
        self.snapshot.visit(&[], &mut |key, value| {
            room.add(key, value);
            Ok(())
        })?;
        Ok(room)
    }
}

/// An upper estimate of the disk space that a new file with some entries takes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Room {
    entries: u64,
}

impl Room {
    fn add(&mut self, key: &[u8], value: &[u8]) {
        self.entries += (key.len() + value.len()) as u64 + AROUND_ENTRY;
    }

    /// The error of a conversion that needs this room. Damage stays what it is, because no room would help.
    pub(crate) fn failure(self, path: &Path, cause: StoreError) -> StoreError {
        if matches!(cause, StoreError::WentBad { .. }) {
            return cause;
        }
        // The index and partly filled pages add less than a quarter.
        let needed = self.entries + self.entries / 4 + EMPTY_FILE;
        StoreError::Migration { path: path.to_owned(), needed, cause: Box::new(cause) }
    }
}

/// The lengths and the checksum of an entry, and its share of a page's end.
const AROUND_ENTRY: u64 = 32;
/// The first page, the log, and a region of the database.
const EMPTY_FILE: u64 = 2 << 20;
