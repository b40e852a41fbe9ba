//! Selects the files of shared directories that can be shared.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf, absolute};

use rs2p_files::fs::{Found, Kind, Order, Skip, Status, Visitor, Walk};

use super::file_name::INCOMPLETE;
use super::scan::{Notes, ScanConfig, ScanRoot, SkipReason};
use super::shared_file::Timestamps;

/// A file that can be shared.
pub(super) struct Candidate {
    pub(super) path: PathBuf,
    pub(super) size: u64,
    pub(super) times: Timestamps,
}

/// The files in the order of Bytestag: those of a directory, sorted, then those of its
/// subdirectories, sorted. `on_directory` is called for each directory, and may end the walk.
pub(super) fn candidates(
    roots: &[ScanRoot],
    config: &ScanConfig,
    notes: &mut Notes,
    mut on_directory: impl FnMut(&Path, usize) -> bool,
) -> Option<Vec<Candidate>> {
    let (candidates, paths) = (Vec::new(), BTreeSet::new());
    let mut selection =
        Selection { config, notes, on_directory: &mut on_directory, candidates, paths };
    for root in roots {
        let walk = Walk {
            order: Order::DepthFirst,
            follows_links: true,
            hidden: root.hidden,
            incomplete: &[INCOMPLETE],
            max_names: config.max_files,
            max_depth: config.max_depth,
        };
        let path = absolute(&root.path).unwrap_or_else(|_| root.path.clone());
        match Status::at(&path).and_then(|status| Ok((status, fs::canonicalize(&path)?))) {
            Ok((status, real)) if status.kind == Kind::Directory => {
                walk.run(&path, &real, &mut selection).ok()?;
            }
            Ok((status, _)) => selection.file(path, &status),
            Err(error) => selection.notes.add(path, error.into()),
        }
    }
    Some(selection.candidates)
}

struct Selection<'a> {
    config: &'a ScanConfig,
    notes: &'a mut Notes,
    on_directory: &'a mut dyn FnMut(&Path, usize) -> bool,
    candidates: Vec<Candidate>,
    paths: BTreeSet<PathBuf>,
}

/// The caller has ended the walk.
struct Cancelled;

impl Selection<'_> {
    fn file(&mut self, path: PathBuf, status: &Status) {
        let (size, limit) = (status.size, self.config.max_size());
        if self.paths.contains(&path) {
            // Another root, which lies in this one or around it, led here first.
            return;
        }
        if status.kind != Kind::File {
            self.notes.add(path, SkipReason::NotAFile);
        } else if size > limit {
            self.notes.add(path, SkipReason::TooLarge { size, limit });
        } else if self.candidates.len() >= self.config.max_files {
            self.notes.add(path, SkipReason::TooMany { limit: self.config.max_files });
        } else {
            self.paths.insert(path.clone());
            self.candidates.push(Candidate { path, size, times: Timestamps::of(status) });
        }
    }
}

impl Visitor for Selection<'_> {
    type Error = Cancelled;

    fn enter(&mut self, path: &Path) -> Result<(), Cancelled> {
        (self.on_directory)(path, self.candidates.len()).then_some(()).ok_or(Cancelled)
    }

    fn entry(&mut self, found: Found<'_>) -> Result<Option<usize>, Cancelled> {
        if found.status.kind == Kind::Directory {
            return Ok(Some(0));
        }
        self.file(found.path.to_owned(), &found.status);
        Ok(None)
    }

    fn skip(&mut self, path: PathBuf, reason: Skip) -> Result<(), Cancelled> {
        let reason = match reason {
            Skip::Hidden => SkipReason::Hidden,
            Skip::Outside => SkipReason::Outside,
            Skip::Repeated => SkipReason::Repeated,
            Skip::Empty => SkipReason::EmptyDirectory,
            Skip::Incomplete => SkipReason::Incomplete,
            Skip::TooDeep => SkipReason::TooDeep { limit: self.config.max_depth },
            Skip::TooMany => SkipReason::TooMany { limit: self.config.max_files },
            Skip::Unreadable(error) => error.into(),
        };
        self.notes.add(path, reason);
        Ok(())
    }
}
