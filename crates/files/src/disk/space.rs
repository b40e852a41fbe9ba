//! Refuses a manifest that does not fit on the disk.

use std::path::Path;

use rs2p_fs::Space;

use crate::error::FetchError;
use crate::manifest::{EntryKind, Manifest};

/// What a copy takes, or what a part of it has taken.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Usage {
    pub(super) bytes: u64,
    pub(super) inodes: u64,
}

/// The unit in which files take room.
pub(super) fn block_of(space: &Space) -> u64 {
    // Network file systems report the size of their requests as that of a block.
    space.block.clamp(512, 64 << 10)
}

/// Fails if the rest of a copy exceeds the free `space` of `directory`. A file system that reports
/// no size passes.
pub(super) fn check_space(
    (directory, space): (&Path, Option<Space>),
    manifest: &Manifest,
    has_holes: bool,
    staged: Usage,
) -> Result<(), FetchError> {
    let Some(space) = space.filter(|space| space.all > 0) else { return Ok(()) };
    let check = |needed, free, unit| match needed <= free {
        true => Ok(()),
        false => Err(FetchError::NoSpace { path: directory.to_owned(), needed, free, unit }),
    };
    let block = block_of(&space);
    let mut needed = bytes_of(manifest, block, has_holes).saturating_sub(staged.bytes);
    if needed > space.free && has_holes {
        needed = needed.saturating_sub(unwritten(manifest, block));
    }
    check(needed, space.free, "bytes")?;
    let inodes = (manifest.entries().len() as u64).saturating_sub(staged.inodes);
    check(inodes, space.inodes.unwrap_or(u64::MAX), "inodes")
}

/// The blocks that the data touches, one for each directory and link, and the names.
fn bytes_of(manifest: &Manifest, block: u64, has_holes: bool) -> u64 {
    let sizes = manifest.entries().map(|entry| {
        let blocks = match entry.kind() {
            EntryKind::File { .. } if has_holes => {
                let mut counted = 0;
                let ranges = entry.data().map(|data| {
                    let first = (data.start / block).max(counted);
                    counted = data.end.div_ceil(block);
                    counted - first
                });
                ranges.sum()
            }
            EntryKind::File { size } => size.div_ceil(block),
            _ => 1,
        };
        blocks * block + entry.name().len() as u64 + DIRECTORY_ENTRY
    });
    sizes.sum()
}

/// The bytes of whole blocks in parts of zeros, which a fetch does not write.
fn unwritten(manifest: &Manifest, block: u64) -> u64 {
    let size = manifest.part_size();
    let zeros: [u8; 32] = blake3::hash(&vec![0; size as usize]).into();
    let runs = manifest.hashes().chunk_by(|a, b| a == b).filter(|run| run[0] == zeros);
    runs.map(|run| (run.len() as u64 * u64::from(size)).saturating_sub(block)).sum()
}

/// The bytes beside its name that an entry takes in its directory.
const DIRECTORY_ENTRY: u64 = 16;
