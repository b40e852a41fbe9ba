//! What a node reports about its shares and fetches.

use std::path::PathBuf;

use rs2p_base::{NodeId, RequestId};

use crate::error::{FetchError, ShareError};
use crate::link::Link;
use crate::paths::Paths;
use crate::storage::Progress;

/// An event of [`Files`](crate::Files).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum FilesEvent {
    /// A fetch has ended.
    #[non_exhaustive]
    Fetched {
        /// The id that [`Files::fetch`](crate::Files::fetch) returned.
        request: RequestId,
        /// The copy, or the error.
        result: Result<Fetched, FetchError>,
    },
    /// A peer reports that it has finished its fetch of something that this node holds.
    #[non_exhaustive]
    Sent {
        /// The peer.
        peer: NodeId,
        /// What it has fetched.
        path: PathBuf,
        /// The files that it has left out because they have changed, by its own account.
        missing: Paths,
    },
    /// The node has stopped serving something, because it has changed on the disk.
    #[non_exhaustive]
    Withdrawn {
        /// What was shared or fetched.
        path: PathBuf,
        /// The file that has changed.
        reason: ShareError,
    },
    /// A file of a [`Selection`](crate::disk::Selection) has changed or cannot be read. Receivers get the others.
    #[non_exhaustive]
    LeftOut {
        /// The file, and the cause.
        reason: ShareError,
    },
    /// Jobs wait for [`Files::take_jobs`](crate::Files::take_jobs). A node with a `FilesSocket` never emits it.
    Jobs,
}

impl FilesEvent {
    /// The bytes that it keeps allocated, roughly.
    pub(crate) fn size(&self) -> usize {
        let of_paths = |paths: &Paths| paths.first.iter().map(String::len).sum::<usize>();
        match self {
            Self::Fetched { result: Ok(it), .. } => {
                let lists = [&it.missing, &it.extra, &it.replaced, &it.skipped, &it.outdated];
                it.path.capacity() + lists.into_iter().map(of_paths).sum::<usize>()
            }
            Self::Fetched { result: Err(error), .. } => error.to_string().len(),
            Self::Sent { path, missing, .. } => path.capacity() + of_paths(missing),
            Self::Withdrawn { path, reason } => path.capacity() + reason.to_string().len(),
            Self::LeftOut { reason } => reason.to_string().len(),
            Self::Jobs => 0,
        }
    }
}

/// A complete copy.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Fetched {
    /// Where it is.
    pub path: PathBuf,
    /// The size of its files in bytes, with their holes.
    pub size: u64,
    /// The number of its regular files.
    pub files: u64,
    /// Bytes of the manifest and the files that this fetch has received.
    pub received: u64,
    /// The number of entries whose name this system cannot hold, and which got another one.
    pub renamed: u64,
    /// What the sharer could not read when it made the link, which therefore lacks it.
    pub missing: Paths,
    /// What an updated copy has besides the shared entries. An update deletes nothing.
    pub extra: Paths,
    /// The files and symbolic links that an update has replaced.
    pub replaced: Paths,
    /// What no share contains, such as pipes and symbolic links that lead outside.
    pub skipped: Paths,
    /// What the copy has as the link names it, and the sharer has changed or removed since.
    pub outdated: Paths,
}

/// Something that a node serves, because it has shared or fetched it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Held {
    /// Its link.
    pub link: Link,
    /// Where it is.
    pub path: PathBuf,
    /// The further paths of a share of several.
    pub others: Vec<PathBuf>,
    /// The size of its files in bytes, with their holes.
    pub size: u64,
    /// The number of its regular files.
    pub files: u64,
}

/// A peer that fetches from this node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Upload {
    /// The peer.
    pub peer: NodeId,
    /// What it fetches.
    pub path: PathBuf,
    /// How much it has, from all holders, by its own account.
    pub progress: Progress,
}
