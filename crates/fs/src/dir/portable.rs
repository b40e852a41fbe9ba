//! A directory as a path, where there are no calls relative to a descriptor.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use super::Access;
use crate::file::open_unfollowed;
use crate::status::{Kind, Status};

/// An open directory. Each `name` is one component.
#[derive(Debug)]
pub struct Dir(PathBuf);

impl Dir {
    /// Whether [`sync_disk`](Self::sync_disk) also flushes the files that were not synced.
    pub const SYNCS_ALL: bool = false;

    /// Opens a directory. Links in the path are followed.
    pub fn open(path: &Path) -> io::Result<Self> {
        Self::checked(path, Status::at(path)?)
    }

    /// Opens a directory, unless the last name of the path is a link.
    pub fn open_unfollowed(path: &Path) -> io::Result<Self> {
        Self::checked(path, Status::unfollowed(path)?)
    }

    /// Returns another handle of this directory.
    pub fn try_clone(&self) -> io::Result<Self> {
        Ok(Self(self.0.clone()))
    }

    /// Returns the status of this directory.
    pub fn own_status(&self) -> io::Result<Status> {
        Status::at(&self.0)
    }

    /// Lists the names, in any order.
    pub fn names(&self) -> io::Result<impl Iterator<Item = io::Result<OsString>> + use<>> {
        Ok(fs::read_dir(self.0.clone())?.map(|entry| entry.map(|entry| entry.file_name())))
    }

    /// Returns the status of an entry.
    pub fn status(&self, name: &OsStr) -> io::Result<Status> {
        Status::unfollowed(&self.0.join(name))
    }

    /// Opens a subdirectory.
    pub fn dir(&self, name: &OsStr) -> io::Result<Self> {
        Self::open_unfollowed(&self.0.join(name))
    }

    /// Opens a file.
    pub fn file(&self, name: &OsStr, access: Access) -> io::Result<File> {
        open_unfollowed(
            &self.0.join(name),
            File::options().read(true).write(access == Access::Write),
        )
    }

    /// Returns the target of a link.
    pub fn read_link(&self, name: &OsStr) -> io::Result<PathBuf> {
        fs::read_link(self.0.join(name))
    }

    /// Creates a file under an unused name. It inherits its permissions.
    pub fn create_file(&self, name: &OsStr, _mode: u16) -> io::Result<File> {
        File::create_new(self.0.join(name))
    }

    /// Creates a directory under an unused name. It inherits its permissions.
    pub fn create_dir(&self, name: &OsStr, _mode: u16) -> io::Result<()> {
        fs::create_dir(self.0.join(name))
    }

    /// Creates a link under an unused name, to a directory or to a file.
    #[cfg(windows)]
    pub fn create_link(&self, name: &OsStr, target: &Path, is_dir: bool) -> io::Result<()> {
        use std::os::windows::fs::{symlink_dir, symlink_file};
        let path = self.0.join(name);
        if is_dir { symlink_dir(target, path) } else { symlink_file(target, path) }
    }

    /// This system has no links.
    #[cfg(not(windows))]
    pub fn create_link(&self, _: &OsStr, _: &Path, _: bool) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Removes an entry that is not a directory.
    pub fn remove(&self, name: &OsStr) -> io::Result<()> {
        let path = self.0.join(name);
        // Windows removes a link to a directory like a directory.
        fs::remove_file(&path)
            .or_else(|error| if path.is_symlink() { fs::remove_dir(&path) } else { Err(error) })
    }

    /// Sets the modification time of an entry.
    pub fn set_modified(&self, name: &OsStr, time: SystemTime) -> io::Result<()> {
        let mut options = File::options();
        #[cfg(windows)]
        {
            use std::os::windows::fs::OpenOptionsExt as _;
            const FILE_WRITE_ATTRIBUTES: u32 = 0x100;
            const FILE_FLAG_BACKUP_SEMANTICS: u32 = 0x0200_0000;
            const FILE_FLAG_OPEN_REPARSE_POINT: u32 = 0x0020_0000;
            options.access_mode(FILE_WRITE_ATTRIBUTES);
            options.custom_flags(FILE_FLAG_BACKUP_SEMANTICS | FILE_FLAG_OPEN_REPARSE_POINT);
        }
        options.write(true).open(self.0.join(name))?.set_modified(time)
    }

    /// Sets whether a file may be written. Directories have no such attribute.
    pub fn set_writable(&self, name: &OsStr, is_writable: bool) -> io::Result<()> {
        let path = self.0.join(name);
        let metadata = fs::symlink_metadata(&path)?;
        let mut permissions = metadata.permissions();
        permissions.set_readonly(!is_writable);
        if metadata.is_file() { fs::set_permissions(path, permissions) } else { Ok(()) }
    }

    /// Makes a writable file durable. Directories cannot be synced.
    pub fn sync(&self, name: &OsStr) -> io::Result<()> {
        match self.status(name)?.kind {
            Kind::File => self.file(name, Access::Write)?.sync_all(),
            _ => Ok(()),
        }
    }

    /// Synced files are durable already.
    pub const fn sync_disk(&self, _all: bool) -> io::Result<()> {
        Ok(())
    }

    fn checked(path: &Path, status: Status) -> io::Result<Self> {
        match status.kind {
            Kind::Directory => Ok(Self(path.to_owned())),
            _ => Err(io::ErrorKind::NotADirectory.into()),
        }
    }
}
