//! A directory as a descriptor.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use rustix::fs::{self, AtFlags, Mode, OFlags, RawMode, Timespec, Timestamps};
use rustix::io::Errno;

use super::Access;
use crate::file::UNFOLLOWED;
use crate::status::{Status, unix_time};

/// An open directory. Each `name` is one component.
#[derive(Debug)]
pub struct Dir(File);

impl Dir {
    /// Whether [`sync_disk`](Self::sync_disk) also flushes the files that were not synced.
    pub const SYNCS_ALL: bool = cfg!(target_os = "linux");

    /// Opens a directory. Links in the path are followed.
    pub fn open(path: &Path) -> io::Result<Self> {
        Ok(Self(fs::open(path, OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())?.into()))
    }

    /// Opens a directory, unless the last name of the path is a link.
    pub fn open_unfollowed(path: &Path) -> io::Result<Self> {
        let flags = OFlags::DIRECTORY | OFlags::CLOEXEC | OFlags::NOFOLLOW;
        Ok(Self(fs::open(path, flags, Mode::empty())?.into()))
    }

    /// Returns another handle of this directory.
    pub fn try_clone(&self) -> io::Result<Self> {
        self.0.try_clone().map(Self)
    }

    /// Returns the status of this directory.
    pub fn own_status(&self) -> io::Result<Status> {
        Status::of(&self.0)
    }

    /// Lists the names, in any order. Only one listing of a directory may be in use at a time.
    pub fn names(&self) -> io::Result<impl Iterator<Item = io::Result<OsString>> + use<>> {
        let mut entries = fs::Dir::new(self.0.try_clone()?)?;
        entries.rewind();
        Ok(entries.filter_map(|entry| match entry.as_ref().map(|it| it.file_name().to_bytes()) {
            Ok(b"." | b"..") => None,
            Ok(name) => Some(Ok(OsStr::from_bytes(name).to_owned())),
            Err(error) => Some(Err((*error).into())),
        }))
    }

    /// Returns the status of an entry.
    pub fn status(&self, name: &OsStr) -> io::Result<Status> {
        Ok(Status::from_stat(&fs::statat(&self.0, name, AtFlags::SYMLINK_NOFOLLOW)?))
    }

    /// Opens a subdirectory.
    pub fn dir(&self, name: &OsStr) -> io::Result<Self> {
        self.entry(name, OFlags::DIRECTORY, 0).map(Self)
    }

    /// Opens a file.
    pub fn file(&self, name: &OsStr, access: Access) -> io::Result<File> {
        self.entry(name, if access == Access::Write { OFlags::RDWR } else { OFlags::RDONLY }, 0)
    }

    /// Returns the target of a link.
    pub fn read_link(&self, name: &OsStr) -> io::Result<PathBuf> {
        Ok(OsString::from_vec(fs::readlinkat(&self.0, name, Vec::new())?.into_bytes()).into())
    }

    /// Creates a file under an unused name. The umask applies to its mode.
    pub fn create_file(&self, name: &OsStr, mode: u16) -> io::Result<File> {
        self.entry(name, OFlags::RDWR | OFlags::CREATE | OFlags::EXCL, mode)
    }

    /// Creates a directory under an unused name. The umask applies to its mode.
    pub fn create_dir(&self, name: &OsStr, mode: u16) -> io::Result<()> {
        Ok(fs::mkdirat(&self.0, name, mode_of(mode))?)
    }

    /// Creates a link under an unused name. Only Windows asks whether it leads to a directory.
    pub fn create_link(&self, name: &OsStr, target: &Path, _is_dir: bool) -> io::Result<()> {
        Ok(fs::symlinkat(target, &self.0, name)?)
    }

    /// Removes an entry that is not a directory.
    pub fn remove(&self, name: &OsStr) -> io::Result<()> {
        Ok(fs::unlinkat(&self.0, name, AtFlags::empty())?)
    }

    /// Sets the modification time of an entry.
    pub fn set_modified(&self, name: &OsStr, time: SystemTime) -> io::Result<()> {
        let (tv_sec, nanos) = unix_time(time);
        let times = Timestamps {
            last_access: Timespec { tv_sec: 0, tv_nsec: fs::UTIME_OMIT },
            last_modification: Timespec { tv_sec, tv_nsec: nanos.cast_signed().into() },
        };
        Ok(fs::utimensat(&self.0, name, &times, AtFlags::SYMLINK_NOFOLLOW)?)
    }

    /// Sets whether the owner may write to a file or directory.
    pub fn set_writable(&self, name: &OsStr, is_writable: bool) -> io::Result<()> {
        // `chmodat` would follow a link.
        let entry = self.file(name, Access::Read)?;
        let mode = Status::of(&entry)?.mode & !0o200 | if is_writable { 0o200 } else { 0 };
        Ok(fs::fchmod(&entry, mode_of(mode))?)
    }

    /// Sends a file or directory to the disk. It is durable after [`sync_disk`](Self::sync_disk).
    pub fn sync(&self, name: &OsStr) -> io::Result<()> {
        // On macOS, `File::sync_all` would also wait for the cache of the disk, for each file.
        where_supported(fs::fsync(self.file(name, Access::Read)?).map_err(Into::into))
    }

    /// Makes this directory and the synced files durable; with `all`, the whole file system if the
    /// system [can](Self::SYNCS_ALL).
    pub fn sync_disk(&self, all: bool) -> io::Result<()> {
        if all {
            #[cfg(target_os = "linux")]
            fs::syncfs(&self.0)?;
        }
        where_supported(self.0.sync_all())
    }

    fn entry(&self, name: &OsStr, flags: OFlags, mode: u16) -> io::Result<File> {
        Ok(fs::openat(&self.0, name, flags | UNFOLLOWED | OFlags::CLOEXEC, mode_of(mode))?.into())
    }
}

fn mode_of(mode: impl Into<RawMode>) -> Mode {
    Mode::from_raw_mode(mode.into())
}

/// Some network file systems cannot sync directories.
fn where_supported(synced: io::Result<()>) -> io::Result<()> {
    match synced.as_ref().err().and_then(Errno::from_io_error) {
        Some(Errno::INVAL | Errno::NOTSUP | Errno::NOTTY) => Ok(()),
        _ => synced,
    }
}
