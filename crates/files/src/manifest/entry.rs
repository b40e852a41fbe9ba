//! One directory, file or link of a manifest.

use std::fmt;
use std::ops::Range;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use super::Manifest;

/// A directory, file or link of a [`Manifest`].
#[derive(Clone, Copy)]
pub struct Entry<'a> {
    manifest: &'a Manifest,
    index: usize,
    record: Record<'a>,
}

/// What an [`Entry`] is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum EntryKind<'a> {
    /// A directory.
    #[default]
    Directory,
    /// A regular file.
    #[non_exhaustive]
    File {
        /// Its size in bytes, with its holes.
        size: u64,
    },
    /// A symbolic link.
    #[non_exhaustive]
    Link {
        /// A relative path with `/` as its separator, which stays within the root.
        target: &'a [u8],
    },
}

impl<'a> Entry<'a> {
    pub(super) fn at(manifest: &'a Manifest, index: usize) -> Self {
        Self { manifest, index, record: manifest.record(manifest.entries[index]) }
    }

    /// Returns the name. Below the root, it need not be UTF-8.
    #[must_use]
    pub const fn name(&self) -> &'a [u8] {
        self.record.header.name
    }

    /// Returns the path below the root, with `/` as its separator. That of the root is empty.
    #[must_use]
    pub fn path(&self) -> Vec<u8> {
        self.lineage().iter().map(Self::name).collect::<Vec<_>>().join(&b'/')
    }

    /// Returns what the entry is.
    #[must_use]
    pub const fn kind(&self) -> EntryKind<'a> {
        self.record.kind
    }

    /// Returns the Unix permission bits, at most `0o777`.
    #[must_use]
    pub const fn mode(&self) -> u32 {
        self.record.header.mode as u32
    }

    /// Returns the modification time, unless this system cannot represent it.
    #[must_use]
    pub fn modified(&self) -> Option<SystemTime> {
        let (seconds, nanos) = self.record.header.modified;
        let whole = Duration::from_secs(seconds.unsigned_abs());
        let second = match seconds {
            0.. => UNIX_EPOCH.checked_add(whole),
            _ => UNIX_EPOCH.checked_sub(whole),
        };
        second?.checked_add(Duration::from_nanos(nanos.into()))
    }

    pub(crate) const fn header(&self) -> Header<'a> {
        self.record.header
    }

    pub(crate) const fn index(&self) -> usize {
        self.index
    }

    /// The index of its directory. The root is its own parent.
    pub(crate) const fn parent(&self) -> usize {
        self.record.header.parent
    }

    /// The entries of its path: from one in the root down to itself.
    pub(crate) fn lineage(&self) -> Vec<Self> {
        let upwards = std::iter::successors(Some(*self), |it| Some(it.manifest.entry(it.parent())));
        let mut all: Vec<_> = upwards.take_while(|it| it.index != 0).collect();
        all.reverse();
        all
    }

    /// The holes of a file, in order.
    pub(crate) fn holes(&self) -> impl Iterator<Item = Range<u64>> + use<'a> {
        self.record.holes()
    }

    /// The ranges of a file that are in the stream, in order.
    pub(crate) fn data(&self) -> impl Iterator<Item = Range<u64>> + use<'a> {
        self.record.data()
    }
}

impl fmt::Debug for Entry<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Entry")
            .field("path", &String::from_utf8_lossy(&self.path()))
            .field("kind", &self.kind())
            .finish_non_exhaustive()
    }
}

/// What all kinds of entries have.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Header<'a> {
    /// The index of its directory; 0 for the root.
    pub(crate) parent: usize,
    pub(crate) name: &'a [u8],
    pub(crate) mode: u16,
    /// Seconds since 1970, and nanoseconds after that second.
    pub(crate) modified: (i64, u32),
}

/// An entry as it is encoded. The parser checks its values.
#[derive(Clone, Copy, Default)]
pub(super) struct Record<'a> {
    pub(super) header: Header<'a>,
    pub(super) kind: EntryKind<'a>,
    /// The start and the end of each hole.
    holes: &'a [[u8; 8]],
}

impl<'a> Record<'a> {
    pub(super) const DIRECTORY: u8 = 0;
    pub(super) const FILE: u8 = 1;
    pub(super) const LINK: u8 = 2;

    /// Reads a record from the front of `input`, unless it is cut off or of an unknown kind.
    pub(super) fn read(input: &mut &'a [u8]) -> Option<Self> {
        let [kind] = take(input)?;
        let header = Header {
            parent: u32::from_be_bytes(take(input)?) as usize,
            mode: u16::from_be_bytes(take(input)?),
            modified: (i64::from_be_bytes(take(input)?), u32::from_be_bytes(take(input)?)),
            name: take_string(input)?,
        };
        let (kind, holes) = match kind {
            Self::DIRECTORY => (EntryKind::Directory, &[][..]),
            Self::FILE => {
                let size = u64::from_be_bytes(take(input)?);
                let length = (u32::from_be_bytes(take(input)?) as usize).checked_mul(16)?;
                (EntryKind::File { size }, input.split_off(..length)?)
            }
            Self::LINK => (EntryKind::Link { target: take_string(input)? }, &[][..]),
            _ => return None,
        };
        Some(Self { header, kind, holes: holes.as_chunks().0 })
    }

    pub(super) fn holes(&self) -> impl Iterator<Item = Range<u64>> + use<'a> {
        let pairs = self.holes.as_chunks().0.iter();
        pairs.map(|[start, end]| u64::from_be_bytes(*start)..u64::from_be_bytes(*end))
    }

    pub(super) fn data(&self) -> impl Iterator<Item = Range<u64>> + use<'a> {
        let size = if let EntryKind::File { size } = self.kind { size } else { 0 };
        let starts = std::iter::once(0).chain(self.holes().map(|hole| hole.end));
        let ends = self.holes().map(|hole| hole.start).chain([size]);
        starts.zip(ends).map(|(start, end)| start..end).filter(|data| !data.is_empty())
    }
}

pub(super) fn take<const N: usize>(input: &mut &[u8]) -> Option<[u8; N]> {
    input.split_off(..N)?.try_into().ok()
}

fn take_string<'a>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::from(u16::from_be_bytes(take(input)?));
    input.split_off(..length)
}
