//! Describes a file or folder in a manifest.

use std::fs::File;
use std::io;
use std::ops::{ControlFlow, Range};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::layout::Layout;
use super::link_target::inner_target;
use super::skipped::{SkipReason, Skipped};
use super::source::{DiskSource, Stamp, cannot_read};
use crate::error::ShareError;
use crate::fs::{
    Found, Kind, Order, Skip, Status, Visitor, Walk, next_data, open_unfollowed, real_path,
};
use crate::manifest::{Builder, Header, Manifest, ManifestError};
use crate::storage::{Progress, Source};

/// A file or folder that is ready to be shared.
#[derive(Debug)]
#[non_exhaustive]
pub struct Scanned {
    /// Its absolute path without links.
    pub path: PathBuf,
    /// Its description.
    pub manifest: Arc<Manifest>,
    /// Reads it, for as long as it is unchanged.
    pub source: Arc<dyn Source>,
    /// What the manifest leaves out.
    pub skipped: Skipped,
}

/// Lists a file or folder, with its hidden files, and hashes its data.
///
/// Links in `path` are followed. Links below it are shared as links, if they stay inside. Each name
/// of a file with hard links is shared as a file. [`Scanned::skipped`] counts everything else.
///
/// `progress` is called often, with a total of 0 while files are listed, and can stop the scan.
///
/// # Errors
/// `path` is unreadable, is neither a file nor a directory, or exceeds a limit of manifests; a file
/// changes during the scan; or `progress` stops it.
pub fn scan(
    path: &Path,
    progress: &mut dyn FnMut(Progress) -> ControlFlow<()>,
) -> Result<Scanned, ShareError> {
    let root = real_path(path).map_err(|error| cannot_read(path, error))?;
    let mut report = |done, total| match progress(Progress { done, total }) {
        ControlFlow::Continue(()) => Ok(()),
        ControlFlow::Break(()) => Err(ShareError::Cancelled),
    };
    let mut listing = Listing {
        root: &root,
        builder: Builder::new(),
        stamps: Vec::new(),
        skipped: Skipped::default(),
        holes_left: MAX_HOLES,
        report: &mut report,
    };
    listing.run()?;
    let Listing { builder, stamps, skipped, .. } = listing;
    let part_size = builder.best_part_size();
    let blank = Arc::new(builder.finish(part_size)?);

    // Hashing reads as serving does, with the same checks.
    let source = DiskSource::new(root.clone(), Layout::unchanged(Arc::clone(&blank)), stamps);
    let mut hashes = Vec::with_capacity(blank.hashes().len());
    report(0, blank.stream_len())?;
    source.hash_parts(|hash, done| {
        hashes.push(hash);
        report(done, blank.stream_len())
    })?;
    let stamps = source.into_stamps();
    let manifest = Arc::new(Arc::unwrap_or_clone(blank).with_hashes(&hashes));
    let source = DiskSource::new(root.clone(), Layout::unchanged(Arc::clone(&manifest)), stamps);
    Ok(Scanned { path: root, manifest, source: Arc::new(source), skipped })
}

/// The entries that are found so far.
struct Listing<'a> {
    root: &'a Path,
    builder: Builder,
    /// One for each entry.
    stamps: Vec<Stamp>,
    skipped: Skipped,
    holes_left: usize,
    report: &'a mut dyn FnMut(u64, u64) -> Result<(), ShareError>,
}

