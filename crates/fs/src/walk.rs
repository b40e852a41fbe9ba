//! Lists what is below a directory, without opening its files.

use std::collections::VecDeque;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::dir::Dir;
use super::status::{Kind, Status};

/// The suffix of the incomplete fetches of `rs2p-files`.
pub const INCOMPLETE: &str = ".rs2p-incomplete";
/// The suffix of the incomplete fetches of `rs2p-bytestag`.
pub const BYTESTAG_INCOMPLETE: &str = ".bytestag-incomplete";

/// The rules of a walk. It reports the entries of one directory at a time, sorted by name.
#[derive(Clone, Copy, Debug, Default)]
pub struct Walk {
    /// The order of the directories.
    pub order: Order,
    /// Whether links within the root count as what they lead to. Otherwise all are reported as
    /// links, and none is followed.
    pub follows_links: bool,
    /// Whether hidden entries are reported.
    pub hidden: bool,
    /// The maximum number of entries that are read from one directory.
    pub max_names: usize,
    /// The maximum depth below the root of a directory that is read.
    pub max_depth: usize,
}

/// The order in which a walk reads directories.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Order {
    /// All that is below a directory comes before its next sibling.
    #[default]
    DepthFirst,
    /// One level after the other.
    BreadthFirst,
}

/// Receives what a walk finds. An error ends the walk.
pub trait Visitor {
    /// Why the walk ends.
    type Error;

    /// The walk is about to read a directory.
    fn enter(&mut self, path: &Path) -> Result<(), Self::Error>;

    /// Takes an entry. To have a directory read, return the number that its entries get as `parent`.
    fn entry(&mut self, found: Found<'_>) -> Result<Option<usize>, Self::Error>;

    /// Takes a path whose content is not reported, or not all of it.
    fn skip(&mut self, path: PathBuf, reason: Skip) -> Result<(), Self::Error>;
}

/// An entry of a directory.
#[derive(Clone, Copy, Debug)]
pub struct Found<'a> {
    /// Its directory.
    pub dir: &'a Dir,
    /// The visitor's number for its directory; 0 for the root.
    pub parent: usize,
    /// Its name.
    pub name: &'a OsStr,
    /// Its path, which begins with the root.
    pub path: &'a Path,
    /// Its status, or that of its target if links are followed.
    pub status: Status,
}

/// Why a walk skips a path.
#[derive(Debug)]
pub enum Skip {
    /// It is hidden, or a link to something hidden.
    Hidden,
    /// A link that leads out of the root.
    Outside,
    /// A link to an enclosing directory, or a link to a directory below another link.
    Repeated,
    /// A directory without entries.
    Empty,
    /// An incomplete fetch.
    Incomplete,
    /// A directory below [`Walk::max_depth`].
    TooDeep,
    /// A directory with more than [`Walk::max_names`] entries.
    TooMany,
    /// It cannot be read.
    Unreadable(io::Error),
}

struct Directory {
    path: PathBuf,
    /// Without links.
    real: PathBuf,
    number: usize,
    depth: usize,
    /// Whether a link led here. Links to directories are not followed below it, so that they
    /// cannot multiply.
    is_linked: bool,
}

impl Walk {
    /// Walks the directory `root`, whose path without links is `real`.
    pub fn run<V: Visitor>(
        &self,
        root: &Path,
        real: &Path,
        visitor: &mut V,
    ) -> Result<(), V::Error> {
        let (path, top) = (root.to_owned(), real.to_owned());
        let first = Directory { path, real: top, number: 0, depth: 0, is_linked: false };
        let mut waiting = VecDeque::from([first]);
        while let Some(directory) = waiting.pop_front() {
            visitor.enter(&directory.path)?;
            let mut below = self.read(&directory, real, visitor)?;
            if directory.depth >= self.max_depth {
                below.drain(..).rev().try_for_each(|it| visitor.skip(it.path, Skip::TooDeep))?;
            }
            match self.order {
                Order::DepthFirst => below.into_iter().rev().for_each(|it| waiting.push_front(it)),
                Order::BreadthFirst => waiting.extend(below),
            }
        }
        Ok(())
    }

