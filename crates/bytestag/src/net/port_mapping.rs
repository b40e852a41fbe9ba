//! Requests, renews and releases a router's port mapping by UPnP.

mod discovery;
mod service;
mod soap;

use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, SocketAddrV6};
use std::sync::Arc;
use std::time::Duration;

use thiserror::Error;
use tokio::sync::watch;
use tokio::time::sleep;

use self::service::{AskError, Service};

/// The options for requesting a port mapping from a router.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PortMappingConfig {
    /// The time to wait for routers to respond to discovery. Default: 3 s; range: 100 ms to 60 s.
    /// Shorter times can miss a router on a busy wireless network.
    pub search: Duration,
    /// The timeout of each later request to a router. Default: 5 s; range: 100 ms to 60 s.
    pub answer: Duration,
    /// The lifetime of a mapping that is not renewed, as after a crash. Default: 1 h; range: 1 s to
    /// 7 days. The mapping is renewed after half this time. A router that only supports permanent
    /// mappings gets one of those, which remains after a crash.
    pub lease: Duration,
    /// The delay before retrying after a failure. Default: 5 min; range: 100 ms to 7 days.
    pub retry: Duration,
    /// The destination of discovery requests. Default: `239.255.255.250:1900`, the multicast
    /// address of all UPnP routers. Set a router's address to query only that router.
    pub search_address: SocketAddrV4,
}

impl Default for PortMappingConfig {
    fn default() -> Self {
        Self {
            search: Duration::from_secs(3),
            answer: Duration::from_secs(5),
            lease: Duration::from_secs(60 * 60),
            retry: Duration::from_secs(5 * 60),
            search_address: SocketAddrV4::new(Ipv4Addr::new(239, 255, 255, 250), 1900),
        }
    }
}

impl PortMappingConfig {
    /// With each value within its bounds.
    fn clamped(self) -> Self {
        let answer = Duration::from_millis(100)..=Duration::from_secs(60);
        Self {
            search: self.search.clamp(*answer.start(), *answer.end()),
            answer: self.answer.clamp(*answer.start(), *answer.end()),
            lease: self.lease.clamp(Duration::from_secs(1), WEEK),
            retry: self.retry.clamp(*answer.start(), WEEK),
            search_address: self.search_address,
        }
    }
}

/// The longest lease that routers have to grant.
const WEEK: Duration = Duration::from_secs(7 * 24 * 60 * 60);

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
    /// The external port, which equals the node's port.
    pub port: u16,
    /// The router's external address, if it reports one. A private address indicates a second NAT,
    /// so the node is still unreachable from outside.
    pub external: Option<Ipv4Addr>,
    /// The lifetime of the mapping without renewal. `None` means until the router restarts.
    pub lease: Option<Duration>,
}

/// A port mapping on a router, renewed in the background while this handle exists.
///
/// Dropping the handle releases the mapping in a background task, if the runtime runs long enough.
/// [`close`](Self::close) waits for the release. To give a node a mapping, use
/// [`DhtNodeBuilder::port_mapping`](crate::DhtNodeBuilder::port_mapping).
#[derive(Debug)]
pub struct PortMapping {
    states: watch::Receiver<PortMappingState>,
    closing: watch::Sender<bool>,
}

impl PortMapping {
    /// Starts mapping the UDP port of `local` to the same external port.
    ///
    /// An unspecified address stands for the local address that reaches the router. Routers only
    /// forward IPv4: an IPv6 address needs no mapping, and gets none.
    ///
    /// # Panics
    /// Panics outside a tokio runtime with I/O and time enabled.
    #[must_use]
    pub fn open(local: SocketAddr, config: PortMappingConfig) -> Self {
        let (state, states) = watch::channel(PortMappingState::Searching);
        let (closing, closed) = watch::channel(false);
        let config = config.clamped();
        let local = match local {
            SocketAddr::V4(local) => local,
            SocketAddr::V6(v6) if v6.ip().is_unspecified() => {
                SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, v6.port())
            }
            SocketAddr::V6(v6) => {
                let failure = Arc::new(PortMappingError::Ipv6(v6));
                state.send_replace(PortMappingState::Failed(failure));
                return Self { states, closing };
            }
        };
        tokio::spawn(Keeper { local, config, service: None, state, closed }.run());
        Self { states, closing }
    }

    /// Returns the current state.
    #[must_use]
    pub fn state(&self) -> PortMappingState {
        self.states.borrow().clone()
    }

    /// Returns a stream of states, starting with the current one.
    #[must_use]
    pub fn changes(&self) -> PortMappingChanges {
        let mut states = self.states.clone();
        states.mark_changed();
        PortMappingChanges { states }
    }

    /// Waits until the router forwards the port, rejects the request or times out. Cancel safe.
    ///
    /// # Errors
    /// Fails if the last attempt failed, or the mapping is closed.
    pub async fn settled(&self) -> Result<MappedPort, Arc<PortMappingError>> {
        let mut changes = self.changes();
        while let Some(state) = changes.next().await {
            match state {
                PortMappingState::Searching => {}
                PortMappingState::Mapped(mapped) => return Ok(mapped),
                PortMappingState::Failed(error) => return Err(error),
                PortMappingState::Closed => break,
            }
        }
        Err(Arc::new(PortMappingError::Closed))
    }

    /// Releases the mapping and stops renewing it. Returns when the router responds or times out.
    pub async fn close(&self) {
        self.closing.send_replace(true);
        let mut states = self.states.clone();
        // An error says that the task has ended, as a closed one does.
        let _ = states.wait_for(|state| matches!(state, PortMappingState::Closed)).await;
    }
}