impl Listing<'_> {
    fn run(&mut self) -> Result<(), ShareError> {
        let root = self.root;
        let failed = |error| cannot_read(root, error);
        let status = Status::at(root).map_err(failed)?;
        let name = root.file_name().map_or("root".into(), |name| name.to_string_lossy());
        let header = header(0, name.as_bytes(), &status);
        self.stamps.push(Stamp::of(&status));
        match status.kind {
            Kind::File => self.file(header, root, &open(root).map_err(failed)?, &status).map(drop),
            Kind::Directory => {
                self.builder.directory(header)?;
                WALK.run(root, root, self)
            }
            _ => Err(failed(io::Error::other("it is neither a file nor a directory"))),
        }
    }

    fn file(
        &mut self,
        header: Header<'_>,
        path: &Path,
        file: &File,
        status: &Status,
    ) -> Result<usize, ShareError> {
        let mut holes = Vec::new();
        if status.allocated < status.size {
            holes = find_holes(file, status.size, self.holes_left);
            self.holes_left -= holes.len();
            // Holes are never read, so nothing else would show that they belong to another state.
            let after = Status::of(file).map_err(|error| cannot_read(path, error))?;
            if (after.size, Stamp::of(&after)) != (status.size, Stamp::of(status)) {
                return Err(ShareError::Changed { path: path.to_owned() });
            }
        }
        Ok(self.builder.file(header, status.size, &holes)?)
    }

    /// Adds an entry below the root, and returns its index or the reason for leaving it out.
    fn add(&mut self, found: Found<'_>) -> Result<Result<usize, SkipReason>, ShareError> {
        let Found { dir, parent, name, path, status } = found;
        let header = header(parent, name.as_encoded_bytes(), &status);
        let below = path.strip_prefix(self.root).unwrap_or(path).as_os_str();
        if below.len() > Manifest::MAX_PATH || name.len() > Manifest::MAX_NAME {
            return Ok(Err(SkipReason::TooLong));
        }
        if !cfg!(unix) && name.to_str().is_none() {
            return Ok(Err(SkipReason::InvalidName));
        }
        Ok(match status.kind {
            Kind::Directory => Ok(self.builder.directory(header)?),
            Kind::File => match open(path) {
                Ok(file) => Ok(self.file(header, path, &file, &status)?),
                Err(error) if error.kind() == io::ErrorKind::InvalidFilename => {
                    Err(SkipReason::TooLong)
                }
                Err(_) => Err(SkipReason::Unreadable),
            },
            Kind::Link => {
                let directory = path.parent().unwrap_or(self.root);
                let target = dir.read_link(name).map_err(|_| SkipReason::Unreadable);
                match target.and_then(|target| inner_target(self.root, directory, &target)) {
                    Ok(target) => Ok(self.builder.link(header, &target)?),
                    Err(reason) => Err(reason),
                }
            }
            Kind::Special => Err(SkipReason::NotAFile),
        })
    }
}

impl Visitor for Listing<'_> {
    type Error = ShareError;

    fn enter(&mut self, _: &Path) -> Result<(), ShareError> {
        (self.report)(0, 0)
    }

    fn entry(&mut self, found: Found<'_>) -> Result<Option<usize>, ShareError> {
        if self.stamps.len().is_multiple_of(1024) {
            (self.report)(0, 0)?;
        }
        let added = self.add(found)?;
        match added {
            Ok(_) => self.stamps.push(Stamp::of(&found.status)),
            Err(reason) => self.skipped.add(found.path, reason),
        }
        Ok(added.ok())
    }

    fn skip(&mut self, path: PathBuf, reason: Skip) -> Result<(), ShareError> {
        let reason = match reason {
            // An empty directory is an entry. This walk includes hidden files, and follows no links.
            Skip::Empty | Skip::Hidden | Skip::Outside | Skip::Repeated => return Ok(()),
            Skip::TooMany => return Err(ManifestError::TOO_MANY.into()),
            Skip::Unreadable(error) if path == self.root => return Err(cannot_read(&path, error)),
            Skip::Unreadable(_) => SkipReason::Unreadable,
            Skip::Incomplete => SkipReason::Incomplete,
            Skip::TooDeep => SkipReason::TooLong,
        };
        self.skipped.add(&path, reason);
        Ok(())
    }
}

const fn header<'a>(parent: usize, name: &'a [u8], status: &Status) -> Header<'a> {
    Header { parent, name, mode: status.mode & 0o777, modified: status.modified }
}

/// Opens a file as its source will, so that one unreadable file does not fail the whole scan.
fn open(path: &Path) -> io::Result<File> {
    open_unfollowed(path, File::options().read(true))
}

/// The first `limit` holes of a file, shrunk to the units of a manifest.
fn find_holes(file: &File, size: u64, limit: usize) -> Vec<Range<u64>> {
    let (mut holes, mut offset) = (Vec::new(), 0);
    while offset < size && holes.len() < limit {
        let data = next_data(file, offset..size).unwrap_or(size..size);
        let start = offset.next_multiple_of(Manifest::HOLE_UNIT);
        let cut = if data.is_empty() { 0 } else { data.start % Manifest::HOLE_UNIT };
        holes.extend(Some(start..data.start - cut).filter(|hole| !hole.is_empty()));
        offset = data.end;
    }
    holes
}

const WALK: Walk = Walk {
    order: Order::BreadthFirst,
    follows_links: false,
    hidden: true,
    max_names: Manifest::MAX_ENTRIES,
    max_depth: Manifest::MAX_DEPTH - 1,
};

/// In all files; a quarter of the largest manifest. Further holes count as data.
const MAX_HOLES: usize = 1 << 20;
