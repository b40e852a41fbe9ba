//! Sharing files and directories from a running node.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::{Arc, MutexGuard, PoisonError};
#[cfg(feature = "net")]
use std::time::Duration;

use rs2p_base::net::Stopped;
#[cfg(feature = "net")]
use rs2p_store::{Refused, Writer};
use thiserror::Error;
use tracing::info;

use crate::error::PutError;
use crate::node::{Boxed, DhtError, DhtNode, blocking};
use crate::share::{
    InfoError, Magnet, Scan, ScanConfig, ScanNote, ScanPreview, ScanProgress, ScanRoot, SharedFile,
    real_path,
};
use crate::shares::{Changes, ShareSummary, Shares, magnet_of};

/// Is told how far a scan has come, and can stop it.
type Progress = dyn FnMut(ScanProgress<'_>) -> ControlFlow<()> + Send;

/// What sharing a path would publish: see [`DhtNode::preview`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SharePreview {
    /// The file or directory, by its absolute path without links.
    pub root: ScanRoot,
    /// The files in it, and what is skipped.
    pub found: ScanPreview,
    /// Those of the files that the node does not share yet.
    pub new: Vec<PathBuf>,
}

/// What was shared: see [`DhtNode::share`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Shared {
    /// The link to all of it: to the file, or to a collection of the files in the directory.
    pub magnet: Magnet,
    /// The files, in the order of their paths, each with a link of its own.
    pub files: Vec<(Arc<SharedFile>, Magnet)>,
    /// What is not shared, and why.
    pub notes: Vec<ScanNote>,
    /// How many notes there were beyond those.
    pub notes_left_out: u64,
}

/// Nothing could be shared.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ShareError {
    /// There is no file that can be shared.
    #[error("nothing to share at {}{}", path.display(), first_of(notes))]
    Nothing {
        /// Where.
        path: PathBuf,
        /// What is there, and why it cannot be shared.
        notes: Vec<ScanNote>,
    },
    /// The path makes no sense to the system.
    #[error("{}: {source}", path.display())]
    Path {
        /// Which.
        path: PathBuf,
        /// Why.
        source: std::io::Error,
    },
    /// It is no longer shared by itself, but another shared directory contains it.
    #[error("{} is still shared as a part of {}: unshare that", path.display(), root.display())]
    Within {
        /// What was to be shared no longer.
        path: PathBuf,
        /// The directory that contains it.
        root: PathBuf,
    },
    /// The files are shared, but cannot be described together. Each has a link of its own.
    #[error(
        "the {files} files are shared, but make no collection: {source}. Share smaller directories, or take the link of each file"
    )]
    Collection {
        /// How many files.
        files: usize,
        /// Why.
        source: InfoError,
    },
    /// The scan was stopped.
    #[error("stopped before all files were hashed; those that were are shared")]
    Interrupted,
    /// The node, or its file.
    #[error(transparent)]
    Node(#[from] DhtError),
}

fn first_of(notes: &[ScanNote]) -> String {
    notes.first().map_or_else(String::new, |note| format!(": {note}"))
}

impl From<Stopped> for ShareError {
    fn from(stopped: Stopped) -> Self {
        Self::Node(stopped.into())
    }
}

impl From<PutError> for ShareError {
    fn from(error: PutError) -> Self {
        Self::Node(error.into())
    }
}

