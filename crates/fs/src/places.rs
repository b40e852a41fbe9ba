//! The destinations of a fetch: unused names, and disk access that follows no symbolic links.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf, is_separator};

use super::file::open_unfollowed;
use super::status::{Kind, Status};
use super::unique::with_number;

/// Why a destination cannot be used.
#[derive(Debug)]
pub enum PlaceError {
    /// Something else has this name.
    Occupied {
        /// What is in the way.
        path: PathBuf,
    },
    /// Another fetch is writing to it.
    InProgress {
        /// The destination.
        path: PathBuf,
    },
    /// A file system operation failed.
    Io {
        /// The affected file or directory.
        path: PathBuf,
        /// The error of the system.
        source: io::Error,
    },
}

/// The paths that a fetch can use, best first.
///
/// If the user names a directory, the link chooses the name in it. If something else has this name,
/// the fetch gets a number: `photos (2)`. A path that the user chose is never changed.
#[must_use]
pub fn candidates(to: &Path, name: &Path) -> Vec<PathBuf> {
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
pub fn create_parent(candidates: &[PathBuf]) -> Result<(), PlaceError> {
    let Some(parent) = candidates.first().and_then(|path| path.parent()) else { return Ok(()) };
    fs::create_dir_all(parent).map_err(|source| PlaceError::Io { path: parent.to_owned(), source })
}

/// Uses the first candidate that is not occupied by something else.
pub fn first_free<T, E: From<PlaceError>>(
    candidates: &[PathBuf],
    is_occupied: fn(&E) -> bool,
    mut open: impl FnMut(&Path) -> Result<T, E>,
) -> Result<T, E> {
    let mut occupied = None;
    for path in candidates {
        match open(path) {
            Err(error) if is_occupied(&error) => drop(occupied.get_or_insert(error)),
            opened => return opened,
        }
    }
    Err(occupied.unwrap_or_else(|| PlaceError::Occupied { path: PathBuf::new() }.into()))
}

/// Appends a suffix to the last name of a path.
#[must_use]
pub fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    // A separator at the end would put the suffix below the path.
    let path: PathBuf = path.components().collect();
    let mut name = path.into_os_string();
    name.push(suffix);
    PathBuf::from(name)
}

/// Opens or creates a file to write to, and locks it against other fetches. Links, also hard ones,
/// and whatever is no file count as occupied: somebody could have put them there so that another
/// file is overwritten.
pub fn open_locked(path: &Path, of: &Path) -> Result<File, PlaceError> {
    let failed = |source| PlaceError::Io { path: path.to_owned(), source };
    let occupied = || PlaceError::Occupied { path: path.to_owned() };
    loop {
        if fs::symlink_metadata(path).is_ok_and(|there| !there.is_file()) {
            return Err(occupied());
        }
        let mut options = File::options();
        options.read(true).write(true).create(true).truncate(false);
        let file = open_unfollowed(path, &mut options).map_err(failed)?;
        let status = Status::of(&file).map_err(failed)?;
        if status.kind != Kind::File || status.has_other_names {
            return Err(occupied());
        }
        if let Err(fs::TryLockError::WouldBlock) = file.try_lock() {
            return Err(PlaceError::InProgress { path: of.to_owned() });
        }
        // Another fetch may have completed the file between the opening and the lock. Only Unix
        // has the inodes that show it.
        if !cfg!(unix) || identity(path) == Some(status.identity) {
            return Ok(file);
        }
    }
}

/// Creates the directories of a relative path below a directory. None of them may be a link.
pub fn create_directories(root: &Path, below: &Path) -> Result<(), PlaceError> {
    let mut path = root.to_owned();
    for name in below {
        path.push(name);
        match fs::create_dir(&path) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                if !fs::symlink_metadata(&path).is_ok_and(|there| there.is_dir()) {
                    return Err(PlaceError::Occupied { path });
                }
            }
            created => created.map_err(|source| PlaceError::Io { path: path.clone(), source })?,
        }
    }
    Ok(())
}

/// Gives a completed file or directory its name, unless something else has it.
pub fn rename_new(from: &Path, to: &Path) -> Result<(), PlaceError> {
    let failed = |source| PlaceError::Io { path: to.to_owned(), source };
    #[cfg(any(target_os = "linux", target_os = "android", target_vendor = "apple"))]
    {
        use rustix::fs::{CWD, RenameFlags, renameat_with};
        use rustix::io::Errno;
        match renameat_with(CWD, from, CWD, to, RenameFlags::NOREPLACE) {
            // The file system or the kernel does not know the flag.
            Err(Errno::INVAL | Errno::NOSYS | Errno::NOTSUP) => {}
            Err(Errno::EXIST) => return Err(PlaceError::Occupied { path: to.to_owned() }),
            renamed => return renamed.map_err(|error| failed(error.into())),
        }
    }
    if fs::symlink_metadata(to).is_ok() {
        return Err(PlaceError::Occupied { path: to.to_owned() });
    }
    fs::rename(from, to).map_err(failed)
}

/// Whether the file system takes `A` and `a` for one name, judged by a directory that exists.
#[must_use]
pub fn folds_case(directory: &Path) -> bool {
    let Some(name) = directory.file_name().and_then(|name| name.to_str()) else { return false };
    let other = match name.to_uppercase() {
        upper if upper == name => name.to_lowercase(),
        upper => upper,
    };
    if other == name {
        return cfg!(any(windows, target_vendor = "apple"));
    }
    identity(directory).is_some_and(|own| Some(own) == identity(&directory.with_file_name(other)))
}

fn identity(path: &Path) -> Option<(u64, u64)> {
    Status::unfollowed(path).ok().map(|status| status.identity)
}

/// Names with higher numbers are not tried.
const MAX_NUMBER: u64 = 100;