/// A stream of the states of a mapping. A slow reader sees only the latest state.
#[derive(Clone, Debug)]
pub struct PortMappingChanges {
    states: watch::Receiver<PortMappingState>,
}

impl PortMappingChanges {
    /// Waits for the next state. Returns `None` after the last one. Cancel safe.
    pub async fn next(&mut self) -> Option<PortMappingState> {
        self.states.changed().await.ok()?;
        Some(self.states.borrow_and_update().clone())
    }
}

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
        "no router has answered within {waited:?}: switch UPnP on in the router's settings, or \
         have it forward UDP port {port} to this machine by hand"
    )]
    NoGateway {
        /// The duration of the discovery.
        waited: Duration,
        /// The port of the node.
        port: u16,
    },
    /// The router sent no usable response.
    #[error(
        "the router at {gateway} {what}: restart it, or have it forward UDP port {port} to this \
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
        "the router at {gateway} forwards UDP port {port} already, to another machine or program: \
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
        "the router at {gateway} does not forward UDP port {port} (error {code}: {text}): allow \
         it in the router's settings, or have it forward the port by hand"
    )]
    Refused {
        /// The address of the router.
        gateway: SocketAddrV4,
        /// The port of the node.
        port: u16,
        /// The UPnP error code.
        code: u16,
        /// The router's error description, at most 100 characters.
        text: String,
    },
    /// The mapping has been closed.
    #[error("the port mapping has been closed")]
    Closed,
}

/// The task that holds a mapping.
struct Keeper {
    local: SocketAddrV4,
    config: PortMappingConfig,
    /// Who forwards the port now.
    service: Option<Service>,
    state: watch::Sender<PortMappingState>,
    closed: watch::Receiver<bool>,
}

impl Keeper {
    async fn run(mut self) {
        let closed = self.closed.clone();
        while let Some(attempt) = self.attempt().await {
            let pause = match attempt {
                Ok(mapped) => {
                    self.state.send_if_modified(|state| {
                        let same = matches!(state, PortMappingState::Mapped(old) if *old == mapped);
                        *state = PortMappingState::Mapped(mapped);
                        !same
                    });
                    self.config.lease / 2
                }
                Err(error) => {
                    self.state.send_replace(PortMappingState::Failed(Arc::new(error)));
                    self.config.retry
                }
            };
            if unless_closed(closed.clone(), self.rest(pause)).await.is_none() {
                break;
            }
        }
        if let Some(service) = self.service.take() {
            // A router that does not answer now forgets the mapping when its lease ends.
            let _ = service.remove(self.local.port(), self.config.answer).await;
        }
        self.state.send_replace(PortMappingState::Closed);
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
        let router = self.service.as_ref().map_or(self.config.search_address, |it| it.gateway);
        discovery::own_address(router).await.ok()
    }

    /// Makes or renews the mapping; none when it is to be closed.
    async fn attempt(&mut self) -> Option<Result<MappedPort, PortMappingError>> {
        if let Some(service) = self.service.take()
            && let Ok(mapped) = self.map(&service).await
        {
            self.service = Some(service);
            return Some(Ok(mapped));
        }
        let search = discovery::services(self.local, &self.config);
        let services = match unless_closed(self.closed.clone(), search).await? {
            Ok(services) => services,
            Err(error) => return Some(Err(error)),
        };
        let mut failure = None;
        for service in services {
            // Not given up in the middle: whether there is a mapping would then be unknown.
            match self.map(&service).await {
                Ok(mapped) => {
                    self.service = Some(service);
                    return Some(Ok(mapped));
                }
                Err(error) => failure = failure.or(Some(error)),
            }
        }
        let (waited, port) = (self.config.search, self.local.port());
        Some(Err(failure.unwrap_or(PortMappingError::NoGateway { waited, port })))
    }

    async fn map(&self, service: &Service) -> Result<MappedPort, PortMappingError> {
        let PortMappingConfig { answer, lease, .. } = self.config;
        let (gateway, port) = (service.gateway, self.local.port());
        let internal = self.internal(gateway).await?;
        let lease = match service.add(internal, lease, answer).await {
            Ok(()) => Some(lease),
            Err(AskError::Refused { code: ONLY_PERMANENT, .. }) => {
                let added = service.add(internal, Duration::ZERO, answer).await;
                added.map_err(|error| error.told_by(gateway, port))?;
                None
            }
            Err(error) => return Err(error.told_by(gateway, port)),
        };
        let external = service.external(answer).await.ok();
        Ok(MappedPort { gateway, internal, port, external, lease })
    }

    /// The node's address as the router sees it.
    async fn internal(&self, gateway: SocketAddrV4) -> Result<SocketAddrV4, PortMappingError> {
        if !self.local.ip().is_unspecified() {
            return Ok(self.local);
        }
        let own = discovery::own_address(gateway).await;
        let from = *self.local.ip();
        let own = own.map_err(|error| PortMappingError::Search { from, error })?;
        Ok(SocketAddrV4::new(own, self.local.port()))
    }
}

/// How often to look whether this machine has another address.
const LOOK_EVERY: Duration = Duration::from_secs(10);

/// What the router says when it knows no leases that end.
const ONLY_PERMANENT: u16 = 725;

/// What the router says when another has the port.
const TAKEN: u16 = 718;

impl AskError {
    fn told_by(self, gateway: SocketAddrV4, port: u16) -> PortMappingError {
        match self {
            Self::Refused { code: TAKEN, .. } => PortMappingError::Taken { gateway, port },
            Self::Refused { code, text } => PortMappingError::Refused { gateway, port, code, text },
            other => PortMappingError::Unusable { gateway, port, what: other.to_string() },
        }
    }
}

/// What `future` gives, or none once the mapping is to be closed.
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