impl DhtNode {
    /// Shares a file, or all files of a directory and below it: hashes what is new or has changed,
    /// serves it from where it lies, and publishes it in the background
    /// ([`published`](Self::published) waits for that). Shared before, it is searched again: files
    /// that are gone are no longer shared.
    ///
    /// A path shares what [`Scan::run`] describes, without hidden files; a [`ScanRoot`] can include
    /// them. Other shared paths are not searched again. To show the files to a user before they are
    /// published, use [`preview`](Self::preview).
    ///
    /// `progress` is called while files are hashed, and stops that by [`ControlFlow::Break`].
    /// Dropping the future lets it go on in the background.
    ///
    /// # Errors
    /// There is nothing that can be shared, the node's file cannot be written, or the files of a
    /// directory are too many to be described together.
    pub async fn share(
        &self,
        root: impl Into<ScanRoot>,
        progress: impl FnMut(ScanProgress<'_>) -> ControlFlow<()> + Send + 'static,
    ) -> Result<Shared, ShareError> {
        self.share_root(real_root(root.into())?, None, Box::new(progress)).await
    }

    /// Lists the files that [`share`](Self::share) would publish, without reading them.
    /// [`share_previewed`](Self::share_previewed) then publishes these and no others.
    ///
    /// # Errors
    /// The path is invalid.
    pub async fn preview(&self, root: impl Into<ScanRoot>) -> Result<SharePreview, ShareError> {
        let root = real_root(root.into())?;
        let catalog = Arc::clone(self.lock_shares().catalog());
        Ok(blocking(move || {
            let found = Scan::preview(std::slice::from_ref(&root), &ScanConfig::default());
            let new = found.paths.iter().filter(|path| catalog.file(path).is_none());
            SharePreview { root, new: new.cloned().collect(), found }
        })
        .await)
    }

    /// As [`share`](Self::share), but skips files that have appeared since the preview.
    ///
    /// # Errors
    /// As [`share`](Self::share).
    pub async fn share_previewed(
        &self,
        preview: SharePreview,
        progress: impl FnMut(ScanProgress<'_>) -> ControlFlow<()> + Send + 'static,
    ) -> Result<Shared, ShareError> {
        self.share_root(preview.root, Some(preview.found.paths), Box::new(progress)).await
    }

    fn share_root(
        &self,
        root: ScanRoot,
        listed: Option<Vec<PathBuf>>,
        progress: Box<Progress>,
    ) -> Boxed<'_, Result<Shared, ShareError>> {
        Box::pin(async move {
            let path = root.path.clone();
            let scanned = self.change_shares(move |node| {
                let known = node.lock_shares().catalog().known();
                let (roots, config) = (std::slice::from_ref(&root), ScanConfig::default());
                let mut scan = Scan::run_listed(roots, listed, &known, &config, progress);
                let notes = (std::mem::take(&mut scan.notes), scan.notes_left_out);
                let outcome = (notes, scan.is_complete, scan.files.is_empty());
                (node.lock_shares().replace(&root, scan), outcome)
            });
            let ((notes, notes_left_out), is_complete, is_empty) = scanned.await?;
            if !is_complete {
                return Err(ShareError::Interrupted);
            }
            let shares = self.lock_shares();
            let Some(magnet) = shares.magnet(&path).filter(|_| !is_empty) else {
                return Err(ShareError::Nothing { path, notes });
            };
            let files: Vec<_> = shares.catalog().files_under(&path).map(with_magnet).collect();
            let magnet =
                magnet.map_err(|source| ShareError::Collection { files: files.len(), source })?;
            Ok(Shared { magnet, files, notes, notes_left_out })
        })
    }

    /// Searches all shared paths again: new and changed files are published, and files that are gone
    /// are no longer shared. Returns what is skipped, and why. The node never does this by itself.
    ///
    /// # Errors
    /// The node's file cannot be written, or the scan was stopped.
    pub async fn rescan(
        &self,
        progress: impl FnMut(ScanProgress<'_>) -> ControlFlow<()> + Send + 'static,
    ) -> Result<Vec<ScanNote>, ShareError> {
        let scanned = self.change_shares(move |node| {
            let roots: Vec<_> = node.lock_shares().roots().collect();
            let known = node.lock_shares().catalog().known();
            let mut scan = Scan::run(&roots, &known, &ScanConfig::default(), progress);
            let outcome = (std::mem::take(&mut scan.notes), scan.is_complete);
            (node.lock_shares().replace_all(scan), outcome)
        });
        let (notes, is_complete) = scanned.await?;
        if is_complete { Ok(notes) } else { Err(ShareError::Interrupted) }
    }

    /// Stops sharing a file or directory. Nodes that have its values keep them until they expire.
    /// Returns whether it was shared.
    ///
    /// # Errors
    /// Another shared directory contains it, or the node's file cannot be written.
    pub async fn unshare(&self, path: impl AsRef<Path>) -> Result<bool, ShareError> {
        let root = real_root(path.as_ref().into())?;
        let path = root.path.clone();
        let was_shared = self.shared_roots().contains(&path);
        if was_shared {
            let nothing = Scan { is_complete: true, ..Scan::default() };
            self.change_shares(move |node| (node.lock_shares().replace(&root, nothing), ()))
                .await?;
        }
        let shares = self.lock_shares();
        match shares.roots().find(|root| path.starts_with(&root.path)) {
            Some(root) if shares.catalog().files_under(&path).next().is_some() => {
                Err(ShareError::Within { path, root: root.path })
            }
            _ => Ok(was_shared),
        }
    }

    /// The files and directories that [`share`](Self::share) was called with, as absolute paths
    /// without links.
    #[must_use]
    pub fn shared_roots(&self) -> Vec<PathBuf> {
        self.lock_shares().roots().map(|root| root.path).collect()
    }

    /// The same with their sizes and links. A node with a store continues to share these after a
    /// restart: show them to the user then.
    #[must_use]
    pub fn shares(&self) -> Vec<ShareSummary> {
        self.lock_shares().summaries()
    }

    /// The shared files, each with its link.
    #[must_use]
    pub fn shared(&self) -> Vec<(Arc<SharedFile>, Magnet)> {
        let catalog = Arc::clone(self.lock_shares().catalog());
        catalog.files().map(with_magnet).collect()
    }

    fn lock_shares(&self) -> MutexGuard<'_, Shares> {
        self.shares.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs `change` where it may block, then serves and saves the result.
    async fn change_shares<T: Send + 'static>(
        &self,
        change: impl FnOnce(&Self) -> (Changes, T) + Send + 'static,
    ) -> Result<T, ShareError> {
        let node = self.clone();
        let outcome = blocking(move || {
            #[cfg_attr(
                not(feature = "net"),
                expect(unused_variables, reason = "there is no store")
            )]
            let (changes, outcome) = change(&node);
            node.serve_shares()?;
            #[cfg(feature = "net")]
            if let Some(writer) = &node.writer {
                write_blocking(writer, &changes)?;
            }
            Ok::<_, DhtError>(outcome)
        });
        let outcome = outcome.await?;
        let files = self.lock_shares().catalog().files().count();
        info!(files, "shared files are up to date");
        #[cfg(feature = "net")]
        if let Some(writer) = &self.writer {
            // While the disk fails, it is written later.
            let _ = writer.flush().await;
        }
        Ok(outcome)
    }

    /// Hands what is shared now to the machine.
    fn serve_shares(&self) -> Result<(), Stopped> {
        // Held to the end, so that an earlier state cannot replace a later one.
        let shares = self.lock_shares();
        let (library, values) = shares.values();
        self.node.call(|dht, now| dht.share(now, library, values))
    }

    /// Continues with what was shared before a restart, if anything was.
    pub(crate) fn resume_sharing(&self) -> Result<(), Stopped> {
        let is_sharing = self.lock_shares().catalog().files().next().is_some();
        if is_sharing { self.serve_shares() } else { Ok(()) }
    }
}

fn real_root(ScanRoot { path, hidden }: ScanRoot) -> Result<ScanRoot, ShareError> {
    let path = real_path(&path).map_err(|source| ShareError::Path { path, source })?;
    Ok(ScanRoot { path, hidden })
}

fn with_magnet(file: &Arc<SharedFile>) -> (Arc<SharedFile>, Magnet) {
    (Arc::clone(file), magnet_of(file))
}

/// Hands over changes as soon as there is room for them, unless the disk fails.
#[cfg(feature = "net")]
fn write_blocking(writer: &Writer, changes: &Changes) -> Result<(), Refused> {
    let problems = writer.problems();
    loop {
        match writer.write(changes.clone()) {
            Err(Refused::QueueFull { .. }) if problems.borrow().is_none() => {
                std::thread::sleep(Duration::from_millis(20));
            }
            written => return written.map(drop),
        }
    }
}
