//! The pages of redb's trees, read without redb. It verifies them only at an opening, and then reads all or nothing.
//!
//! The offsets are those of redb's file format 3.

use twox_hash::XxHash3_128;

use super::{FORMATS, REGION_PAGES};
use crate::body::DATABASE_HEADER;
use crate::current::LOG_BYTES;
use crate::header::HEADER_BYTES;
use crate::layout::pages::PAGE;

/// Reads so many bytes from a place of the file. What is missing or unreadable is zero, and so fails its checksum.
pub(crate) type Source<'a> = &'a dyn Fn(u64, usize) -> Vec<u8>;
/// The number of a page and its XXH3 checksum.
pub(crate) type Link = Vec<u8>;
/// A key, and the place of its value.
pub(crate) type Row = (Vec<u8>, Extent);
/// The sizes of the keys and of the values of a table, if they are fixed.
pub(crate) type Widths = [Option<usize>; 2];

/// A part of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Extent {
    pub(crate) start: u64,
    pub(crate) length: usize,
}

pub(crate) enum Page {
    Branch(Vec<Link>),
    Leaf(Vec<Row>),
}

/// The latest of the header's two commits that is whole.
pub(crate) struct Commit<'a> {
    source: Source<'a>,
    region: u64,
    directory: Link,
    /// Otherwise the other one may be later.
    pub(crate) are_both_whole: bool,
}

impl<'a> Commit<'a> {
    pub(crate) fn latest(source: Source<'a>) -> Option<Self> {
        let header = source(DATABASE, DATABASE_HEADER);
        let commits = FORMATS.iter().map(|at| &header[*at..][..128]);
        let commits: Vec<_> = commits.filter(|it| has_checksum(&it[..112], &it[112..])).collect();
        let directory = commits.iter().max_by_key(|it| number(it, 104))?[8..32].to_vec();
        let region = offset(&header, REGION_PAGES)? as u64;
        Some(Self { source, region, directory, are_both_whole: commits.len() == 2 })
    }

    /// The root of a table: one link, or none if it is empty. `None` if it is lost.
    pub(crate) fn roots(&self, name: &str) -> Option<Vec<Link>> {
        let mut rows = Vec::new();
        self.walk(&self.directory, [None, None], &mut rows);
        // A type, the number of rows, whether there is a root, and its link.
        let table = (self.source)(rows.iter().find(|it| it.0 == name.as_bytes())?.1.start, 34);
        Some(if table[0] != 0 && table[9] == 0 { Vec::new() } else { vec![table[10..].to_vec()] })
    }

    /// Adds the rows of the whole leaves below a link, and returns whether none is lost.
    pub(crate) fn walk(&self, link: &Link, widths: Widths, rows: &mut Vec<Row>) -> bool {
        match self.page(link, widths) {
            Some(Page::Branch(links)) => {
                links.iter().filter(|link| !self.walk(link, widths, rows)).count() == 0
            }
            Some(Page::Leaf(found)) => {
                rows.extend(found);
                true
            }
            None => false,
        }
    }

    /// `None` if it is damaged.
    pub(crate) fn page(&self, link: &Link, widths: Widths) -> Option<Page> {
        let (place, sum) = (number(link, 0)?, link.get(8..)?);
        let order = Some(place >> 59).filter(|order| *order <= MAX_ORDER)?;
        let index = (place >> 20 & 0xf_ffff) * self.region + (place << order & 0xf_ffff);
        let start = (1 + index).checked_mul(PAGE as u64)?.checked_add(DATABASE)?;
        let page = (self.source)(start, PAGE << order);
        if page[0] == LEAF {
            let (rows, end) = leaf(&page, start, widths)?;
            return has_checksum(&page[..end], sum).then_some(Page::Leaf(rows));
        }
        // A head, the checksums of the children, their numbers, the ends of the keys, and the keys.
        let (keys, children) = (count(&page), count(&page) + 1);
        let end = match widths[0] {
            Some(width) => 8 + 24 * children + width * keys,
            None => offset(&page, 8 + 24 * children + 4 * keys.checked_sub(1)?)?,
        };
        let page = page.get(..end).filter(|page| has_checksum(page, sum))?;
        let (sums, places) = page.get(8..8 + 24 * children)?.split_at(16 * children);
        let links = places.chunks(8).zip(sums.chunks(16));
        Some(Page::Branch(links.map(|(place, sum)| [place, sum].concat()).collect()))
    }
}

pub(crate) fn number(bytes: &[u8], at: usize) -> Option<u64> {
    Some(u64::from_le_bytes(*bytes.get(at..)?.first_chunk()?))
}

/// The rows of a leaf, and its length. It has a head, the ends of keys and values without a fixed size, all keys,
/// and all values.
pub(crate) fn leaf(page: &[u8], start: u64, widths: Widths) -> Option<(Vec<Row>, usize)> {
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

pub(crate) const DATABASE: u64 = (HEADER_BYTES + LOG_BYTES) as u64;
pub(crate) const NUMBERED: Widths = [Some(8), None];
pub(crate) const LEAF: u8 = 1;
/// Pages of up to 16 MiB.
const MAX_ORDER: u64 = 12;
/// The tables of the current format.
pub(crate) const TABLES: [(&str, Widths); 4] = [
    ("state", [Some(1), Some(48)]),
    ("index", [None, Some(8)]),
    ("chunks", NUMBERED),
    ("pages", NUMBERED),
];
