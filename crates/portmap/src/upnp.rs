//! Maps a port by UPnP.

mod discovery;
mod service;
mod soap;

use std::time::Duration;

pub(crate) use self::discovery::services;
use self::service::AskError;
pub(crate) use self::service::Service;
use crate::error::PortMappingError;
use crate::request::Request;
use crate::state::MappedPort;

/// Creates or renews a mapping. Where any external port will do, it tries others after a refusal.
pub(crate) async fn map(
    service: &Service,
    request: &Request,
) -> Result<MappedPort, PortMappingError> {
    let mut result = map_port(service, request, request.external_port).await;
    for _ in 0..OTHER_PORTS {
        let is_refused = matches!(
            result,
            Err(PortMappingError::Taken { .. } | PortMappingError::Refused { .. })
        );
        if !is_refused || !request.accepts_any_port() {
            break;
        }
        // The first error is the one about the port that the user knows.
        let other = map_port(service, request, rand::random_range(1024..=u16::MAX)).await;
        result = other.or(result);
    }
    result
}

async fn map_port(
    service: &Service,
    request: &Request,
    port: u16,
) -> Result<MappedPort, PortMappingError> {
    let (gateway, answer) = (service.gateway, request.config.answer);
    let internal = request.internal(gateway).await?;
    let add = |lease| service.add(request.protocol, port, internal, lease, answer);
    let lease = match add(request.config.lease).await {
        Err(AskError::Refused { code: ONLY_PERMANENT, .. }) => {
            add(Duration::ZERO).await.map(|()| None)
        }
        added => added.map(|()| Some(request.config.lease)),
    };
    let lease = lease.map_err(|error| error.told_by(gateway, port))?;
    let external = service.external(answer).await.ok();
    Ok(MappedPort { gateway, internal, port, external, lease })
}

/// How many random external ports are tried.
const OTHER_PORTS: usize = 3;

/// The error code of a router that supports only permanent mappings.
const ONLY_PERMANENT: u16 = 725;
