//! Reaches the entries of a manifest on the disk, without following links.

use std::borrow::Cow;
use std::ffi::{OsStr, OsString};
use std::io;

use rs2p_fs::Dir;

use super::layout::Layout;
use crate::manifest::Entry;

/// A copy of a manifest's entries. It keeps two directories open.
#[derive(Debug)]
pub(super) struct Tree {
    /// The directory that the root is in.
    base: Dir,
    root: OsString,
    /// The directory that was used last, by its index. Siblings are adjacent in a manifest.
    current: Option<(usize, Dir)>,
}

impl Tree {
    pub(super) fn new(base: Dir, root: &OsStr) -> Self {
        Self { base, root: root.to_owned(), current: None }
    }

    /// The directory of an entry, and its name in there.
    pub(super) fn place<'a>(
        &'a mut self,
        layout: &'a Layout,
        entry: &Entry<'a>,
    ) -> io::Result<(&'a Dir, Cow<'a, OsStr>)> {
        if entry.index() == 0 {
            return Ok((&self.base, Cow::Borrowed(&self.root)));
        }
        let current = match self.current.take() {
            Some(current) if current.0 == entry.parent() => current,
            _ => {
                let above = layout.manifest().entry(entry.parent()).lineage();
                let names = above.iter().map(|it| layout.name(it));
                let root = Cow::Borrowed(self.root.as_os_str());
                (entry.parent(), self.base.descend(std::iter::once(root).chain(names))?)
            }
        };
        Ok((&self.current.insert(current).1, layout.name(entry)))
    }
}