    /// Reports the entries of a directory, and returns the subdirectories that are to be read.
    fn read<V: Visitor>(
        &self,
        directory: &Directory,
        root: &Path,
        visitor: &mut V,
    ) -> Result<Vec<Directory>, V::Error> {
        let mut skipped = Vec::new();
        let listed = self.list(directory, root, &mut skipped);
        skipped.into_iter().try_for_each(|(path, reason)| visitor.skip(path, reason))?;
        let mut below = Vec::new();
        let (dir, names) = match listed {
            Ok((_, names)) if names.is_empty() => {
                return visitor.skip(directory.path.clone(), Skip::Empty).map(|()| below);
            }
            Err(error) => {
                return visitor.skip(directory.path.clone(), error.into()).map(|()| below);
            }
            Ok(listed) => listed,
        };
        for name in &names {
            let path = directory.path.join(name);
            let (status, target) = match self.examine(directory, &dir, name, root) {
                Ok(examined) => examined,
                Err(reason) => {
                    visitor.skip(path, reason)?;
                    continue;
                }
            };
            let found = Found { dir: &dir, parent: directory.number, name, path: &path, status };
            if let Some(number) = visitor.entry(found)?.filter(|_| status.kind == Kind::Directory) {
                let is_linked = directory.is_linked || target.is_some();
                let real = target.unwrap_or_else(|| directory.real.join(name));
                below.push(Directory { path, real, number, depth: directory.depth + 1, is_linked });
            }
        }
        Ok(below)
    }

    /// Opens a directory, and returns its names, sorted.
    fn list(
        &self,
        directory: &Directory,
        root: &Path,
        skipped: &mut Vec<(PathBuf, Skip)>,
    ) -> io::Result<(Dir, Vec<OsString>)> {
        let dir = match directory.real.strip_prefix(root) {
            // A directory on the way may have been replaced by a link since it was found.
            Ok(below) if !self.follows_links => Dir::open(root)?.descend(below)?,
            _ => Dir::open(&directory.path)?,
        };
        let mut names = Vec::new();
        for name in dir.names()? {
            let name = name?;
            let ends_with = |suffix: &str| name.as_encoded_bytes().ends_with(suffix.as_bytes());
            if ends_with(INCOMPLETE) || ends_with(BYTESTAG_INCOMPLETE) {
                skipped.push((directory.path.join(name), Skip::Incomplete));
            } else if names.len() == self.max_names {
                skipped.push((directory.path.clone(), Skip::TooMany));
                break;
            } else {
                names.push(name);
            }
        }
        names.sort_unstable_by(|a, b| a.as_encoded_bytes().cmp(b.as_encoded_bytes()));
        Ok((dir, names))
    }

    /// What an entry is, and its real path if it is a link that is followed.
    fn examine(
        &self,
        directory: &Directory,
        dir: &Dir,
        name: &OsStr,
        root: &Path,
    ) -> Result<(Status, Option<PathBuf>), Skip> {
        let own = dir.status(name)?;
        if !self.hidden && (is_hidden(name) || own.is_hidden) {
            return Err(Skip::Hidden);
        }
        if own.kind != Kind::Link || !self.follows_links {
            return Ok((own, None));
        }
        let real = fs::canonicalize(directory.path.join(name))?;
        let Ok(below) = real.strip_prefix(root) else { return Err(Skip::Outside) };
        if !self.hidden && below.iter().any(is_hidden) {
            return Err(Skip::Hidden);
        }
        let status = Status::at(&real)?;
        let repeats = directory.is_linked || directory.real.starts_with(&real);
        if status.kind == Kind::Directory && repeats {
            return Err(Skip::Repeated);
        }
        Ok((status, Some(real)))
    }
}

impl From<io::Error> for Skip {
    fn from(error: io::Error) -> Self {
        Self::Unreadable(error)
    }
}

fn is_hidden(name: &OsStr) -> bool {
    name.as_encoded_bytes().starts_with(b".")
}
