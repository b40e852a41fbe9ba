//! Why a node does not start.

use std::io;

use rs2p_base::{Endpoint, EndpointError};
use rs2p_net::{ListenError, Stopped};
#[cfg(feature = "store")]
use rs2p_store::StoreError;
use thiserror::Error;

/// Why a node failed to start.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum StartError {
    /// The node cannot bind a listener.
    #[error(transparent)]
    Listen(#[from] ListenError),
    /// Other machines could reach a node that has no network key. Nothing was bound or stored.
    #[error(
        "without a network key, everyone who reaches this node could read and change the data of \
         the network: give all nodes a `key`, or accept the risk with `insecure`"
    )]
    Exposed {
        /// The listening address. With a transport such as iroh, it can be one of loopback.
        address: Endpoint,
    },
    /// The given id does not match the identity, and the network has a key or requires signatures.
    #[error(
        "in a network with a key or with signatures, the id of a node follows from its identity: give an \
         identity instead of an id"
    )]
    Id,
    /// Discovery on the local network failed to start.
    #[cfg(feature = "lan")]
    #[error("the local network cannot be searched: {0}")]
    Lan(io::Error),
    /// The node cannot read its stored revocations, so it would accept revoked nodes.
    #[error("the store has revocations in a form that this version cannot read: use a newer one")]
    Revocations,
    /// The transport failed to start.
    #[error("the transport cannot be used: {0}")]
    Transport(io::Error),
    /// The system's random number generator failed.
    #[error("no random numbers from the system: {0}")]
    Random(#[from] getrandom::Error),
    /// The node stopped during its start.
    #[error(transparent)]
    Stopped(#[from] Stopped),
    /// The text of an address is invalid.
    #[error(transparent)]
    Address(#[from] EndpointError),
    /// The file cannot be used, or was damaged and has been set aside.
    #[cfg(feature = "store")]
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The file cannot be migrated. It is unchanged.
    #[cfg(feature = "store")]
    #[error(transparent)]
    Migration(std::sync::Arc<StoreError>),
    /// A protocol cannot read its records. The file is unchanged.
    #[error("the protocol {protocol:?} cannot read its records: {source}")]
    Restore {
        /// The name of the protocol.
        protocol: &'static str,
        /// The error of [`Durable::load`](crate::Durable::load).
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// Two protocols have the same name, such as two `Presence` with different metadata. One would receive the
    /// messages of both. Nothing was bound or stored.
    #[error("two protocols have the name {protocol:?}: rename or remove one of them")]
    SameName {
        /// The name.
        protocol: &'static str,
    },
}
