//! A damaged file, and what is left of the tables in it.

use std::fs::{self, File, TryLockError};
use std::io::{Read as _, Seek as _, SeekFrom};
use std::ops::Range;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use crate::database::raw::{Commit, DATABASE, Extent, LEAF, NUMBERED, Row, TABLES, leaf, number};
use crate::error::StoreError;
use crate::layout::pages::PAGE;

/// A file that is open only for reading.
#[derive(Debug)]
pub(super) struct Image {
    file: Mutex<File>,
    pub(super) length: u64,
}

/// The joined bytes of some extents.
pub(super) struct Excerpt {
    pub(super) bytes: Vec<u8>,
    pub(super) extents: Vec<Extent>,
}

/// What can be reached from the latest commit.
#[derive(Default)]
pub(super) struct Tables {
    pub(super) index: Table,
    pub(super) pages: Table,
    pub(super) chunks: Table,
    pub(super) checkpoint: Option<Checkpoint>,
}

#[derive(Default)]
pub(super) struct Table {
    pub(super) rows: Vec<Row>,
    pub(super) is_whole: bool,
}

pub(super) struct Checkpoint {
    /// The tag with which its log begins.
    pub(super) first_tag: u64,
    pub(super) chunks: Range<u64>,
}

impl Image {
    pub(super) fn open(path: &Path) -> Result<Self, StoreError> {
        let io = |source| StoreError::Io { path: path.to_owned(), source };
        let metadata = fs::metadata(path).map_err(io)?;
        if !metadata.is_file() {
            return Err(StoreError::NotAFile { path: path.to_owned() });
        }
        let file = File::open(path).map_err(io)?;
        if matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)) {
            return Err(StoreError::InUse { path: path.to_owned() });
        }
        Ok(Self { file: file.into(), length: metadata.len() })
    }

    /// What is missing or unreadable stays zero, and so fails its checksum.
    pub(super) fn read(&self, start: u64, length: usize) -> Vec<u8> {
        let mut file = self.file.lock().unwrap_or_else(PoisonError::into_inner);
        let mut bytes = vec![0; length];
        for (page, at) in bytes.chunks_mut(PAGE).zip((start..self.length).step_by(PAGE)) {
            let left = (self.length - at).min(page.len() as u64) as usize;
            let _ = file.seek(SeekFrom::Start(at)).and_then(|_| file.read_exact(&mut page[..left]));
        }
        bytes
    }

    pub(super) fn excerpt(&self, extents: Vec<Extent>) -> Excerpt {
        let mut bytes = Vec::new();
        extents.iter().for_each(|it| bytes.append(&mut self.read(it.start, it.length)));
        Excerpt { bytes, extents }
    }

    /// If one of the two commits is damaged, the other is the latest only if the log begins with its tag.
    pub(super) fn tables(&self, first_tag: Option<u64>) -> Tables {
        let source = |start, length| self.read(start, length);
        let Some(commit) = Commit::latest(&source) else { return Tables::default() };
        let [state, index, chunks, pages] = TABLES.map(|(name, widths)| {
            let mut rows = Vec::new();
            let walk = |root: &_| commit.walk(root, widths, &mut rows);
            let is_whole = commit.roots(name).is_some_and(|roots| roots.iter().all(walk));
            Table { rows, is_whole }
        });
        let checkpoint = state.rows.first().and_then(|(_, state)| {
            let state = self.read(state.start, state.length);
            let [salt, checkpoint, _, _, first, next] =
                std::array::from_fn(|at| number(&state, 8 * at));
            let first_tag = salt?.wrapping_add(checkpoint? << 32);
            Some(Checkpoint { first_tag, chunks: first?..next? })
        });
        if !commit.are_both_whole && checkpoint.as_ref().map(|it| it.first_tag) != first_tag {
            return Tables::default();
        }
        Tables { index, pages, chunks, checkpoint }
    }

    /// The rows of all pages that look like leaves with pieces or chunks, also of freed and damaged ones.
    pub(super) fn scan(&self) -> impl Iterator<Item = Row> {
        let starts = (DATABASE..self.length).step_by(PAGE);
        let leaves = starts.filter(|start| self.read(*start, 1) == [LEAF]);
        // A piece between two short ones can make a leaf larger than a page.
        leaves.filter_map(|at| leaf(&self.read(at, 2 * PAGE), at, NUMBERED)).flat_map(|it| it.0)
    }
}

impl Excerpt {
    /// Where the file has a slice of [`bytes`](Self::bytes).
    pub(super) fn locate(&self, part: &[u8]) -> Vec<Extent> {
        let mut skipped = part.as_ptr().addr() - self.bytes.as_ptr().addr();
        let (mut left, mut found) = (part.len(), Vec::with_capacity(1));
        for extent in &self.extents {
            let length = extent.length.saturating_sub(skipped).min(left);
            if length > 0 {
                found.push(Extent { start: extent.start + skipped as u64, length });
            }
            (skipped, left) = (skipped.saturating_sub(extent.length), left - length);
        }
        found
    }
}
