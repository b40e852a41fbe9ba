//! The states of a port mapping.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::Arc;
use std::time::Duration;

use crate::error::PortMappingError;

/// The state of a port mapping.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum PortMappingState {
    /// Discovery or the first request is in progress.
    Searching,
    /// The router forwards the port.
    Mapped(MappedPort),
    /// The last attempt failed. The next one follows automatically.
    Failed(Arc<PortMappingError>),
    /// The mapping is closed. The port has been released, if the router responded.
    Closed,
}

/// A port that a router forwards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MappedPort {
    /// The address of the router.
    pub gateway: SocketAddrV4,
    /// The local address that the router forwards to.
    pub internal: SocketAddrV4,
    /// The external port, which for UDP equals the node's port.
    pub port: u16,
    /// The router's external address, if it reports one. A private address indicates a second NAT,
    /// so the node is still unreachable from outside.
    pub external: Option<Ipv4Addr>,
    /// The lifetime of the mapping without renewal. `None` means until the router restarts.
    pub lease: Option<Duration>,
}
