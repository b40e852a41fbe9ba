//! Encodes a manifest.

use std::ops::Range;

use super::Manifest;
use super::entry::{Entry, EntryKind, Header, Record};
use super::error::{ManifestError, at_most};
use super::parser::{add_size, check_count, check_length, check_part_size};

/// Takes entries in the order of the manifest. Each method for an entry returns its index.
///
/// It only checks what bounds its memory. The parser validates the result.
pub(crate) struct Builder {
    bytes: Vec<u8>,
    count: usize,
    size: u64,
    stream_len: u64,
}

impl Builder {
    pub(crate) fn new() -> Self {
        Self { bytes: vec![0; HEAD], count: 0, size: 0, stream_len: 0 }
    }

    pub(crate) fn directory(&mut self, header: Header<'_>) -> Result<usize, ManifestError> {
        self.header(Record::DIRECTORY, header)
    }

    pub(crate) fn file(
        &mut self,
        header: Header<'_>,
        size: u64,
        holes: &[Range<u64>],
    ) -> Result<usize, ManifestError> {
        let index = self.header(Record::FILE, header)?;
        self.size = add_size(self.size, size)?;
        self.bytes.extend(size.to_be_bytes());
        self.bytes.extend((holes.len() as u32).to_be_bytes());
        let mut data = size;
        for hole in holes {
            self.bytes.extend(hole.start.to_be_bytes());
            self.bytes.extend(hole.end.to_be_bytes());
            data = data.saturating_sub(hole.end.saturating_sub(hole.start));
        }
        self.stream_len += data;
        Ok(index)
    }

    pub(crate) fn link(
        &mut self,
        header: Header<'_>,
        target: &[u8],
    ) -> Result<usize, ManifestError> {
        let index = self.header(Record::LINK, header)?;
        self.string(target, Manifest::MAX_TARGET, "bytes in the target of a link")?;
        Ok(index)
    }

    /// Adds an entry of another manifest to a directory.
    pub(crate) fn copy(
        &mut self,
        parent: usize,
        entry: &Entry<'_>,
    ) -> Result<usize, ManifestError> {
        let header = Header { parent, ..entry.header() };
        match entry.kind() {
            EntryKind::Directory => self.directory(header),
            EntryKind::File { size } => self.file(header, size, &Vec::from_iter(entry.holes())),
            EntryKind::Link { target } => self.link(header, target),
        }
    }

    /// The smallest part size from 256 KiB that gives at most 2^18 parts, or else the largest.
    pub(crate) fn best_part_size(&self) -> u32 {
        let size = self.stream_len.div_ceil(1 << 18).next_power_of_two();
        size.clamp(256 << 10, Manifest::MAX_PART.into()) as u32
    }

    /// Returns a manifest with blank hashes, for [`Manifest::with_hashes`].
    pub(crate) fn finish(mut self, part_size: u32) -> Result<Manifest, ManifestError> {
        check_part_size(part_size)?;
        self.bytes[..2].copy_from_slice(&Manifest::FORMAT.to_be_bytes());
        self.bytes[2..6].copy_from_slice(&part_size.to_be_bytes());
        self.bytes[6..HEAD].copy_from_slice(&(self.count as u32).to_be_bytes());
        let length = self.bytes.len() as u64 + self.stream_len.div_ceil(part_size.into()) * 32;
        let length = usize::try_from(length).unwrap_or(usize::MAX);
        check_length(length)?;
        self.bytes.resize(length, 0);
        self.bytes.shrink_to_fit();
        Manifest::parse(self.bytes.into())
    }

    fn header(&mut self, kind: u8, header: Header<'_>) -> Result<usize, ManifestError> {
        check_count(self.count + 1)?;
        check_length(self.bytes.len())?;
        self.bytes.push(kind);
        self.bytes.extend((header.parent as u32).to_be_bytes());
        self.bytes.extend(header.mode.to_be_bytes());
        self.bytes.extend(header.modified.0.to_be_bytes());
        self.bytes.extend(header.modified.1.to_be_bytes());
        self.string(header.name, Manifest::MAX_NAME, "bytes in a name")?;
        self.count += 1;
        Ok(self.count - 1)
    }

    fn string(
        &mut self,
        bytes: &[u8],
        limit: usize,
        what: &'static str,
    ) -> Result<(), ManifestError> {
        at_most(bytes.len(), limit, what)?;
        self.bytes.extend((bytes.len() as u16).to_be_bytes());
        self.bytes.extend(bytes);
        Ok(())
    }
}

/// The length of the format number, the part size and the number of entries.
const HEAD: usize = 10;
