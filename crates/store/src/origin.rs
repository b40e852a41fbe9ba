//! Tells the file of a node from its copies, which can lack writes that the node has acknowledged.
//!
//! | a copy | shows by |
//! | --- | --- |
//! | is a new file | the *origin*: the store records the file's time of creation and its inode |
//! | is written over the old file | the *mark*: an extended attribute whose name has a recent position of the log |
//!
//! Tools that restore attributes overwrite their values, but leave the other names, so the position is in the name. The
//! mark follows a write only after that is on the disk. A crash can thus leave the mark behind the log, but never ahead.
//!
//! The number of the device changes with a remount, and the time of the last change with each `chown` of a service
//! manager, so neither counts. A snapshot of the file system keeps origin and mark, and passes for the original.

use std::fs::File;
use std::io;

use crate::changes::Changes;
use crate::database::Database;
use crate::file::StoreFile;

/// Whether the file has got its content from elsewhere. Once that is so, it stays so until the next [`stamp`] and [`mark`].
pub(crate) fn is_copy(file: &StoreFile, database: &Database) -> Result<bool, redb::Error> {
    let (file, position) = (file.handle(), database.parts()?.0.position());
    if marks::list(file).into_iter().any(|marked| marked > position) {
        // Upkeep moves the log on, even if no node starts with this file.
        marks::add(file, u64::MAX);
        return Ok(true);
    }
    let recorded = database.read(|snapshot| snapshot.meta(ORIGIN))?;
    match recorded.as_deref().and_then(Origin::decode) {
        Some(recorded) => Ok(!recorded.is_same(Origin::of(file)?)),
        // The store belongs to no node, or only earlier releases have run with it.
        None => Ok(false),
    }
}

/// Adds the origin of the file to a transaction.
pub(crate) fn stamp(file: &StoreFile, changes: &mut Changes) -> io::Result<()> {
    changes.set_meta(ORIGIN, Origin::of(file.handle())?.encode());
    Ok(())
}

/// The store has written itself into a new file, which is the original from now on.
pub(crate) fn carry_over(file: &StoreFile, database: &Database) -> Result<(), redb::Error> {
    let mut changes = Changes::new();
    if database.read(|snapshot| snapshot.meta(ORIGIN))?.is_some() {
        stamp(file, &mut changes)?;
    }
    database.write(&changes)
}

/// Marks the file with a position of its log that is on the disk. A file system without attributes ignores that.
pub(crate) fn mark(file: &StoreFile, position: u64) {
    marks::add(file.handle(), position);
    for other in marks::list(file.handle()) {
        if other != position {
            marks::remove(file.handle(), other);
        }
    }
}

/// What the system says of a file. 0 stands for unknown.
#[derive(Clone, Copy, Debug)]
struct Origin {
    /// In nanoseconds since 1970.
    created: u64,
    inode: u64,
}

impl Origin {
    /// With musl, the standard library lacks the time of creation.
    #[cfg(target_os = "linux")]
    fn of(file: &File) -> io::Result<Self> {
        use std::os::unix::fs::MetadataExt as _;

        use rustix::fs::{AtFlags, StatxFlags, statx};

        let created = match statx(file, c"", AtFlags::EMPTY_PATH, StatxFlags::BTIME) {
            Ok(found) if found.stx_mask & StatxFlags::BTIME.bits() != 0 => {
                let (seconds, nanos) = (found.stx_btime.tv_sec, found.stx_btime.tv_nsec);
                seconds.cast_unsigned().wrapping_mul(1_000_000_000).wrapping_add(nanos.into())
            }
            _ => 0,
        };
        Ok(Self { created, inode: file.metadata()?.ino() })
    }

    /// The time of creation proves nothing here: tools restore it, and a new file inherits it from a deleted one of the
    /// same name.
    #[cfg(windows)]
    fn of(file: &File) -> io::Result<Self> {
        Ok(Self { created: 0, inode: winapi_util::file::information(file)?.file_index() })
    }

    #[cfg(not(any(target_os = "linux", windows)))]
    fn of(file: &File) -> io::Result<Self> {
        let found = file.metadata()?;
        let created = found.created().ok();
        let created = created.and_then(|time| time.duration_since(std::time::UNIX_EPOCH).ok());
        let inode = cfg_select! {
            unix => std::os::unix::fs::MetadataExt::ino(&found),
            _ => 0,
        };
        Ok(Self { created: created.map_or(0, |time| time.as_nanos() as u64), inode })
    }

    fn is_same(self, other: Self) -> bool {
        if self.created == 0 || other.created == 0 {
            return self.inode == other.inode;
        }
        // Some file systems number their inodes anew at each mount. On Linux, no tool can set the time of creation.
        self.created == other.created && (cfg!(target_os = "linux") || self.inode == other.inode)
    }

    fn encode(self) -> Vec<u8> {
        [self.created, self.inode].map(u64::to_be_bytes).concat()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let [created, inode, ..] = *bytes.as_chunks().0 else { return None };
        Some(Self { created: u64::from_be_bytes(created), inode: u64::from_be_bytes(inode) })
    }
}

#[cfg(any(target_os = "linux", target_os = "macos"))]
mod marks {
    use std::fs::File;

    use rustix::fs::{XattrFlags, flistxattr, fremovexattr, fsetxattr};

    pub(super) fn list(file: &File) -> Vec<u64> {
        let mut names = vec![0_u8; MAX_NAMES];
        let length = flistxattr(file, &mut names[..]).unwrap_or(0);
        let position = |name| str::from_utf8(name).ok()?.strip_prefix(PREFIX)?.parse().ok();
        names[..length].split(|byte| *byte == 0).filter_map(position).collect()
    }

    pub(super) fn add(file: &File, position: u64) {
        let _ = fsetxattr(file, format!("{PREFIX}{position}"), b"1", XattrFlags::empty());
    }

    pub(super) fn remove(file: &File, position: u64) {
        let _ = fremovexattr(file, format!("{PREFIX}{position}"));
    }

    const PREFIX: &str = "user.rs2p.";
    /// The bytes of all names of a file's attributes, as Linux limits them.
    const MAX_NAMES: usize = 64 << 10;
}

#[cfg(not(any(target_os = "linux", target_os = "macos")))]
mod marks {
    use std::fs::File;

    pub(super) const fn list(_file: &File) -> Vec<u64> {
        Vec::new()
    }

    pub(super) const fn add(_file: &File, _position: u64) {}

    pub(super) const fn remove(_file: &File, _position: u64) {}
}

/// The name of the origin beside the entries.
const ORIGIN: &str = "rs2p origin";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_inode_decides_only_where_the_time_of_creation_cannot() {
        let origin = |created, inode| Origin { created, inode };
        assert!(
            !origin(5, 1).is_same(origin(6, 1)),
            "a new file can get the inode of a deleted one"
        );
        assert_eq!(origin(5, 1).is_same(origin(5, 2)), cfg!(target_os = "linux"));
        assert!(origin(5, 1).is_same(origin(0, 1)));
        assert!(!origin(0, 1).is_same(origin(0, 2)));
    }
}
