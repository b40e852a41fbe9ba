//! The log: a fixed part of the file with the writes since the last checkpoint, one frame each.
//!
//! ```text
//! frame = tag (8 bytes), length (4), checksum (4), changes, padding to a multiple of 8
//! ```
//!
//! After a crash, a damaged frame would look like one that was never completed, and be undone silently. A *tag* tells
//! them apart: it is written only when everything before its offset is on the disk. It encodes that offset and the
//! number of the checkpoint, hidden by a secret so that no value can imitate it.
//!
//! | tag | is written | opening reports damage if |
//! | --- | --- | --- |
//! | behind the last frame | after each sync | it follows a frame that cannot be read |
//! | in the last bytes of the log | after the first frame in each page | the frames end before its offset: a page is lost with its tags |
//! | at the beginning | with the file | it is zero: the whole log may be lost |
//!
//! No tag costs a sync of its own, and an intact frame needs none to survive.

use std::io;

use super::op::Op;
use crate::file::StoreFile;
use crate::header::HEADER_BYTES;
use crate::layout::pages::PAGE;

#[derive(Debug)]
pub(super) struct Log {
    file: StoreFile,
    salt: u64,
    checkpoint: u32,
    end: usize,
    /// Whether the next frame's tag is written.
    is_tagged: bool,
    /// The used pages, according to the tag at [`EXTENT`].
    pages: usize,
}

/// The changes of a frame, behind room for its head.
pub(super) struct Draft(Vec<u8>);

impl Draft {
    pub(super) fn with_room(bytes: usize) -> Self {
        let mut frame = Vec::with_capacity(HEAD + bytes);
        frame.resize(HEAD, 0);
        Self(frame)
    }

    pub(super) fn push(&mut self, op: Op<'_>) {
        op.encode(&mut self.0);
    }

    /// The bytes of its changes.
    pub(super) fn len(&self) -> usize {
        self.0.len() - HEAD
    }
}

impl Log {
    /// Allocates its part of a new file, so that a sync has no metadata to write.
    pub(super) fn reserve(file: &StoreFile, salt: u64) -> io::Result<()> {
        // After one large write, Linux would cache it in large pages, and count a whole one as written for each frame.
        (0..LOG_BYTES as u64)
            .step_by(PAGE)
            .try_for_each(|at| file.write(START + at, &[0; PAGE]))?;
        file.write(START, &Self::new(file, salt, 0).tag(0, 0))
    }

    fn new(file: &StoreFile, salt: u64, checkpoint: u32) -> Self {
        Self { file: file.clone(), salt, checkpoint, end: 0, is_tagged: false, pages: 0 }
    }

