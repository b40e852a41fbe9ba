//! The error of the calls of a socket.

use std::sync::Arc;

use rs2p_base::VersionMismatch;
use rs2p_mesh::MeshError;
use rs2p_net::Stopped;
use rs2p_store::StoreError;
use thiserror::Error;

use crate::error::{NotReachable, ReadError, WriteError};
use crate::lock_state::LockError;

/// Why an operation on a [`ChordSocket`](crate::ChordSocket) failed.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum ChordError {
    /// A read failed.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// A write is not acknowledged.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// A lock was not taken.
    #[error(transparent)]
    Lock(#[from] LockError),
    /// A [typed](crate::ChordSocket::typed) value cannot be converted.
    #[cfg(feature = "serde")]
    #[error(transparent)]
    Convert(#[from] rs2p_mesh::ConvertError),
    /// The node cannot connect to another.
    #[error(transparent)]
    Connect(MeshError),
    /// The node cannot join.
    #[error(transparent)]
    Join(#[from] NotReachable),
    /// The node finds no ring, because the nodes that it dials speak another version.
    #[error(transparent)]
    OtherVersion(Box<VersionMismatch>),
    /// The node finds no ring, because it [cannot join](rs2p_mesh::MeshSocket::ready) the network.
    #[error(transparent)]
    Refused(MeshError),
    /// The node cannot serve now, or finds only members of another ring.
    #[error(transparent)]
    NotServing(#[from] crate::status::NotServing),
    /// The node has not created a ring.
    #[error(transparent)]
    Init(crate::error::InitError),
    /// The node cannot begin a recovery.
    #[error(transparent)]
    Recover(#[from] crate::error::RecoverError),
    /// The number of replicas was not changed.
    #[error(transparent)]
    Replicas(crate::error::ReplicasError),
    /// The node does not try to join.
    #[error("this node is a client: let it listen, and call join")]
    NotJoining,
    /// The file cannot be written now. The node keeps its records in memory, and writes them when the
    /// disk works again.
    #[error("the node's records will be saved as soon as possible: {0}")]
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
    /// [`update`](crate::ChordSocket::update) has stopped after some of its keys.
    #[error("not all of the keys were set: {cause}")]
    #[non_exhaustive]
    Partial {
        /// Why it has stopped.
        cause: WriteError,
    },
}
