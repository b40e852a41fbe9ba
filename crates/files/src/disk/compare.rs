//! Finds out whether a path has exactly the content of a manifest.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;

use rs2p_fs::{Access, Dir, Kind, next_data, read_at};

use super::layout::Layout;
use super::rules::Rules;
use super::source::{DiskSource, Stamp};
use super::tree::Tree;
use crate::error::ShareError;
use crate::manifest::{Entry, EntryKind, Manifest};

/// The source at `path` and its number of renamed entries, if it has the entries and the data of
/// the manifest and nothing else, and its programs are executable. Times and other modes may differ.
pub(super) fn equal_copy(path: &Path, manifest: &Arc<Manifest>) -> Option<(DiskSource, u64)> {
    let mut tree = Tree::new(Dir::open(path.parent()?).ok()?, path.file_name()?);
    let layout = Layout::new(Arc::clone(manifest), Rules::assumed(path));
    // Names and sizes tell most folders apart, so no data is read before all of them agree.
    let stamps = manifest.entries().map(|entry| stamp_if_equal(&mut tree, &layout, &entry));
    let stamps = stamps.collect::<Option<_>>()?;
    let renamed = layout.renamed();
    let source = DiskSource::new(path.to_owned(), layout, stamps);
    let compare = |manifest: &Manifest, index: usize, bytes: &[u8]| {
        (blake3::hash(bytes) == manifest.hashes()[index]).then_some(()).ok_or(ShareError::Cancelled)
    };
    source.read_parts(compare).ok()?;
    Some((source, renamed))
}

fn stamp_if_equal(tree: &mut Tree, layout: &Layout, entry: &Entry<'_>) -> Option<Stamp> {
    let (dir, name) = tree.place(layout, entry).ok()?;
    let status = dir.status(&name).ok()?;
    let is_equal = match (entry.kind(), status.kind) {
        (EntryKind::Directory, Kind::Directory) => {
            let count = layout.manifest().children(entry.index()).len();
            dir.dir(&name).ok()?.names().ok()?.take(count + 1).count() == count
        }
        (EntryKind::File { size }, Kind::File) => {
            let lacks_execute = cfg!(unix) && entry.mode() & !u32::from(status.mode) & 0o100 != 0;
            let has_holes = entry.holes().next().is_some();
            size == status.size
                && !lacks_execute
                && (!has_holes
                    || holes_are_zero(&dir.file(&name, Access::Read).ok()?, entry).ok()?)
        }
        (EntryKind::Link { target }, Kind::Link) => {
            dir.read_link(&name).ok()? == layout.target(entry, target).0
        }
        _ => false,
    };
    is_equal.then(|| Stamp::of(&status))
}

/// Whether a file has only zeros where its entry has holes. No hash covers these bytes.
pub(super) fn holes_are_zero(file: &File, entry: &Entry<'_>) -> io::Result<bool> {
    let mut buffer = Vec::new();
    for mut hole in entry.holes() {
        while let Some(data) = next_data(file, hole.clone()) {
            buffer.resize((data.end - data.start).min(256 << 10) as usize, 0);
            read_at(file, data.start, &mut buffer)?;
            if buffer.iter().fold(0, |bits, byte| bits | byte) != 0 {
                return Ok(false);
            }
            hole.start = data.start + buffer.len() as u64;
        }
    }
    Ok(true)
}
