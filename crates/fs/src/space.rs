//! The free space of a disk.

use std::path::Path;

/// The size of a file system, and how much of it this user can still fill.
#[derive(Clone, Copy, Debug)]
pub struct Space {
    /// All bytes.
    pub all: u64,
    /// The free bytes.
    pub free: u64,
    /// The unit of allocation in bytes.
    pub block: u64,
    /// The free inodes, if their number is limited.
    pub inodes: Option<u64>,
}

impl Space {
    /// The space of the file system that a path is on, if the system reports it.
    #[cfg(unix)]
    #[must_use]
    pub fn of(path: &Path) -> Option<Self> {
        let disk = rustix::fs::statvfs(path).ok()?;
        let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize);
        let inodes = (disk.f_files > 0).then_some(disk.f_favail);
        Some(Self {
            all: bytes(disk.f_blocks),
            free: bytes(disk.f_bavail),
            block: bytes(1),
            inodes,
        })
    }

    /// The space of the file system that a path is on, if the system reports it.
    #[cfg(windows)]
    #[must_use]
    pub fn of(path: &Path) -> Option<Self> {
        let disk = fs4::statvfs(path).ok()?;
        let (all, free) = (disk.total_space(), disk.available_space());
        Some(Self { all, free, block: disk.allocation_granularity(), inodes: None })
    }

    /// This system does not report its space.
    #[cfg(not(any(unix, windows)))]
    #[must_use]
    pub const fn of(_: &Path) -> Option<Self> {
        None
    }
}
