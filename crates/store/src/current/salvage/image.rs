//! A damaged file, and the trees of redb in it. redb itself reads either all of a file or nothing.
//!
//! The offsets are those of redb's file format 3. A *link* is the number of a page and its XXH3 checksum.

use std::fs::{self, File, TryLockError};
use std::io::{Read as _, Seek as _, SeekFrom};
use std::ops::Range;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use twox_hash::XxHash3_128;

use crate::body::DATABASE_HEADER;
use crate::current::LOG_BYTES;
use crate::database::{FORMATS, REGION_PAGES};
use crate::error::StoreError;
use crate::header::HEADER_BYTES;
use crate::layout::pages::PAGE;

/// A file that is open only for reading.
#[derive(Debug)]
pub(super) struct Image {
    file: Mutex<File>,
    pub(super) length: u64,
}

/// A part of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Extent {
    pub(super) start: u64,
    pub(super) length: usize,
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

/// A key, and the place of its value.
type Row = (Vec<u8>, Extent);
/// The sizes of the keys and of the values of a table, if they are fixed.
type Widths = [Option<usize>; 2];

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
        let header = self.read(DATABASE, DATABASE_HEADER);
        let commits = FORMATS.iter().map(|at| &header[*at..][..128]);
        let commits: Vec<_> = commits.filter(|it| has_checksum(&it[..112], &it[112..])).collect();
        let Some(latest) = commits.iter().max_by_key(|it| number(it, 104)) else {
            return Tables::default();
        };
        let region = offset(&header, REGION_PAGES).unwrap_or(0) as u64;
        let tree = |link: &[u8], widths| {
            let mut rows = Vec::new();
            let is_whole = self.walk(region, link, widths, &mut rows).is_some();
            Table { rows, is_whole }
        };
        let directory = tree(&latest[8..32], [None, None]).rows;
        let table = |name: &str, widths| {
            let row = directory.iter().find(|it| it.0 == name.as_bytes());
            // A type, the number of rows, whether there is a root, and its link.
            match row.map(|it| self.read(it.1.start, 34)) {
                Some(it) if it[0] != 0 && it[9] == 0 => Table { rows: Vec::new(), is_whole: true },
                Some(it) => tree(&it[10..], widths),
                None => Table::default(),
            }
        };
        let checkpoint = table("state", [Some(1), Some(48)]).rows.first().and_then(|(_, state)| {
            let state = self.read(state.start, state.length);
            let [salt, checkpoint, _, _, first, next] =
                std::array::from_fn(|at| number(&state, 8 * at));
            let first_tag = salt?.wrapping_add(checkpoint? << 32);
            Some(Checkpoint { first_tag, chunks: first?..next? })
        });
        if commits.len() < 2 && checkpoint.as_ref().map(|it| it.first_tag) != first_tag {
            return Tables::default();
        }
        let (pages, chunks) = (table("pages", NUMBERED), table("chunks", NUMBERED));
        Tables { index: table("index", [None, Some(8)]), pages, chunks, checkpoint }
    }

    /// The rows of all pages that look like leaves with pieces or chunks, also of freed and damaged ones.
    pub(super) fn scan(&self) -> impl Iterator<Item = Row> {
        let starts = (DATABASE..self.length).step_by(PAGE);
        let leaves = starts.filter(|start| self.read(*start, 1) == [LEAF]);
        // A piece between two short ones can make a leaf larger than a page.
        leaves.filter_map(|at| leaf(&self.read(at, 2 * PAGE), at, NUMBERED)).flat_map(|it| it.0)
    }

    /// Adds the rows of the whole leaves below a link. `None` if some are lost.
    fn walk(&self, region: u64, link: &[u8], widths: Widths, rows: &mut Vec<Row>) -> Option<()> {
        let (place, sum) = (number(link, 0)?, link.get(8..)?);
        let order = Some(place >> 59).filter(|order| *order <= MAX_ORDER)?;
        let index = (place >> 20 & 0xf_ffff) * region + (place << order & 0xf_ffff);
        let start = (1 + index).checked_mul(PAGE as u64)?.checked_add(DATABASE)?;
        let page = self.read(start, PAGE << order);
        if page[0] == LEAF {
            let (found, end) = leaf(&page, start, widths)?;
            return has_checksum(&page[..end], sum).then(|| rows.extend(found));
        }
        // A head, the checksums of the children, their numbers, the ends of the keys, and the keys.
        let (keys, children) = (count(&page), count(&page) + 1);
        let end = match widths[0] {
            Some(width) => 8 + 24 * children + width * keys,
            None => offset(&page, 8 + 24 * children + 4 * keys.checked_sub(1)?)?,
        };
        let page = page.get(..end).filter(|page| has_checksum(page, sum))?;
        let (sums, places) = page.get(8..8 + 24 * children)?.split_at(16 * children);
        let mut is_whole = true;
        for (place, sum) in places.chunks(8).zip(sums.chunks(16)) {
            is_whole &= self.walk(region, &[place, sum].concat(), widths, rows).is_some();
        }
        is_whole.then_some(())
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

pub(super) fn number(bytes: &[u8], at: usize) -> Option<u64> {
    Some(u64::from_le_bytes(*bytes.get(at..)?.first_chunk()?))
}

/// The rows of a leaf, and its length. It has a head, the ends of keys and values without a fixed size, all keys,
/// and all values.
fn leaf(page: &[u8], start: u64, widths: Widths) -> Option<(Vec<Row>, usize)> {
    let count = count(page);
    let mut at = 4 + 4 * count * widths.iter().filter(|it| it.is_none()).count();
    let (mut ends, mut parts) = ((4..).step_by(4), Vec::new());
    for width in widths.into_iter().flat_map(|width| std::iter::repeat_n(width, count)) {
        let end = width.map(|width| at + width).or_else(|| offset(page, ends.next()?))?;
        parts.push((start + at as u64, page.get(at..end)?));
        at = end;
    }
    let rows = parts.iter().zip(&parts[count..]).map(|((_, key), (start, value))| {
        (key.to_vec(), Extent { start: *start, length: value.len() })
    });
    Some((rows.collect(), at))
}

fn count(page: &[u8]) -> usize {
    u16::from_le_bytes([page[2], page[3]]).into()
}

fn offset(bytes: &[u8], at: usize) -> Option<usize> {
    Some(u32::from_le_bytes(*bytes.get(at..)?.first_chunk()?) as usize)
}

fn has_checksum(bytes: &[u8], sum: &[u8]) -> bool {
    XxHash3_128::oneshot(bytes).to_le_bytes() == sum
}

const DATABASE: u64 = (HEADER_BYTES + LOG_BYTES) as u64;
const NUMBERED: Widths = [Some(8), None];
const LEAF: u8 = 1;
/// Pages of up to 16 MiB.
const MAX_ORDER: u64 = 12;
