//! The metadata of a file, in the same form on every system.

use std::fs::File;
use std::io;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

/// Seconds since 1970, negative before, and nanoseconds after that second.
pub type UnixTime = (i64, u32);

/// What a name in a directory refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A regular file.
    File,
    /// A directory.
    Directory,
    /// A symbolic link.
    Link,
    /// A pipe, socket or device.
    Special,
}

/// The metadata of a file, directory or link. Unlike [`std::fs::Metadata`], it can be read relative
/// to an open directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Status {
    /// What it is.
    pub kind: Kind,
    /// Its size in bytes.
    pub size: u64,
    /// The bytes that it takes on the disk; its size where the system does not report them.
    pub allocated: u64,
    /// Its Unix permissions, with the setuid, setgid and sticky bits.
    pub mode: u16,
    /// Its modification time, which programs can set.
    pub modified: UnixTime,
    /// When the system last changed anything about it (ctime), if it records that.
    pub changed: Option<UnixTime>,
    /// Its device and inode. Outside Unix, its creation time.
    pub identity: (u64, u64),
    /// The number of its owner, on Unix.
    pub owner: u32,
    /// Whether it has several hard links, on Unix.
    pub has_other_names: bool,
    /// Whether it has the hidden attribute of Windows.
    pub is_hidden: bool,
}

#[cfg(unix)]
impl Status {
    /// The status of an open file.
    pub fn of(file: &File) -> io::Result<Self> {
        Ok(Self::from_stat(&rustix::fs::fstat(file)?))
    }

    /// The status of what a path leads to.
    pub fn at(path: &Path) -> io::Result<Self> {
        Ok(Self::from_stat(&rustix::fs::stat(path)?))
    }

    /// The status of a path, or of the link that it names.
    pub fn unfollowed(path: &Path) -> io::Result<Self> {
        Ok(Self::from_stat(&rustix::fs::lstat(path)?))
    }

    pub(super) fn from_stat(stat: &rustix::fs::Stat) -> Self {
        use rustix::fs::FileType;
        // The types of the fields differ between systems.
        fn wide(field: impl Into<i128>) -> i128 {
            field.into()
        }
        Self {
            kind: match FileType::from_raw_mode(stat.st_mode) {
                FileType::RegularFile => Kind::File,
                FileType::Directory => Kind::Directory,
                FileType::Symlink => Kind::Link,
                _ => Kind::Special,
            },
            size: wide(stat.st_size) as u64,
            allocated: (wide(stat.st_blocks) as u64).saturating_mul(512),
            mode: wide(stat.st_mode) as u16 & 0o7777,
            modified: (wide(stat.st_mtime) as i64, wide(stat.st_mtime_nsec) as u32),
            changed: Some((wide(stat.st_ctime) as i64, wide(stat.st_ctime_nsec) as u32)),
            identity: (wide(stat.st_dev) as u64, wide(stat.st_ino) as u64),
            owner: stat.st_uid,
            has_other_names: stat.st_nlink > 1,
            is_hidden: false,
        }
    }
}

#[cfg(not(unix))]
impl Status {
    /// The status of an open file.
    pub fn of(file: &File) -> io::Result<Self> {
        Self::from_metadata(&file.metadata()?)
    }

    /// The status of what a path leads to.
    pub fn at(path: &Path) -> io::Result<Self> {
        Self::from_metadata(&path.metadata()?)
    }

    /// The status of a path, or of the link that it names.
    pub fn unfollowed(path: &Path) -> io::Result<Self> {
        Self::from_metadata(&path.symlink_metadata()?)
    }

    fn from_metadata(metadata: &std::fs::Metadata) -> io::Result<Self> {
        #[cfg(windows)]
        let is_hidden = std::os::windows::fs::MetadataExt::file_attributes(metadata) & 2 != 0;
        #[cfg(not(windows))]
        let is_hidden = false;
        let (kind, mode) = match metadata.file_type() {
            kind if kind.is_symlink() => (Kind::Link, 0o777),
            kind if kind.is_dir() => (Kind::Directory, 0o755),
            kind if !kind.is_file() => (Kind::Special, 0),
            _ if metadata.permissions().readonly() => (Kind::File, 0o444),
            _ => (Kind::File, 0o644),
        };
        let (seconds, nanos) = metadata.created().map_or((0, 0), unix_time);
        Ok(Self {
            kind,
            size: metadata.len(),
            allocated: metadata.len(),
            mode,
            modified: unix_time(metadata.modified()?),
            changed: None,
            identity: (seconds.cast_unsigned(), nanos.into()),
            owner: 0,
            has_other_names: false,
            is_hidden,
        })
    }
}

/// Converts a time. Before 1970, the seconds are rounded down.
#[must_use]
pub fn unix_time(time: SystemTime) -> UnixTime {
    let seconds = |seconds: u64| i64::try_from(seconds).unwrap_or(i64::MAX);
    match time.duration_since(UNIX_EPOCH) {
        Ok(after) => (seconds(after.as_secs()), after.subsec_nanos()),
        Err(error) => {
            match (seconds(error.duration().as_secs()), error.duration().subsec_nanos()) {
                (before, 0) => (-before, 0),
                (before, nanos) => (-before - 1, 1_000_000_000 - nanos),
            }
        }
    }
}
