//! Lists the files in shared directories without opening them.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::fs::{self, Metadata};
use std::io;
use std::path::{Path, PathBuf, absolute};

use super::file_name::INCOMPLETE;
use super::scan::{Notes, ScanConfig, ScanRoot, SkipReason};
use super::shared_file::Timestamps;

/// A file that can be shared.
pub(super) struct Candidate {
    pub(super) path: PathBuf,
    pub(super) size: u64,
    pub(super) times: Timestamps,
}

pub(super) struct Walk<'a> {
    config: &'a ScanConfig,
    notes: &'a mut Notes,
    candidates: Vec<Candidate>,
    paths: BTreeSet<PathBuf>,
    /// Directories still to be read, the next one last.
    waiting: Vec<Directory>,
}

struct Directory {
    path: PathBuf,
    /// Without links.
    real: PathBuf,
    depth: usize,
    /// Whether a link led here. Links to directories are not followed below it, so that they
    /// cannot multiply.
    is_linked: bool,
}

/// The root that is searched: links must not lead out of it.
struct Within {
    real: PathBuf,
    hidden: bool,
}

impl<'a> Walk<'a> {
    pub(super) fn new(config: &'a ScanConfig, notes: &'a mut Notes) -> Self {
        let (candidates, paths, waiting) = (Vec::new(), BTreeSet::new(), Vec::new());
        Self { config, notes, candidates, paths, waiting }
    }

    /// The files in the order of Bytestag: those of a directory, sorted, then those of its
    /// subdirectories, sorted. `on_directory` is called for each directory, and may end the walk.
    pub(super) fn files(
        mut self,
        roots: &[ScanRoot],
        mut on_directory: impl FnMut(&Path, usize) -> bool,
    ) -> Option<Vec<Candidate>> {
        for root in roots {
            let path = absolute(&root.path).unwrap_or_else(|_| root.path.clone());
            let found = fs::metadata(&path).and_then(|it| Ok((it, fs::canonicalize(&path)?)));
            let within = match found {
                Ok((metadata, real)) if metadata.is_dir() => {
                    let directory = real.clone();
                    self.waiting.push(Directory {
                        path,
                        real: directory,
                        depth: 0,
                        is_linked: false,
                    });
                    Within { real, hidden: root.hidden }
                }
                Ok((metadata, _)) => {
                    self.file(path, &metadata);
                    continue;
                }
                Err(error) => {
                    self.notes.add(path, error.into());
                    continue;
                }
            };
            while let Some(directory) = self.waiting.pop() {
                if !on_directory(&directory.path, self.candidates.len()) {
                    return None;
                }
                if let Err(error) = self.directory(&directory, &within) {
                    self.notes.add(directory.path, error.into());
                }
            }
        }
        Some(self.candidates)
    }

    fn directory(&mut self, directory: &Directory, within: &Within) -> io::Result<()> {
        let names = self.names(&directory.path)?;
        if names.is_empty() {
            self.notes.add(directory.path.clone(), SkipReason::EmptyDirectory);
        }
        let mut directories = Vec::new();
        for name in names {
            let path = directory.path.join(&name);
            match self.entry(directory, &name, &path, within) {
                Ok((metadata, real, is_linked)) if metadata.is_dir() => {
                    let depth = directory.depth + 1;
                    directories.push(Directory { path, real, depth, is_linked });
                }
                Ok((metadata, ..)) => self.file(path, &metadata),
                Err(reason) => self.notes.add(path, reason),
            }
        }
        let limit = self.config.max_depth;
        for directory in directories.into_iter().rev() {
            match directory.depth <= limit {
                true => self.waiting.push(directory),
                false => self.notes.add(directory.path, SkipReason::TooDeep { limit }),
            }
        }
        Ok(())
    }

    /// What an entry of a directory is, where it lies without links, and whether a link led there.
    fn entry(
        &self,
        directory: &Directory,
        name: &OsStr,
        path: &Path,
        within: &Within,
    ) -> Result<(Metadata, PathBuf, bool), SkipReason> {
        let own = fs::symlink_metadata(path)?;
        if !within.hidden && (is_hidden(name) || has_hidden_attribute(&own)) {
            return Err(SkipReason::Hidden);
        }
        if !own.is_symlink() {
            return Ok((own, directory.real.join(name), directory.is_linked));
        }
        let real = fs::canonicalize(path)?;
        let Ok(below) = real.strip_prefix(&within.real) else { return Err(SkipReason::Outside) };
        if !within.hidden && below.iter().any(is_hidden) {
            return Err(SkipReason::Hidden);
        }
        let metadata = fs::metadata(path)?;
        if metadata.is_dir() && (directory.is_linked || directory.real.starts_with(&real)) {
            return Err(SkipReason::Repeated);
        }
        Ok((metadata, real, true))
    }

    /// What is in a directory, sorted.
    fn names(&mut self, directory: &Path) -> io::Result<Vec<OsString>> {
        let mut names = Vec::new();
        let limit = self.config.max_files;
        for entry in fs::read_dir(directory)? {
            let name = entry?.file_name();
            if name.as_encoded_bytes().ends_with(INCOMPLETE.as_bytes()) {
                self.notes.add(directory.join(name), SkipReason::Incomplete);
                continue;
            }
            if names.len() == limit {
                self.notes.add(directory.to_owned(), SkipReason::TooMany { limit });
                break;
            }
            names.push(name);
        }
        names.sort_unstable_by(|a, b| a.as_encoded_bytes().cmp(b.as_encoded_bytes()));
        Ok(names)
    }

    fn file(&mut self, path: PathBuf, metadata: &Metadata) {
        let (size, limit) = (metadata.len(), self.config.max_size());
        if self.paths.contains(&path) {
            // Another root, which lies in this one or around it, led here first.
            return;
        }
        let reason = match Timestamps::of(metadata) {
            _ if !metadata.is_file() => SkipReason::NotAFile,
            _ if size > limit => SkipReason::TooLarge { size, limit },
            _ if self.candidates.len() >= self.config.max_files => {
                SkipReason::TooMany { limit: self.config.max_files }
            }
            Err(error) => error.into(),
            Ok(times) => {
                self.paths.insert(path.clone());
                self.candidates.push(Candidate { path, size, times });
                return;
            }
        };
        self.notes.add(path, reason);
    }
}

fn is_hidden(name: &OsStr) -> bool {
    name.as_encoded_bytes().starts_with(b".")
}

#[cfg(windows)]
fn has_hidden_attribute(metadata: &Metadata) -> bool {
    const HIDDEN: u32 = 2;
    std::os::windows::fs::MetadataExt::file_attributes(metadata) & HIDDEN != 0
}

#[cfg(not(windows))]
const fn has_hidden_attribute(_: &Metadata) -> bool {
    false
}
