//! The failures of a node's store.

use std::sync::Arc;

use rs2p_store::{Refused, StoreError};
use thiserror::Error;

/// Why values are not on the disk.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SaveError {
    /// Changes exist only in memory, and are lost if the node stops before the store recovers.
    #[error("not saved: {0}")]
    Unsaved(Arc<StoreError>),
    /// The store's writer accepts no more changes.
    #[error("not saved: {0}")]
    Refused(Refused),
    /// A backup was requested, but the node has no store.
    #[error("the node has no store to copy: it keeps its values in memory")]
    NoStore,
    /// The backup could not be written. The store is unchanged.
    #[error("no backup was made: {0}")]
    Backup(Arc<StoreError>),
}
