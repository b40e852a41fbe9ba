//! Validates an encoded manifest, and builds its index.

use bytes::Bytes;

use super::entry::{EntryKind, Record, take};
use super::error::{ManifestError, at_most};
use super::{Extent, Manifest};

pub(super) fn parse(bytes: Bytes) -> Result<Manifest, ManifestError> {
    check_length(bytes.len())?;
    let mut input = &bytes[..];
    let format = u16::from_be_bytes(take(&mut input).ok_or(ManifestError::Length)?);
    if format != Manifest::FORMAT {
        return Err(ManifestError::Format(format));
    }
    let part_size = u32::from_be_bytes(take(&mut input).ok_or(ManifestError::Length)?);
    check_part_size(part_size)?;
    let count = u32::from_be_bytes(take(&mut input).ok_or(ManifestError::Length)?) as usize;
    check_count(count)?;

    let (mut tree, mut stream) = (Tree::default(), Stream::default());
    let (mut entries, mut name) = (Vec::new(), String::new());
    // There is always a root.
    for index in 0..count.max(1) {
        let invalid = |what| ManifestError::Entry { index, what };
        entries.push((bytes.len() - input.len()) as u32);
        let record = Record::read(&mut input).filter(|_| index < count);
        let record = record.ok_or(invalid("an unknown kind, or is cut off"))?;
        tree.add(&record)?;
        stream.add(index, &record)?;
        if index == 0 {
            let text = str::from_utf8(record.header.name);
            name = text.map_err(|_| invalid("a name that is not UTF-8"))?.to_owned();
        }
    }
    let Stream { mut extents, files, size, length: stream_len } = stream;
    if input.len() as u64 != stream_len.div_ceil(part_size.into()) * 32 {
        return Err(ManifestError::Length);
    }
    entries.shrink_to_fit();
    extents.shrink_to_fit();
    let hashes_at = bytes.len() - input.len();
    Ok(Manifest { bytes, name, part_size, entries, hashes_at, extents, files, size, stream_len })
}

pub(super) fn check_length(length: usize) -> Result<(), ManifestError> {
    at_most(length, Manifest::MAX_BYTES, "bytes of names and hashes")
}

pub(super) fn check_count(count: usize) -> Result<(), ManifestError> {
    if count <= Manifest::MAX_ENTRIES { Ok(()) } else { Err(ManifestError::TOO_MANY) }
}

pub(super) fn check_part_size(size: u32) -> Result<(), ManifestError> {
    match size.is_power_of_two() && (Manifest::MIN_PART..=Manifest::MAX_PART).contains(&size) {
        true => Ok(()),
        false => Err(ManifestError::PartSize(size)),
    }
}

/// The sum of two sizes, if it is within the limit.
pub(super) fn add_size(sum: u64, size: u64) -> Result<u64, ManifestError> {
    let sum = sum.checked_add(size).filter(|sum| *sum <= Manifest::MAX_SIZE);
    sum.ok_or(ManifestError::Limit { what: "bytes in all files", limit: Manifest::MAX_SIZE })
}

/// Checks that the entries form a tree which nothing leads out of.
#[derive(Default)]
struct Tree<'a> {
    /// For each entry, its place if it is a directory.
    directories: Vec<Option<Place>>,
    /// The parent and the name of the latest entry below the root.
    latest: (usize, &'a [u8]),
}

#[derive(Clone, Copy, Default)]
struct Place {
    depth: u16,
    /// The length of its path, with a separator at the end.
    length: u16,
}

impl<'a> Tree<'a> {
    fn add(&mut self, record: &Record<'a>) -> Result<(), ManifestError> {
        let (index, header) = (self.directories.len(), record.header);
        let invalid = |what| ManifestError::Entry { index, what };
        let require = |holds: bool, what| holds.then_some(()).ok_or(invalid(what));
        at_most(header.name.len(), Manifest::MAX_NAME, "bytes in a name")?;
        require(is_name(header.name), "an empty name, `.`, `..`, or a name with `/` or NUL")?;
        require(header.mode <= 0o777, "other mode bits than permissions")?;
        require(header.modified.1 < 1_000_000_000, "an invalid time")?;

        let mut place = Place::default();
        if index == 0 {
            require(header.parent == 0, "a parent")?;
        } else {
            let parent = self.directories.get(header.parent).copied().flatten();
            let parent = parent.ok_or(invalid("a parent that is not an earlier directory"))?;
            let key = (header.parent, header.name);
            require(self.latest < key, "a name that is repeated or out of order")?;
            self.latest = key;
            let length = usize::from(parent.length) + header.name.len();
            at_most(length, Manifest::MAX_PATH, "bytes in a path")?;
            place = Place { depth: parent.depth + 1, length: length as u16 + 1 };
            at_most(place.depth.into(), Manifest::MAX_DEPTH, "names in a path")?;
        }
        if let EntryKind::Link { target } = record.kind {
            at_most(target.len(), Manifest::MAX_TARGET, "bytes in the target of a link")?;
            let room = usize::from(place.depth).checked_sub(1);
            let is_inner = room.is_some_and(|room| is_inner_target(target, room));
            require(is_inner, "a link target that could lead out of the root")?;
        }
        self.directories.push((record.kind == EntryKind::Directory).then_some(place));
        Ok(())
    }
}

fn is_name(name: &[u8]) -> bool {
    !matches!(name, b"" | b"." | b"..") && !name.contains(&b'/') && !name.contains(&0)
}

/// Whether a target is `.`, or at most `room` times `..` followed by names.
///
/// A `..` after a name is refused even where it seems to stay inside: the name could be another
/// link. A leading one is safe, because the ancestors of a link are real directories.
fn is_inner_target(target: &[u8], room: usize) -> bool {
    let steps = || target.split(|byte| *byte == b'/');
    let ups = steps().take_while(|step| *step == b"..").count();
    target == b"." || ups <= room && steps().skip(ups).all(is_name)
}

/// Lays out the data of the files.
#[derive(Default)]
struct Stream {
    extents: Vec<Extent>,
    files: u64,
    size: u64,
    length: u64,
}

impl Stream {
    fn add(&mut self, index: usize, record: &Record<'_>) -> Result<(), ManifestError> {
        let EntryKind::File { size } = record.kind else { return Ok(()) };
        self.files += 1;
        self.size = add_size(self.size, size)?;
        let is_aligned = |offset: u64| offset.is_multiple_of(Manifest::HOLE_UNIT);
        let mut earliest = 0;
        for hole in record.holes() {
            let is_in_order = earliest <= hole.start && hole.start < hole.end && hole.end <= size;
            if !(is_in_order
                && is_aligned(hole.start)
                && (is_aligned(hole.end) || hole.end == size))
            {
                return Err(ManifestError::Entry { index, what: "an invalid hole" });
            }
            earliest = hole.end + 1;
        }
        for data in record.data() {
            let entry = index as u32;
            self.extents.push(Extent { in_stream: self.length, in_file: data.start, entry });
            self.length += data.end - data.start;
        }
        Ok(())
    }
}
