//! Chooses where a fetch goes, and finds what is there already.

use std::io;
use std::path::{Path, PathBuf, absolute, is_separator};
use std::sync::Arc;

use super::compare::equal_copy;
use super::layout::Layout;
use super::rules::{Rules, substitute};
use super::sink::{DiskSink, is_occupied, settle};
use super::space::{Usage, check_space};
use super::staging::{Staging, cannot_write};
use crate::error::FetchError;
use crate::fs::{Space, Status, candidates, create_parent, first_free, is_harmless};
use crate::manifest::Manifest;
use crate::storage::{Destination, Opened, Stored};

/// Returns a destination on the disk.
///
/// If `to` is a directory or ends in a separator, the result is created inside it, with the name
/// from the manifest, with `_` before a leading dot, and with a number if that name is taken. Otherwise `to` is the path of the
/// result. A path that has exactly the content already counts as fetched.
///
/// The fetch writes to a directory beside the result whose name ends in `.rs2p-incomplete`, and a
/// later fetch of the same content to the same path resumes from it. It never replaces anything, and
/// follows no link except those in `to`.
#[must_use]
pub fn destination(to: &Path) -> Box<dyn Destination> {
    Box::new(DiskDestination(to.to_owned()))
}

#[derive(Debug)]
struct DiskDestination(PathBuf);

impl Destination for DiskDestination {
    fn open(self: Box<Self>, manifest: Arc<Manifest>) -> Result<Opened, FetchError> {
        let to = self.0.as_path();
        let places = places(to, &manifest, Rules::USUAL);
        // The same command that has created the folder `to` would otherwise put a copy into it.
        let is_inside = to
            .as_os_str()
            .as_encoded_bytes()
            .last()
            .is_some_and(|last| is_separator((*last).into()));
        if places[0] != to
            && !is_inside
            && manifest.entries().len() > 1
            && let Ok(Some(stored)) = existing(to, to, &manifest)
        {
            return Ok(Opened::Complete(stored));
        }
        if let Some(stored) =
            first_free(&places, is_occupied, |path| existing(path, &places[0], &manifest))?
        {
            return Ok(Opened::Complete(stored));
        }

        let first = resolved(&places[0])?;
        if Status::unfollowed(&Staging::path_for(&first, &manifest)).is_err() {
            let directory = first.parent().unwrap_or(&first);
            let space = directory.ancestors().find_map(Space::of);
            check_space((directory, space), &manifest, Rules::USUAL.has_holes, Usage::default())?;
        }
        create_parent(&places)?;
        let first = resolved(&places[0])?;
        let directory = first.parent().unwrap_or(&first).to_owned();
        let staging = Staging::open(Staging::path_for(&first, &manifest), &places[0])?;
        let (rules, is_resumed) = (staging.rules(), staging.is_ready());
        let places = if places[0] == to { places } else { self::places(to, &manifest, rules) };
        let sink =
            Box::new(DiskSink::new(staging, Layout::new(manifest, rules), directory, places)?);
        Ok(if is_resumed { Opened::Resumed(sink) } else { Opened::Empty(sink) })
    }
}

/// The paths that the result can get, best first; one at least.
fn places(to: &Path, manifest: &Manifest, rules: Rules) -> Vec<PathBuf> {
    let name = manifest.name();
    // The user is shown this name, and may type it.
    let mut name = match rules.holds(name.as_bytes()) && name.chars().all(is_harmless) {
        true => name.to_owned(),
        false => substitute(name.as_bytes()),
    };
    // In a home directory, a name such as `.profile` or `.ssh` would give the sender control of the account.
    if name.starts_with('.') {
        name.insert(0, '_');
    }
    candidates(to, name.as_ref())
}

/// What is at a path: nothing, or the complete copy. Anything else occupies it. A fetch to it would
/// be staged under the name of `first`.
fn existing(
    path: &Path,
    first: &Path,
    manifest: &Arc<Manifest>,
) -> Result<Option<Stored>, FetchError> {
    let real_path = resolved(path)?;
    match Status::unfollowed(&real_path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(cannot_write(path, error)),
        Ok(_) => {}
    }
    let (source, renamed) = equal_copy(&real_path, manifest)
        .ok_or_else(|| FetchError::Occupied { path: path.to_owned() })?;
    // A fetch may have been killed after its move. One that still runs keeps its directory.
    let left = Staging::path_for(&resolved(first)?, manifest);
    if Status::unfollowed(&left).is_ok()
        && let Ok(staging) = Staging::open(left, path)
    {
        match Status::unfollowed(&staging.content()) {
            Ok(_) => staging.remove(),
            Err(_) => settle(staging, &real_path, manifest)?,
        }
    }
    Ok(Some(Stored { path: path.to_owned(), real_path, source: Arc::new(source), renamed }))
}

/// The absolute path, without links in its directory if that exists. Its last name stays, also if that is a link.
fn resolved(path: &Path) -> Result<PathBuf, FetchError> {
    let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else {
        return Err(cannot_write(path, io::Error::other("the path does not end in a name")));
    };
    let parent = Path::new(".").join(parent);
    let directory = dunce::canonicalize(&parent).or_else(|_| absolute(&parent));
    Ok(directory.map_err(|error| cannot_write(path, error))?.join(name))
}