    /// Passes on the changes since a checkpoint.
    pub(super) fn open(
        file: &StoreFile,
        salt: u64,
        checkpoint: u32,
        mut apply: impl FnMut(Op<'_>),
    ) -> Result<Self, redb::Error> {
        let mut log = Self::new(file, salt, checkpoint);
        let mut bytes = vec![0; LOG_BYTES];
        file.read(START, &mut bytes)?;
        if bytes[..TAG] == [0; TAG] {
            return Err(redb::Error::Corrupted("its log has been erased".into()));
        }
        while let Some(mut changes) = log.frame(&bytes[log.end..]) {
            log.end += framed(changes.len());
            std::iter::from_fn(|| Op::take(&mut changes)).for_each(&mut apply);
        }
        for (word, at) in bytes.as_chunks::<TAG>().0.iter().zip((0..).step_by(TAG)) {
            let tag = log.tag(checkpoint, at);
            if at > log.end && (*word == tag || bytes[EXTENT..] == tag)
                || *word == log.tag(checkpoint.wrapping_add(1), at)
            {
                return Err(redb::Error::Corrupted("a write that was complete has changed".into()));
            }
        }
        log.write_tag();
        Ok(log)
    }

    pub(super) fn has_room(&self, bytes: usize) -> bool {
        self.end + framed(bytes) + TAG <= LOG_BYTES - PAGE
    }

    /// A number that rises with each write.
    pub(super) fn position(&self) -> u64 {
        u64::from(self.checkpoint) << 32 | self.end as u64
    }

    /// Whether the file still has what was written last.
    pub(super) fn is_ours(&self) -> io::Result<bool> {
        let tag = self.tag(self.checkpoint, self.end);
        Ok(!self.is_tagged || self.file.has(self.offset(), &tag)?)
    }

    /// Makes changes durable.
    pub(super) fn append(&mut self, draft: Draft) -> io::Result<()> {
        let (length, Draft(mut frame)) = (draft.len(), draft);
        let (head, changes) = frame.split_at_mut(HEAD);
        let tag = self.tag(self.checkpoint, self.end);
        head[..TAG].copy_from_slice(&tag);
        head[TAG..TAG + 4].copy_from_slice(&(length as u32).to_le_bytes());
        head[TAG + 4..].copy_from_slice(&checksum(tag, changes).to_le_bytes());
        if let Err(error) = self.file.write(self.offset(), &frame).and_then(|()| self.file.sync()) {
            // The system can show a frame that it will never write.
            let _ = self.file.write(self.offset() + TAG as u64, &[0; HEAD - TAG]);
            return Err(error);
        }
        // A page in which this frame has only zeros could be lost without breaking the frame.
        let last = self.end + frame.iter().rposition(|byte| *byte != 0).unwrap_or(0);
        self.end += framed(length);
        self.write_tag();
        self.write_extent(last / PAGE + 1);
        Ok(())
    }

    /// Pages of the database have moved, so an earlier copy of the file must not pass for [ours](Self::is_ours).
    pub(super) fn advance(&mut self) -> io::Result<()> {
        if self.has_room(0) { self.append(Draft::with_room(0)) } else { Ok(()) }
    }

    /// A checkpoint with all its changes is on the disk.
    pub(super) fn restart(&mut self, checkpoint: u32) {
        *self = Self::new(&self.file, self.salt, checkpoint);
        self.write_tag();
    }

    /// Without a sync: it survives a kill at once, and a power cut when the system has written it.
    fn write_tag(&mut self) {
        let tag = self.tag(self.checkpoint, self.end);
        self.is_tagged = self.file.write(self.offset(), &tag).is_ok();
    }

    /// If it fails, the next frame repeats it.
    fn write_extent(&mut self, pages: usize) {
        let tag = self.tag(self.checkpoint, self.end);
        if pages > self.pages && self.file.write(START + EXTENT as u64, &tag).is_ok() {
            self.pages = pages;
        }
    }

    /// The changes of the next frame, if it is whole.
    fn frame<'a>(&self, bytes: &'a [u8]) -> Option<&'a [u8]> {
        let (tag, changes) = whole_frame(bytes)?;
        (tag == self.tag(self.checkpoint, self.end)).then_some(changes)
    }

    fn tag(&self, checkpoint: u32, at: usize) -> [u8; TAG] {
        self.salt.wrapping_add(u64::from(checkpoint) << 32 | at as u64).to_le_bytes()
    }

    fn offset(&self) -> u64 {
        START + self.end as u64
    }
}

/// A frame of any checkpoint.
pub(super) struct Frame<'a> {
    /// The tag at the beginning of its log, which identifies the checkpoint.
    pub(super) first_tag: u64,
    pub(super) place: std::ops::Range<usize>,
    pub(super) changes: &'a [u8],
}

/// All frames in the bytes of a log, also those behind damage.
pub(super) fn whole_frames(bytes: &[u8]) -> impl Iterator<Item = Frame<'_>> {
    let mut end = 0;
    std::iter::from_fn(move || {
        let mut offsets = (end..bytes.len()).step_by(TAG);
        let (at, (tag, changes)) = offsets.find_map(|at| Some((at, whole_frame(&bytes[at..])?)))?;
        end = at + framed(changes.len());
        let first_tag = u64::from_le_bytes(tag).wrapping_sub(at as u64);
        Some(Frame { first_tag, place: at..end, changes })
    })
}

/// Whether the tags show that nothing was written after the offset `end`.
pub(super) fn ends_at(bytes: &[u8], first_tag: u64, end: usize) -> bool {
    let tag = |at: usize| first_tag.wrapping_add(at as u64).to_le_bytes();
    let is_tagged = |at: usize| bytes[at..].starts_with(&tag(at));
    let mut later = (end + TAG..LOG_BYTES).step_by(TAG);
    is_tagged(end) && !later.any(|at| is_tagged(at) || bytes[EXTENT..] == tag(at))
}

/// The tag and the changes of the frame with which the bytes begin.
fn whole_frame(bytes: &[u8]) -> Option<([u8; TAG], &[u8])> {
    let (tag, rest) = bytes.split_first_chunk::<TAG>()?;
    let (length, rest) = rest.split_first_chunk()?;
    let (sum, rest) = rest.split_first_chunk()?;
    let changes = rest.get(..u32::from_le_bytes(*length) as usize)?;
    (u32::from_le_bytes(*sum) == checksum(*tag, changes)).then_some((*tag, changes))
}

fn framed(bytes: usize) -> usize {
    (HEAD + bytes).next_multiple_of(TAG)
}

fn checksum(tag: [u8; TAG], changes: &[u8]) -> u32 {
    super::checksum(&[&tag, changes])
}

pub(crate) const LOG_BYTES: usize = 256 << 10;
const START: u64 = HEADER_BYTES as u64;
const TAG: usize = 8;
const HEAD: usize = 16;
/// The place of the tag that tells how far the log is used. No frame enters its page.
const EXTENT: usize = LOG_BYTES - TAG;
