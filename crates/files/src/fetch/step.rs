//! The work of a fetch that takes time: hashing, and the disk. It runs outside the node's lock.
//!
//! A step owns the sink while it runs, so a fetch has one step at a time.

use std::sync::Arc;

use bytes::Bytes;
use rs2p_base::NodeId;

use super::plan::Plan;
use crate::error::FetchError;
use crate::layout::Layout;
use crate::manifest::{FileHashes, Manifest};
use crate::storage::{Destination, Opened, Sink, Stored};

/// A step returns after about this many bytes, so that a fetch can report progress, and be cancelled.
const STEP_BYTES: usize = 32 << 20;

pub(crate) enum Step {
    /// Parses the manifest, and opens the destination.
    Open(Bytes, Box<dyn Destination>),
    Check(Check),
    /// Verifies parts, and writes the good ones.
    Write(Layout, Box<dyn Sink>, Vec<Part>),
    /// With the entries to leave out.
    Finish(Arc<Manifest>, Box<dyn Sink>, Vec<u32>),
    /// Reports a copy that was found complete.
    Keep(Arc<Manifest>, Stored),
}

pub(crate) enum Outcome {
    /// The check of an earlier copy has to continue.
    Checking(Check),
    Planned(Layout, Box<dyn Sink>, Plan),
    Written(Written),
    /// The destination has the content already.
    Found(Arc<Manifest>, Stored),
    Stored(Arc<Manifest>, Stored),
}

/// A part that has arrived.
pub(crate) struct Part {
    pub(super) index: u32,
    pub(super) holder: NodeId,
    pub(super) pieces: Vec<Bytes>,
    /// Whether another holder has sent the first of them.
    pub(super) is_mixed: bool,
    /// The equal parts that it has not been written to.
    pub(super) places: Vec<u32>,
    /// With these, each of its files is verified and written alone. It then has one place.
    pub(super) hashes: Option<FileHashes>,
}

pub(crate) struct Written {
    pub(super) sink: Box<dyn Sink>,
    pub(super) bytes: u64,
    pub(super) unfinished: Vec<Part>,
    /// Parts with another hash than the layout names.
    pub(super) wrong: Vec<Part>,
    /// The entries of files with another hash than their own.
    pub(super) failed: Vec<u32>,
}

/// Finds the parts that an earlier fetch has not written. Comparing hashes needs no journal, and also holds after
/// a power failure.
pub(crate) struct Check {
    layout: Layout,
    sink: Box<dyn Sink>,
    next: u32,
    missing: Vec<u32>,
    found: u64,
}

impl Step {
    pub(crate) fn run(self) -> Result<Outcome, FetchError> {
        match self {
            Self::Open(manifest, destination) => open(manifest, destination),
            Self::Check(check) => check.run(),
            Self::Write(layout, sink, parts) => write(&layout, sink, parts).map(Outcome::Written),
            Self::Keep(manifest, stored) => Ok(Outcome::Stored(manifest, stored)),
            Self::Finish(manifest, mut sink, failed) => {
                if !failed.into_iter().all(|entry| entry > 0 && sink.omit(entry)) {
                    return Err(FetchError::Changed);
                }
                Ok(Outcome::Stored(manifest, sink.finish()?))
            }
        }
    }
}

fn open(manifest: Bytes, destination: Box<dyn Destination>) -> Result<Outcome, FetchError> {
    let manifest = Arc::new(Manifest::parse(manifest)?);
    let layout = Layout::Stream(manifest.clone());
    Ok(match destination.open(manifest.clone())? {
        Opened::Empty(sink) => {
            let plan = Plan::for_empty(&layout);
            Outcome::Planned(layout, sink, plan)
        }
        Opened::Resumed(sink) => {
            Outcome::Checking(Check { layout, sink, next: 0, missing: Vec::new(), found: 0 })
        }
        Opened::Complete(stored) => Outcome::Found(manifest, stored),
    })
}

fn write(layout: &Layout, sink: Box<dyn Sink>, parts: Vec<Part>) -> Result<Written, FetchError> {
    let mut written =
        Written { sink, bytes: 0, unfinished: Vec::new(), wrong: Vec::new(), failed: Vec::new() };
    for mut part in parts {
        if let (Some(hashes), Layout::Stream(manifest)) = (&part.hashes, layout) {
            let (bytes, offset) = (part.pieces.concat(), layout.offset(part.index));
            for (entry, range, is_right) in hashes.verify(manifest, part.index as usize, &bytes) {
                if is_right {
                    written.sink.write(offset + range.start as u64, &bytes[range])?;
                } else {
                    written.failed.push(entry as u32);
                }
            }
            written.bytes += bytes.len() as u64;
            continue;
        }
        let mut hasher = blake3::Hasher::new();
        for piece in &part.pieces {
            hasher.update(piece);
        }
        if hasher.finalize() != *layout.hash(part.index) {
            written.wrong.push(part);
            continue;
        }
        while written.bytes < STEP_BYTES as u64
            && let Some(place) = part.places.pop()
        {
            let mut offset = layout.offset(place);
            for piece in &part.pieces {
                written.sink.write(offset, piece)?;
                offset += piece.len() as u64;
            }
            written.bytes += layout.length(place) as u64;
        }
        if !part.places.is_empty() {
            written.unfinished.push(part);
        }
    }
    Ok(written)
}

impl Check {
    /// The bytes that were found so far, and those of the stream.
    pub(super) fn progress(&self) -> (u64, u64) {
        (self.found, self.layout.len())
    }

    fn run(mut self) -> Result<Outcome, FetchError> {
        let mut buffer = vec![0; self.layout.part_size()];
        for part in (self.next..self.layout.parts().end).take(STEP_BYTES / buffer.len()) {
            let bytes = &mut buffer[..self.layout.length(part)];
            self.sink.read(self.layout.offset(part), bytes)?;
            if blake3::hash(bytes) == *self.layout.hash(part) {
                self.found += bytes.len() as u64;
            } else {
                self.missing.push(part);
            }
            self.next = part + 1;
        }
        if self.next < self.layout.parts().end {
            return Ok(Outcome::Checking(self));
        }
        let plan = Plan::new(&self.layout, self.missing);
        Ok(Outcome::Planned(self.layout, self.sink, plan))
    }
}
