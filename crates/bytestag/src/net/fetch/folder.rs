//! The directory of a collection while it is fetched.

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};

use rs2p_fs::{create_directories, folds_case, open_locked, rename_new, with_suffix};
use rs2p_kad::Key;

use super::error::FetchError;
use super::partial::hash_of;
use crate::codec::info::FileInfo;
use crate::files::{INCOMPLETE, safe_paths};

/// A directory that is not complete yet, under a name that shows it.
pub(super) struct Folder {
    path: PathBuf,
    incomplete: PathBuf,
    /// Says which collection is fetched here, and is locked for as long as that goes on.
    marker: File,
    /// The files, relative to the directory, in the order of the collection.
    pub(super) files: Vec<PathBuf>,
}

pub(super) enum OpenedFolder {
    /// All files are there already.
    Complete(Vec<PathBuf>),
    Incomplete(Folder),
}

impl Folder {
    /// Opens the directory of an earlier attempt at the same collection, or creates one. It blocks.
    pub(super) fn open(
        path: &Path,
        id: &Key,
        files: &[FileInfo],
    ) -> Result<OpenedFolder, FetchError> {
        let occupied = || FetchError::Occupied { path: path.to_owned() };
        if let Ok(there) = fs::symlink_metadata(path) {
            let names = names_of(files, path);
            let is_complete = there.is_dir() && is_complete(path, files, &names);
            return is_complete.then_some(OpenedFolder::Complete(names)).ok_or_else(occupied);
        }
        let incomplete = with_suffix(path, INCOMPLETE);
        let (parent, name) = (incomplete.parent(), incomplete.file_name());
        create_directories(
            parent.unwrap_or(Path::new("")),
            name.map(Path::new).ok_or_else(occupied)?,
        )?;
        // No file of a collection can have this name.
        let at = incomplete.join(INCOMPLETE);
        let failed = |source| FetchError::Io { path: at.clone(), source };
        let marker = open_locked(&at, path).map_err(FetchError::from);
        let (text, mut found) = (id.to_string(), String::new());
        match marker {
            // Another collection of the same name is fetched there.
            Err(FetchError::InProgress { .. })
                if fs::read_to_string(&at)
                    .is_ok_and(|found| !found.is_empty() && found != text) =>
            {
                Err(occupied())
            }
            Err(error) => Err(error),
            Ok(mut marker) => {
                let limit = text.len() as u64 + 1;
                (&marker).take(limit).read_to_string(&mut found).map_err(failed)?;
                if found.is_empty() {
                    marker.write_all(text.as_bytes()).map_err(failed)?;
                } else if found != text {
                    return Err(occupied());
                }
                let files = names_of(files, &incomplete);
                let path = path.to_owned();
                Ok(OpenedFolder::Incomplete(Self { path, incomplete, marker, files }))
            }
        }
    }

    /// Where the files are written until all are there.
    pub(super) fn incomplete(&self) -> &Path {
        &self.incomplete
    }

    /// Gives the complete directory its name. It blocks.
    pub(super) fn finish(self) -> Result<(), FetchError> {
        let Self { path, incomplete, marker, .. } = self;
        let at = incomplete.join(INCOMPLETE);
        // Windows does not rename a directory with an open file.
        drop(marker);
        fs::remove_file(&at).map_err(|source| FetchError::Io { path: at, source })?;
        Ok(rename_new(&incomplete, &path)?)
    }
}

pub(super) fn names_of(files: &[FileInfo], directory: &Path) -> Vec<PathBuf> {
    let names = files.iter().map(|info| (info.filename().unwrap_or_default(), info.hash()));
    safe_paths(names, folds_case(directory))
}

fn is_complete(directory: &Path, files: &[FileInfo], names: &[PathBuf]) -> bool {
    let all = || files.iter().zip(names).map(|(info, name)| (info, directory.join(name)));
    // Sizes tell most directories apart without reading the files.
    all().all(|(info, path)| {
        let there = fs::symlink_metadata(path);
        there.is_ok_and(|metadata| {
            metadata.is_file() && info.size().is_none_or(|size| size == metadata.len())
        })
    }) && all().all(|(info, path)| {
        let hash = File::open(path).and_then(hash_of);
        hash.is_ok_and(|(hash, _)| hash == *info.hash())
    })
}
