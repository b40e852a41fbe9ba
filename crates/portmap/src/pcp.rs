//! Maps a port by PCP, or by its predecessor NAT-PMP.

use std::fmt::Display;
use std::net::{IpAddr, Ipv4Addr, SocketAddrV4};
use std::num::NonZeroU16;
use std::time::Duration;

use crab_nat::pcp::{self, BaseMapRequest, Nonce};
use crab_nat::{
    GATEWAY_PORT, InternetProtocol, MappingFailure, PortMapping, PortMappingOptions,
    PortMappingType, TimeoutConfig, VersionCode, natpmp,
};

use crate::error::PortMappingError;
use crate::request::{Protocol, Request};
use crate::route;
use crate::state::MappedPort;

/// A gateway, and one of the protocols that it may speak.
#[derive(Clone, Copy)]
pub(crate) struct Server {
    pub(crate) gateway: SocketAddrV4,
    version: VersionCode,
    /// A PCP server changes a mapping only for the nonce that created it.
    nonce: Nonce,
}

/// Finds the servers to ask, and keeps their nonce while the gateway stays the same.
#[derive(Default)]
pub(crate) struct Servers {
    last: Option<(SocketAddrV4, Nonce)>,
}

impl Servers {
    /// The default gateway with each protocol, unless it would forward to the wrong address.
    pub(crate) async fn find(&mut self, request: &Request) -> Option<[Server; 2]> {
        let gateway = SocketAddrV4::new(route::default_gateway().await?, GATEWAY_PORT);
        // Both protocols forward to the address from which the request comes.
        let own = route::own_address(gateway).await.ok()?;
        if ![Ipv4Addr::UNSPECIFIED, own].contains(request.local.ip()) {
            return None;
        }
        self.last.take_if(|(last, _)| *last != gateway);
        let (_, nonce) = *self.last.get_or_insert_with(|| (gateway, rand::random()));
        let server = |version| Server { gateway, version, nonce };
        Some([VersionCode::Pcp, VersionCode::NatPmp].map(server))
    }
}

impl Server {
    /// Creates or renews a mapping, and waits this long for each response.
    pub(crate) async fn map(
        &self,
        request: &Request,
        wait: Duration,
    ) -> Result<(PortMapping, MappedPort), PortMappingError> {
        let (gateway, internal) = (self.gateway, request.internal(self.gateway).await?);
        let port = NonZeroU16::new(internal.port()).ok_or_else(|| request.unanswered())?;
        let granted = self.ask(request, *internal.ip(), port, wait).await;
        let (mapping, external) = granted.map_err(|failure| self.error(request, failure))?;
        if mapping.lifetime() == 0 {
            return Err(self.unusable(request, "the mapping has no lifetime"));
        }
        if mapping.external_port() != port && !request.accepts_any_port() {
            // A mapping that is not removed expires.
            let _ = mapping.try_drop().await;
            return Err(PortMappingError::Taken { gateway, port: port.get() });
        }
        let port = mapping.external_port().get();
        let lease = Some(Duration::from_secs(mapping.lifetime().into()));
        let external = external.filter(|ip| !ip.is_unspecified());
        Ok((mapping, MappedPort { gateway, internal, port, external, lease }))
    }

    /// Returns the mapping, and the router's external address.
    async fn ask(
        &self,
        request: &Request,
        own: Ipv4Addr,
        port: NonZeroU16,
        wait: Duration,
    ) -> Result<(PortMapping, Option<Ipv4Addr>), MappingFailure> {
        let gateway = (*self.gateway.ip()).into();
        let protocol = match request.protocol {
            Protocol::Tcp => InternetProtocol::Tcp,
            Protocol::Udp => InternetProtocol::Udp,
        };
        // Three datagrams, whose timeouts double: 1 + 2 + 4 sevenths.
        let timeouts =
            TimeoutConfig { initial_timeout: wait / 7, max_retries: 2, max_retry_timeout: None };
        let options = PortMappingOptions {
            external_port: NonZeroU16::new(request.external_port),
            lifetime_seconds: request.config.lease.as_secs().try_into().ok(),
            timeout_config: Some(timeouts),
        };
        if self.version == VersionCode::NatPmp {
            let external = natpmp::external_address(gateway, Some(timeouts)).await?;
            let mapping = natpmp::port_mapping(gateway, protocol, port, options).await?;
            return Ok((mapping, Some(external)));
        }
        let base = BaseMapRequest::new(gateway, own.into(), protocol, port);
        let mapping = pcp::port_mapping(base, Some(self.nonce), None, options).await?;
        let external = match mapping.mapping_type() {
            PortMappingType::Pcp { external_ip: IpAddr::V4(ip), .. } => Some(ip),
            _ => None,
        };
        Ok((mapping, external))
    }

    fn error(&self, request: &Request, failure: MappingFailure) -> PortMappingError {
        use MappingFailure::{NatPmp, Pcp};
        use natpmp::Failure as N;
        use pcp::Failure as P;
        match failure {
            // A closed port is an error of the socket.
            Pcp(P::Timeout | P::Socket(_) | P::UnsupportedVersion(_))
            | NatPmp(N::Timeout | N::Socket(_) | N::UnsupportedVersion(_)) => request.unanswered(),
            Pcp(P::NotAuthorized(_)) | NatPmp(N::NotAuthorized) => PortMappingError::Refused {
                gateway: self.gateway,
                port: request.local.port(),
                code: NOT_AUTHORIZED,
                text: format!("not authorized by {}", self.version),
            },
            Pcp(failure) => self.unusable(request, failure),
            NatPmp(failure) => self.unusable(request, failure),
        }
    }

    fn unusable(&self, request: &Request, reason: impl Display) -> PortMappingError {
        let what = format!("forwards no port by {} ({reason})", self.version);
        PortMappingError::Unusable { gateway: self.gateway, port: request.local.port(), what }
    }
}

/// The result code of a refusal, in both protocols.
const NOT_AUTHORIZED: u16 = 2;
