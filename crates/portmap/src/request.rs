//! What a router is asked for, whatever the protocol.

use std::net::SocketAddrV4;

use crate::config::PortMappingConfig;
use crate::error::PortMappingError;
use crate::route;

pub(crate) struct Request {
    pub(crate) protocol: Protocol,
    /// The address at which the node listens.
    pub(crate) local: SocketAddrV4,
    /// The external port to ask for: that of the last mapping, and at first the node's own.
    pub(crate) external_port: u16,
    pub(crate) config: PortMappingConfig,
}

/// The protocol of the forwarded port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    Tcp,
    Udp,
}

impl Request {
    /// Whether the external port may differ from the node's. A node over TCP advertises its address,
    /// while the peers of a node over UDP use the port from which its datagrams come.
    pub(crate) fn accepts_any_port(&self) -> bool {
        self.protocol == Protocol::Tcp
    }

    /// The node's address as the router sees it.
    pub(crate) async fn internal(
        &self,
        gateway: SocketAddrV4,
    ) -> Result<SocketAddrV4, PortMappingError> {
        let from = *self.local.ip();
        if !from.is_unspecified() {
            return Ok(self.local);
        }
        let own = route::own_address(gateway).await;
        let own = own.map_err(|error| PortMappingError::Search { from, error })?;
        Ok(SocketAddrV4::new(own, self.local.port()))
    }

    /// The error if no router responds.
    pub(crate) fn unanswered(&self) -> PortMappingError {
        PortMappingError::NoGateway { waited: self.config.search, port: self.local.port() }
    }
}
