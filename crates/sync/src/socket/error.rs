//! The error of the calls that change a dictionary or its store.

#[cfg(feature = "net")]
use std::sync::Arc;

use rs2p_base::net::Stopped;
#[cfg(feature = "net")]
use rs2p_store::{FollowError, StoreError};
use thiserror::Error;

use crate::error::WriteError;

/// Why a write did not happen, or is not on the disk.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SyncError {
    /// It was refused.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// The write was made and sent to the others, but the file cannot be written now. The node keeps
    /// the write in memory, and writes it when the disk works again.
    #[cfg(feature = "net")]
    #[error("the write was made, and will be saved as soon as possible: {0}")]
    NotSaved(Arc<StoreError>),
    /// The node was closed while its file could not be written.
    #[cfg(feature = "net")]
    #[error("{0}")]
    Unsaved(Arc<StoreError>),
    /// Saving and backups need a store, and the node has none.
    #[error(
        "this node keeps its data in memory, so it has no store to save or back up: export the data"
    )]
    NoStore,
    /// A backup has failed. The node's store is unchanged.
    #[cfg(feature = "net")]
    #[error("the backup has failed: {0}")]
    Backup(Arc<StoreError>),
    /// The node has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

#[cfg(feature = "net")]
impl From<FollowError> for SyncError {
    fn from(error: FollowError) -> Self {
        match error {
            FollowError::Stopped(stopped) => Self::Stopped(stopped),
            FollowError::Store(error) => Self::NotSaved(error),
        }
    }
}
