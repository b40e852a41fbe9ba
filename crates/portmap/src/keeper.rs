//! The task that requests, renews and releases a mapping.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::sleep;

use crate::error::PortMappingError;
use crate::request::Request;
use crate::state::{MappedPort, PortMappingState};
use crate::{pcp, route, upnp};

pub(crate) struct Keeper {
    request: Request,
    /// The delay after the first of a series of failures. It doubles up to the configured one.
    first_retry: Duration,
    servers: pcp::Servers,
    /// The router that forwards the port.
    router: Option<Router>,
    state: watch::Sender<PortMappingState>,
    closed: watch::Receiver<bool>,
}

enum Router {
    Upnp(upnp::Service),
    Pcp(pcp::Server, crab_nat::PortMapping),
}

type Attempt = Result<(Router, MappedPort), PortMappingError>;

impl Keeper {
    pub(crate) fn new(
        request: Request,
        first_retry: Duration,
        state: watch::Sender<PortMappingState>,
        closed: watch::Receiver<bool>,
    ) -> Self {
        let first_retry = first_retry.min(request.config.retry);
        Self { request, first_retry, servers: pcp::Servers::default(), router: None, state, closed }
    }

    pub(crate) async fn run(mut self) {
        let mut retry = self.first_retry;
        while let Some(attempt) = self.attempt().await {
            let pause = match attempt {
                Ok((router, mapped)) => {
                    (self.router, self.request.external_port) = (Some(router), mapped.port);
                    self.state.send_if_modified(|state| {
                        let same = matches!(state, PortMappingState::Mapped(old) if *old == mapped);
                        *state = PortMappingState::Mapped(mapped);
                        !same
                    });
                    retry = self.first_retry;
                    let requested = self.request.config.lease;
                    mapped.lease.map_or(requested, |granted| granted.min(requested)) / 2
                }
                Err(error) => {
                    self.state.send_replace(PortMappingState::Failed(Arc::new(error)));
                    let pause = retry;
                    retry = (retry * 2).min(self.request.config.retry);
                    pause
                }
            };
            if unless_closed(self.closed.clone(), self.rest(pause)).await.is_none() {
                break;
            }
        }
        self.release().await;
        self.state.send_replace(PortMappingState::Closed);
    }

    /// Renews the mapping, or else creates one. Returns `None` if it is to be closed.
    async fn attempt(&mut self) -> Option<Attempt> {
        if let Some(router) = self.router.take()
            && let Ok(renewed) = self.renew(router).await
        {
            return Some(Ok(renewed));
        }
        let Request { local, config, .. } = &self.request;
        if local.ip().is_loopback() && !config.search_address.ip().is_loopback() {
            return Some(Err(PortMappingError::Loopback(*local)));
        }
        let asks_any_router = config.search_address.ip().is_multicast();
        let failure = match self.by_upnp().await? {
            Err(failure) if asks_any_router => failure,
            attempt => return Some(attempt),
        };
        // Their mappings expire, so a request can be cancelled although its result is unknown.
        unless_closed(self.closed.clone(), self.by_pcp(failure)).await
    }

    async fn renew(&self, router: Router) -> Attempt {
        match router {
            Router::Upnp(service) => {
                let mapped = upnp::map(&service, &self.request).await?;
                Ok((Router::Upnp(service), mapped))
            }
            Router::Pcp(server, _) => {
                let (mapping, mapped) =
                    server.map(&self.request, self.request.config.answer).await?;
                Ok((Router::Pcp(server, mapping), mapped))
            }
        }
    }

    /// Asks the routers that respond to a search. Returns `None` if the mapping is to be closed.
    async fn by_upnp(&self) -> Option<Attempt> {
        let search = upnp::services(&self.request);
        let services = match unless_closed(self.closed.clone(), search).await? {
            Ok(services) => services,
            Err(error) => return Some(Err(error)),
        };
        let mut failure = None;
        for service in services {
            // It is not cancelled, because the router may create a permanent mapping.
            match upnp::map(&service, &self.request).await {
                Ok(mapped) => return Some(Ok((Router::Upnp(service), mapped))),
                Err(error) => failure = failure.or(Some(error)),
            }
        }
        Some(Err(failure.unwrap_or_else(|| self.request.unanswered())))
    }

    /// Asks the default gateway after UPnP has failed. The error is the first that a router caused.
    async fn by_pcp(&mut self, mut failure: PortMappingError) -> Attempt {
        let is_response = |error: &PortMappingError| {
            !matches!(error, PortMappingError::NoGateway { .. } | PortMappingError::Search { .. })
        };
        for server in self.servers.find(&self.request).await.into_iter().flatten() {
            match server.map(&self.request, self.request.config.search / 2).await {
                Ok((mapping, mapped)) => return Ok((Router::Pcp(server, mapping), mapped)),
                Err(error) if is_response(&error) && !is_response(&failure) => failure = error,
                Err(_) => {}
            }
        }
        Err(failure)
    }

    /// Waits for the next attempt: for so long, or until this machine has another address. The
    /// router would go on forwarding to the old one, or there is another router.
    async fn rest(&self, pause: Duration) {
        let begun = self.own_address().await;
        let changed = async {
            loop {
                sleep(LOOK_EVERY).await;
                let now = self.own_address().await;
                if now.is_some() && now != begun {
                    return;
                }
            }
        };
        tokio::select! {
            () = sleep(pause) => {}
            () = changed => {}
        }
    }

    /// The address by which this machine reaches its router, or would reach one.
    async fn own_address(&self) -> Option<Ipv4Addr> {
        let search_address = self.request.config.search_address;
        route::own_address(self.router.as_ref().map_or(search_address, Router::address)).await.ok()
    }

    /// Removes the mapping. A router that does not respond forgets it when its lease ends.
    async fn release(&mut self) {
        let Request { protocol, external_port, config, .. } = &self.request;
        match self.router.take() {
            Some(Router::Upnp(service)) => {
                service.remove(*protocol, *external_port, config.answer).await;
            }
            Some(Router::Pcp(_, mapping)) => {
                let _ = mapping.try_drop().await;
            }
            None => {}
        }
    }
}

impl Router {
    fn address(&self) -> SocketAddrV4 {
        match self {
            Self::Upnp(service) => service.gateway,
            Self::Pcp(server, _) => server.gateway,
        }
    }
}

/// The output of `future`, or `None` once the mapping is to be closed.
async fn unless_closed<F: Future>(
    mut closed: watch::Receiver<bool>,
    future: F,
) -> Option<F::Output> {
    tokio::select! {
        biased;
        // An error says that the handle is gone.
        _ = closed.wait_for(|closed| *closed) => None,
        output = future => Some(output),
    }
}

/// How often to look whether this machine has another address.
const LOOK_EVERY: Duration = Duration::from_secs(10);
