//! Why no port is forwarded.

use std::io;
use std::net::{Ipv4Addr, SocketAddrV4, SocketAddrV6};
use std::time::Duration;

use thiserror::Error;

/// An error creating or renewing a port mapping.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum PortMappingError {
    /// The node listens on a loopback address.
    #[error(
        "no router can forward a port to {0}: have the node listen on 0.0.0.0, or on this \
         machine's address in the local network"
    )]
    Loopback(SocketAddrV4),
    /// The node listens on an IPv6 address, to which routers forward no ports.
    #[error("{0} is an IPv6 address, which needs no port forwarding")]
    Ipv6(SocketAddrV6),
    /// The discovery request could not be sent.
    #[error("cannot search for a router from {from}: {error}: is this machine in a network?")]
    Search {
        /// The local address used.
        from: Ipv4Addr,
        /// The underlying error.
        #[source]
        error: io::Error,
    },
    /// No router responded to discovery.
    #[error(
        "no router has answered within {waited:?}: switch UPnP, PCP or NAT-PMP on in the router's \
         settings, or have it forward port {port} to this machine by hand"
    )]
    NoGateway {
        /// The duration of the discovery.
        waited: Duration,
        /// The port of the node.
        port: u16,
    },
    /// The router sent no usable response.
    #[error(
        "the router at {gateway} {what}: restart it, or have it forward port {port} to this \
         machine by hand"
    )]
    Unusable {
        /// The address of the router.
        gateway: SocketAddrV4,
        /// The port of the node.
        port: u16,
        /// A description of the problem.
        what: String,
    },
    /// The router already forwards this port to another machine or program.
    #[error(
        "the router at {gateway} forwards port {port} already, to another machine or program: \
         have the node listen on another port"
    )]
    Taken {
        /// The address of the router.
        gateway: SocketAddrV4,
        /// The port of the node.
        port: u16,
    },
    /// The router rejected the request.
    #[error(
        "the router at {gateway} does not forward port {port} (error {code}: {text}): allow \
         it in the router's settings, or have it forward the port by hand"
    )]
    Refused {
        /// The address of the router.
        gateway: SocketAddrV4,
        /// The port of the node.
        port: u16,
        /// The error code of UPnP, PCP or NAT-PMP.
        code: u16,
        /// The router's error description, at most 100 characters.
        text: String,
    },
    /// The mapping has been closed.
    #[error("the port mapping has been closed")]
    Closed,
}
