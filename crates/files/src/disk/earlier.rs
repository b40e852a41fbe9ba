//! Fills a new copy with the files of an earlier one that have the same paths.
//!
//! The fetch then compares the hashes of all parts, so a wrong or failed guess only costs time.

use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};

use rs2p_fs::{Access, Dir, Kind, Status};

use super::layout::Layout;
use super::space::Usage;
use super::tree::Tree;
use crate::manifest::{Entry, EntryKind};

pub(super) struct Earlier {
    root: PathBuf,
    tree: Tree,
    origin: Origin,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Origin {
    /// An incomplete fetch. Its files are moved.
    Staged,
    /// A copy that the user has named.
    Named,
    /// Whatever has the name of the share. Only files with the same size and time count, because the sharer could
    /// otherwise test guesses about the user's own files.
    Found,
}

impl Earlier {
    pub(super) fn open(root: &Path, origin: Origin) -> Option<Self> {
        Status::unfollowed(root).ok()?;
        let tree = Tree::new(Dir::open(root.parent()?).ok()?, root.file_name()?);
        Some(Self { root: root.to_owned(), tree, origin })
    }

    /// The room that the new copy takes over.
    pub(super) fn usage(&mut self, layout: &Layout) -> Usage {
        let files = layout.manifest().entries().filter_map(|it| self.status(layout, &it));
        Usage { bytes: files.map(|it| it.allocated).sum(), inodes: 0 }
    }

    /// Fills the entry's file, which `to` opens. Returns `None` if it has not.
    pub(super) fn fill(
        &mut self,
        layout: &Layout,
        entry: &Entry<'_>,
        to: impl FnOnce() -> Option<(PathBuf, File)>,
    ) -> Option<()> {
        let status = self.status(layout, entry)?;
        let (path, mut new) = to()?;
        let (dir, name) = self.tree.place(layout, entry).ok()?;
        if self.origin == Origin::Staged
            && !status.has_other_names
            && entry.holes().next().is_none()
            && let Ok(old) = dir.file(&name, Access::Write)
        {
            let wanted = new.metadata().ok()?;
            old.set_len(wanted.len()).ok()?;
            if old.metadata().ok()?.permissions() != wanted.permissions() {
                old.set_permissions(wanted.permissions()).ok()?;
            }
            drop((old, new));
            return fs::rename(layout.path(&self.root, entry.index()), path).ok();
        }
        let mut old = dir.file(&name, Access::Read).ok()?;
        // After a failure, the file may have some data, which the fetch has to check as well.
        let _ = entry.data().try_for_each(|data| {
            old.seek(SeekFrom::Start(data.start))?;
            new.seek(SeekFrom::Start(data.start))?;
            io::copy(&mut (&old).take(data.end - data.start), &mut new).map(drop)
        });
        Some(())
    }

    /// The earlier file of an entry, if it is of use.
    fn status(&mut self, layout: &Layout, entry: &Entry<'_>) -> Option<Status> {
        let EntryKind::File { size } = entry.kind() else { return None };
        let (dir, name) = self.tree.place(layout, entry).ok()?;
        let status = dir.status(&name).ok().filter(|it| it.kind == Kind::File && it.size > 0)?;
        let is_same = (status.size, status.modified) == (size, entry.header().modified);
        (is_same || self.origin != Origin::Found).then_some(status)
    }
}
