//! A port of a router that leads to a node.

use std::future::pending;
use std::net::SocketAddr;
use std::num::NonZeroU16;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::time::Duration;

use portmapper::{Client, Config, Protocol};
use rs2p_base::Endpoint;
use rs2p_mesh::MeshSocket;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

/// Has the router forward a port to a node, by UPnP, PCP or NAT-PMP, and advertises the external address.
///
/// It renews the mapping, and retries as long as there is none. Meanwhile, the node advertises its earlier
/// address. It notices that a router has restarted only at the next renewal, within an hour.
///
/// Dropping it removes the mapping in the background; [`close`](Self::close) waits for that. A mapping by
/// NAT-PMP is not removed: it expires within two hours.
///
/// ```no_run
/// use rs2p_mesh::MeshSocket;
/// use rs2p_nat::PortMapping;
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let node = MeshSocket::builder().listen("0.0.0.0:4444".parse::<rs2p_base::Endpoint>()?).start().await?;
/// let mapping = PortMapping::open(&node);
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct PortMapping {
    external: watch::Receiver<Option<SocketAddr>>,
    /// Dropping it ends the task.
    running: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

// A panic cannot leave its channels in an invalid state, and released programs may rely on these traits.
impl UnwindSafe for PortMapping {}
impl RefUnwindSafe for PortMapping {}

impl PortMapping {
    /// Begins to ask for the port at which the node listens, in the background. The node runs whether there is
    /// a willing router or not. Call it within a tokio runtime.
    ///
    /// It only logs a warning if the node listens on no TCP port that a router could reach. For a node over
    /// [`Iroh`](crate::Iroh), use [`Iroh::port_mapping`](crate::Iroh::port_mapping).
    #[must_use]
    pub fn open(node: &MeshSocket) -> Self {
        let (sender, external) = watch::channel(None);
        let (running, stopped) = oneshot::channel();
        let mapper = mappable_port(node).map(|port| Mapper::new(node, port, sender));
        let task = tokio::spawn(async move {
            let Some(mut mapper) = mapper else {
                return warn!(
                    "no port is forwarded, because the node listens on no TCP port that a router can \
                     reach: listen on 0.0.0.0"
                );
            };
            tokio::select! {
                () = mapper.run() => {}
                _ = stopped => {}
            }
            mapper.remove().await;
        });
        Self { external, running, task }
    }

    /// The address outside, if there is a mapping at the moment.
    #[must_use]
    pub fn external(&self) -> Option<SocketAddr> {
        *self.external.borrow()
    }

    /// Waits until the router forwards the port. Cancel safe.
    pub async fn mapped(&self) -> SocketAddr {
        let mut external = self.external.clone();
        let mapped = external.wait_for(Option::is_some).await.ok().and_then(|address| *address);
        match mapped {
            Some(address) => address,
            None => pending().await,
        }
    }

    /// Removes the mapping, and has the node advertise its earlier address. Takes two seconds at most.
    pub async fn close(self) {
        drop(self.running);
        // The task fails only if the runtime shuts down.
        let _ = self.task.await;
    }
}

fn mappable_port(node: &MeshSocket) -> Option<NonZeroU16> {
    let is_key = node.advertised().ok()?.is_some_and(|address| address.key().is_some());
    let address = node.address().filter(|address| !is_key && !address.ip().is_loopback())?;
    NonZeroU16::new(address.port())
}

/// Replaces the advertised address of a node by a function of it.
type Advertise = Box<dyn Fn(&mut dyn FnMut(Option<Endpoint>) -> Option<Endpoint>) + Send + Sync>;

/// Keeps a mapping, and the advertised address in line with it.
struct Mapper {
    port: NonZeroU16,
    client: Option<Client>,
    external: watch::Sender<Option<SocketAddr>>,
    advertise: Advertise,
    /// What the node advertised before the mapping.
    earlier: Option<Endpoint>,
}

impl Mapper {
    fn new(
        node: &MeshSocket,
        port: NonZeroU16,
        external: watch::Sender<Option<SocketAddr>>,
    ) -> Self {
        let node = node.node().downgrade();
        let advertise: Advertise = Box::new(move |change| {
            let Some(node) = node.upgrade() else { return };
            // A node that has stopped advertises nothing.
            let _ = node.call(|node, now| {
                node.with_mesh(now, |mesh| {
                    let address = change(mesh.local().advertised().cloned());
                    mesh.set_advertised(now, address);
                });
            });
        });
        Self { port, client: None, external, advertise, earlier: None }
    }

    async fn run(&mut self) {
        let mut pause = FIRST_PAUSE;
        loop {
            let mut was_mapped = false;
            for config in available().await {
                was_mapped |= self.keep(config).await;
            }
            if was_mapped {
                pause = FIRST_PAUSE;
            } else if pause == FIRST_PAUSE {
                warn!(
                    port = self.port.get(),
                    "no router forwards the port; this node goes on asking. Enable UPnP, PCP or NAT-PMP \
                     in the router, or forward the port by hand"
                );
            }
            sleep(pause).await;
            pause = (pause * 2).min(LONGEST_PAUSE);
        }
    }

    /// Asks for a mapping with one protocol, and follows it until it is lost. Returns whether there was one.
    async fn keep(&mut self, config: Config) -> bool {
        let client = self.client.insert(Client::new(config));
        client.update_local_port(self.port);
        let mut external = client.watch_external_address();
        let mut was_mapped = false;
        // When a mapping expires, the client asks once more for the same external port.
        while timeout(ATTEMPT, external.wait_for(Option::is_some)).await.is_ok_and(|it| it.is_ok())
        {
            was_mapped = true;
            loop {
                let address = external.borrow_and_update().map(SocketAddr::V4);
                self.publish(address);
                if address.is_none() || external.changed().await.is_err() {
                    break;
                }
            }
            self.publish(None);
            warn!("the router no longer forwards a port to this node; this node goes on asking");
            if external.has_changed().is_err() {
                break;
            }
        }
        self.client = None;
        was_mapped
    }

    fn publish(&mut self, address: Option<SocketAddr>) {
        let before = *self.external.borrow();
        if address == before {
            return;
        }
        let (before, earlier) = (before.map(Endpoint::from), &mut self.earlier);
        (self.advertise)(&mut |current| {
            // Somebody else may have set an address meanwhile, such as after a move to another network.
            if before.is_none() || current != before {
                *earlier = current;
            }
            address.map(Endpoint::from).or_else(|| earlier.clone())
        });
        if let Some(address) = address {
            info!(%address, "the router forwards a port to this node");
        }
        self.external.send_replace(address);
    }

    async fn remove(mut self) {
        self.publish(None);
        if let Some(client) = self.client {
            client.deactivate();
            // Dropping the client would abort the removal. It handles requests in order, so the result of
            // a probe follows the removal. A router that does not answer forgets the mapping by itself.
            let _ = timeout(REMOVAL, client.probe()).await;
        }
    }
}

/// One configuration for each protocol that the router speaks.
///
/// A client with several protocols uses PCP and NAT-PMP only within ten minutes of a probe, and so would not
/// renew such a mapping. A client with one protocol and without a probe always uses that one. UPnP comes first,
/// because the client renews with a new PCP nonce, which routers can reject, and cannot remove a TCP mapping
/// by NAT-PMP.
async fn available() -> Vec<Config> {
    let client = Client::default();
    let Ok(Ok(found)) = client.probe().await else { return Vec::new() };
    let none = Config {
        enable_upnp: false,
        enable_pcp: false,
        enable_nat_pmp: false,
        protocol: Protocol::Tcp,
    };
    let all = [
        found.upnp.then_some(Config { enable_upnp: true, ..none }),
        found.pcp.then_some(Config { enable_pcp: true, ..none }),
        found.nat_pmp.then_some(Config { enable_nat_pmp: true, ..none }),
    ];
    all.into_iter().flatten().collect()
}

/// How long a router can take to map a port. The client does not report failures.
const ATTEMPT: Duration = Duration::from_secs(10);
const FIRST_PAUSE: Duration = Duration::from_secs(5);
const LONGEST_PAUSE: Duration = Duration::from_secs(300);
const REMOVAL: Duration = Duration::from_secs(2);
