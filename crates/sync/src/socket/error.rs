//! The error of the calls on a dictionary or its store.

use std::sync::Arc;

use rs2p_net::Stopped;
use rs2p_store::{FollowError, StoreError};
use thiserror::Error;

use crate::error::WriteError;
use crate::gap::Gap;

/// Why a read has no answer, or a write did not happen or is not on the disk.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SyncError {
    /// It was refused.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// The node does not hold the key, or all keys of a listing, and cannot tell whether other nodes do. Nothing has
    /// changed. [`local`](super::SyncSocket::local) answers from what the node holds.
    #[error("the answer is not known: {0}")]
    Incomplete(Gap),
    /// The node was closed with writes that no peer has confirmed, and it has no file.
    #[error("{}", rs2p_mesh::SaveError::Unshared)]
    Unshared,
    /// The write was made and sent to the others, but the file cannot be written now. The node keeps
    /// the write in memory, and writes it when the disk works again.
    #[error("the write was made, and will be saved as soon as possible: {0}")]
    NotSaved(Arc<StoreError>),
    /// The node was closed while its file could not be written.
    #[error("{0}")]
    Unsaved(Arc<StoreError>),
    /// Saving and backups need a store, and the node has none.
    #[error(
        "this node keeps its data in memory, so it has no store to save or back up: export the data"
    )]
    NoStore,
    /// A backup has failed. The node's store is unchanged.
    #[error("the backup has failed: {0}")]
    Backup(Arc<StoreError>),
    /// The node has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

/// So that results can be compared. A failure of the disk equals only its own clones.
impl PartialEq for SyncError {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Write(one), Self::Write(two)) => one == two,
            (Self::Incomplete(one), Self::Incomplete(two)) => one == two,
            (Self::NotSaved(one), Self::NotSaved(two))
            | (Self::Unsaved(one), Self::Unsaved(two))
            | (Self::Backup(one), Self::Backup(two)) => Arc::ptr_eq(one, two),
            _ => std::mem::discriminant(self) == std::mem::discriminant(other),
        }
    }
}

impl From<FollowError> for SyncError {
    fn from(error: FollowError) -> Self {
        match error {
            FollowError::Stopped(stopped) => Self::Stopped(stopped),
            FollowError::Store(error) => Self::NotSaved(error),
        }
    }
}
