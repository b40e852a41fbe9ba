//! The destinations of a fetch: unused names, and disk access that follows no symbolic links.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::path::{Path, PathBuf, is_separator};

use super::FetchError;
use crate::files::share::{INCOMPLETE, with_number};

/// The paths that a fetch can use, best first.
///
/// If the user names a directory, the link chooses the name in it. If something else has this name,
/// the fetch gets a number: `photos (2)`. A path that the user chose is never changed.
pub(super) fn candidates(to: &Path, name: &Path) -> Vec<PathBuf> {
    let is_directory = to.to_str().is_some_and(|to| to.ends_with(is_separator)) || to.is_dir();
    if !is_directory {
        return vec![to.to_owned()];
    }
    // Paths are shown to the user, who needs no `./`.
    let to = if to == Path::new(".") { Path::new("") } else { to };
    let name = name.to_string_lossy();
    let numbered = (2..=MAX_NUMBER).map(|number| with_number(&name, number));
    std::iter::once(name.clone().into_owned()).chain(numbered).map(|name| to.join(name)).collect()
}

/// Creates the directory that all candidates are in. The user chose it, so links in its path are
/// followed.
pub(super) fn create_parent(candidates: &[PathBuf]) -> Result<(), FetchError> {
    let Some(parent) = candidates.first().and_then(|path| path.parent()) else { return Ok(()) };
    fs::create_dir_all(parent).map_err(|source| FetchError::Io { path: parent.to_owned(), source })
}

/// Uses the first candidate that is not occupied by something else.
pub(super) fn first_free<T>(
    candidates: &[PathBuf],
    mut open: impl FnMut(&Path) -> Result<T, FetchError>,
) -> Result<T, FetchError> {
    let mut occupied = None;
    for path in candidates {
        match open(path) {
            Err(error @ FetchError::Occupied { .. }) => drop(occupied.get_or_insert(error)),
            opened => return opened,
        }
    }
    let path = candidates.first().cloned().unwrap_or_default();
    Err(occupied.unwrap_or(FetchError::Occupied { path }))
}

/// Where a file or directory lies until it is complete.
pub(super) fn incomplete(path: &Path) -> PathBuf {
    // A separator at the end would put the suffix below the path.
    let path: PathBuf = path.components().collect();
    let mut name = path.into_os_string();
    name.push(INCOMPLETE);
    PathBuf::from(name)
}

/// Opens or creates a file to write to, and locks it against other fetches. Links, also hard ones,
/// and whatever is no file count as occupied: somebody could have put them there so that another
/// file is overwritten.
pub(super) fn open_locked(path: &Path, of: &Path) -> Result<File, FetchError> {
    let failed = |source| FetchError::Io { path: path.to_owned(), source };
    let occupied = || FetchError::Occupied { path: path.to_owned() };
    loop {
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(false);
        #[cfg(unix)]
        {
            use rustix::fs::OFlags;
            use std::os::unix::fs::OpenOptionsExt as _;
            // Opening a named pipe must not wait for somebody else.
            options.custom_flags((OFlags::NOFOLLOW | OFlags::NONBLOCK).bits().cast_signed());
        }
        if fs::symlink_metadata(path).is_ok_and(|there| !there.is_file()) {
            return Err(occupied());
        }
        let file = options.open(path).map_err(failed)?;
        let metadata = file.metadata().map_err(failed)?;
        if !metadata.is_file() || has_other_names(&metadata) {
            return Err(occupied());
        }
        if let Err(fs::TryLockError::WouldBlock) = file.try_lock() {
            return Err(FetchError::InProgress { path: of.to_owned() });
        }
        // Another fetch may have completed the file between the opening and the lock.
        if is_at(&file, path) {
            return Ok(file);
        }
    }
}

/// Creates the directories of a relative path below a directory. None of them may be a link.
pub(super) fn create_directories(root: &Path, below: &Path) -> Result<(), FetchError> {
    let mut path = root.to_owned();
    for name in below {
        path.push(name);
        match fs::create_dir(&path) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                if !fs::symlink_metadata(&path).is_ok_and(|there| there.is_dir()) {
                    return Err(FetchError::Occupied { path });
                }
            }
            created => created.map_err(|source| FetchError::Io { path: path.clone(), source })?,
        }
    }
    Ok(())
}

/// Gives a completed file or directory its name, unless something else has it.
pub(super) fn rename_new(from: &Path, to: &Path) -> Result<(), FetchError> {
    let failed = |source| FetchError::Io { path: to.to_owned(), source };
    #[cfg(any(target_os = "linux", target_os = "android", target_vendor = "apple"))]
    {
        use rustix::fs::{CWD, RenameFlags, renameat_with};
        use rustix::io::Errno;
        match renameat_with(CWD, from, CWD, to, RenameFlags::NOREPLACE) {
            // The file system or the kernel does not know the flag.
            Err(Errno::INVAL | Errno::NOSYS | Errno::NOTSUP) => {}
            Err(Errno::EXIST) => return Err(FetchError::Occupied { path: to.to_owned() }),
            renamed => return renamed.map_err(|error| failed(error.into())),
        }
    }
    if fs::symlink_metadata(to).is_ok() {
        return Err(FetchError::Occupied { path: to.to_owned() });
    }
    fs::rename(from, to).map_err(failed)
}

/// Whether the file system takes `A` and `a` for one name, judged by a directory that exists.
pub(super) fn folds_case(directory: &Path) -> bool {
    let Some(name) = directory.file_name().and_then(|name| name.to_str()) else { return false };
    let other = match name.to_uppercase() {
        upper if upper == name => name.to_lowercase(),
        upper => upper,
    };
    if other == name {
        return cfg!(any(windows, target_vendor = "apple"));
    }
    is_same(directory, &directory.with_file_name(other))
}

#[cfg(unix)]
fn has_other_names(metadata: &fs::Metadata) -> bool {
    std::os::unix::fs::MetadataExt::nlink(metadata) > 1
}

#[cfg(not(unix))]
const fn has_other_names(_: &fs::Metadata) -> bool {
    false
}

#[cfg(unix)]
fn identity(metadata: &fs::Metadata) -> (u64, u64) {
    use std::os::unix::fs::MetadataExt as _;
    (metadata.dev(), metadata.ino())
}

/// Whether a path still leads to an open file.
#[cfg(unix)]
fn is_at(file: &File, path: &Path) -> bool {
    let own = file.metadata().map(|it| identity(&it)).ok();
    own.is_some() && own == fs::symlink_metadata(path).map(|it| identity(&it)).ok()
}

#[cfg(unix)]
fn is_same(one: &Path, other: &Path) -> bool {
    let identity = |path| fs::symlink_metadata(path).map(|it| identity(&it)).ok();
    identity(one).is_some() && identity(one) == identity(other)
}

/// An open file cannot be renamed there.
#[cfg(not(unix))]
const fn is_at(_: &File, _: &Path) -> bool {
    true
}

#[cfg(not(unix))]
fn is_same(_: &Path, other: &Path) -> bool {
    other.exists()
}

/// Names with higher numbers are not tried.
const MAX_NUMBER: u64 = 100;
