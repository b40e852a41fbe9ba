//! The builder that configures and starts a mesh node.

use std::io;
use std::iter;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use rs2p_base::net::{
    ListenError, NetConfig, NodeBuilder, Stopped, StreamConfig, Tcp, Transport, WeakNode,
};
use rs2p_base::{Endpoint, Identity, NetworkId, NodeId};
#[cfg(feature = "net")]
use rs2p_base::{NetworkKey, RevocationList, net::Noise};
use rs2p_wire::Limits;
use thiserror::Error;

use crate::config::MeshConfig;
use crate::init::MeshInit;
use crate::net::handle::Handle;
#[cfg(feature = "lan")]
use crate::net::lan;
use crate::net::socket::{Hosting, MeshSocket};
use crate::node::MeshNode;
use crate::protocol::Protocol;
use crate::protocols::Protocols;
#[cfg(feature = "net")]
use crate::revocations::Revocations;

/// Configures and starts a mesh node.
pub struct MeshBuilder {
    listen: Option<Endpoint>,
    advertise: Option<Endpoint>,
    subnet: String,
    transport: Arc<dyn Transport>,
    others: Vec<(Arc<dyn Transport>, Endpoint)>,
    #[cfg(feature = "net")]
    key: Option<NetworkKey>,
    #[cfg(feature = "net")]
    revoked: Vec<RevocationList>,
    identity: Option<Identity>,
    id: Option<NodeId>,
    signed: Option<bool>,
    #[cfg(feature = "lan")]
    lan: bool,
    rng_seed: Option<u64>,
    mesh: MeshConfig,
    net: NetConfig,
    inbox: StreamConfig,
    protocols: Protocols,
}

impl MeshBuilder {
    pub(crate) fn new() -> Self {
        Self {
            listen: Some(SocketAddr::new(Ipv4Addr::LOCALHOST.into(), 0).into()),
            advertise: None,
            subnet: "mesh".to_owned(),
            transport: Arc::new(Tcp),
            others: Vec::new(),
            #[cfg(feature = "net")]
            key: None,
            #[cfg(feature = "net")]
            revoked: Vec::new(),
            identity: None,
            id: None,
            signed: None,
            #[cfg(feature = "lan")]
            lan: false,
            rng_seed: None,
            mesh: MeshConfig::default(),
            net: NetConfig::default(),
            inbox: StreamConfig::default(),
            protocols: Protocols::default(),
        }
    }

    /// Sets the listening endpoint. The node listens on all addresses that it resolves to. With
    /// `None`, the node only dials. Default: a free port on 127.0.0.1.
    #[must_use]
    pub fn listen(mut self, endpoint: impl Into<Option<Endpoint>>) -> Self {
        self.listen = endpoint.into();
        self
    }

    /// Sets the address that the node advertises to peers. Default: the listening address or, if
    /// the node listens on all interfaces, the address of the default route.
    #[must_use]
    pub fn advertise(mut self, address: impl Into<Endpoint>) -> Self {
        self.advertise = Some(address.into());
        self
    }

    /// Sets the name of the network. Default: `mesh`, as in legacy peers.
    #[must_use]
    pub fn subnet(mut self, subnet: impl Into<String>) -> Self {
        self.subnet = subnet.into();
        self
    }

    /// Sets the transport. Default: TCP.
    #[must_use]
    pub fn transport(mut self, transport: impl Transport) -> Self {
        self.transport = Arc::new(transport);
        self
    }

    /// Also accepts peers over another transport, in the same network: browsers over `WebSocket`, for example.
    /// [`MeshSocket::addresses`] returns the address. Can be given several times.
    #[must_use]
    pub fn listen_over(mut self, transport: impl Transport, endpoint: impl Into<Endpoint>) -> Self {
        self.others.push((Arc::new(transport), endpoint.into()));
        self
    }

    /// Encrypts all links, and connects only to nodes that have the same key. Default: no
    /// encryption, because legacy peers do not support keys.
    #[cfg(feature = "net")]
    #[must_use]
    pub fn key(mut self, key: NetworkKey) -> Self {
        self.key = Some(key);
        self
    }

    /// Restores the revocation lists that an earlier run of the node
    /// [adopted](Revocations::encode). They apply in addition to those of the [key](Self::key),
    /// from before the first link. Without a key, ids are not authenticated, and the lists have no
    /// effect.
    #[cfg(feature = "net")]
    #[must_use]
    pub fn revocations(mut self, lists: impl IntoIterator<Item = RevocationList>) -> Self {
        self.revoked.extend(lists);
        self
    }

    /// Sets the node's secret key, from which its id is derived. Default: a new one at each start.
    #[must_use]
    pub fn identity(mut self, identity: Identity) -> Self {
        self.identity = Some(identity);
        self
    }

    /// Overrides the id of the [identity](Self::identity). It requires a network without a
    /// [key](Self::key) and without signatures.
    #[must_use]
    pub fn id(mut self, id: NodeId) -> Self {
        self.id = Some(id);
        self
    }

    /// Sets whether the node signs its broadcasts, and accepts only broadcasts that their author
    /// has signed. All nodes of a network need the same value. Without signatures, any member can
    /// send broadcasts in the name of another. With them, a processor core handles about 10,000
    /// broadcasts per second. Default: `true` if the network has a [key](Self::key) that
    /// does not trust its members.
    #[must_use]
    pub fn signed(mut self, signed: bool) -> Self {
        self.signed = Some(signed);
        self
    }

    /// The identity that the node starts with: the one given before, or the one that a file has kept, or a
    /// new one.
    #[doc(hidden)]
    pub fn settle_identity(&mut self, kept: Option<Identity>) -> Result<Identity, StartError> {
        let identity = match self.identity.take().or(kept) {
            Some(identity) => identity,
            None => Identity::generate()?,
        };
        self.identity = Some(identity.clone());
        Ok(identity)
    }

    /// Starts the node with an id that has no secret key, as stores of format 1 have it. Returns `false` if the
    /// node needs another id: one was given, or the network demands proof.
    #[doc(hidden)]
    pub fn keep_id(&mut self, kept: NodeId) -> bool {
        let needs_proof = self.has_key() || self.signs();
        !needs_proof && self.identity.is_none() && *self.id.get_or_insert(kept) == kept
    }

    /// Starts the node with the revocations of its store. A store that the node `adopts` can come from a network
    /// with another administrator, whose lists end here.
    #[cfg(feature = "net")]
    #[doc(hidden)]
    pub fn keep_revocations(&mut self, kept: &[u8], adopts: bool) -> Result<(), StartError> {
        let lists = Revocations::decode(kept).ok_or(StartError::Revocations)?;
        let only = self.key.as_ref().and_then(NetworkKey::admin).filter(|_| adopts);
        self.revoked
            .extend(lists.into_iter().filter(|list| only.is_none() || list.signer() == only));
        Ok(())
    }

    /// The [key](Self::key) of the network, if one was given.
    #[cfg(feature = "net")]
    #[must_use]
    pub fn network_key(&self) -> Option<&NetworkKey> {
        self.key.as_ref()
    }

    /// Whether the node will sign its broadcasts: see [`signed`](Self::signed).
    #[must_use]
    pub fn signs(&self) -> bool {
        #[cfg(feature = "net")]
        if let Some(key) = &self.key {
            return self.signed.unwrap_or(key.signs());
        }
        self.signed.unwrap_or(false)
    }

    /// Sets whether the node discovers peers on the local network by multicast DNS. The node has to
    /// [listen](Self::listen) on an address of that network, or on all interfaces. Default:
    /// `false`.
    #[cfg(feature = "lan")]
    #[must_use]
    pub fn lan(mut self, lan: bool) -> Self {
        self.lan = lan;
        self
    }

    /// Adds seeds: addresses that the node dials in the background to join the network, and keeps
    /// retrying.
    #[must_use]
    pub fn seeds(mut self, seeds: impl IntoIterator<Item = Endpoint>) -> Self {
        self.mesh.seeds.extend(seeds);
        self
    }

    /// Sets the limits for frames from peers.
    #[must_use]
    pub fn limits(mut self, limits: Limits) -> Self {
        self.mesh.link.limits = limits;
        self
    }

    /// Seeds the node's random number generator. Default: a seed from the operating system.
    #[must_use]
    pub fn rng_seed(mut self, seed: u64) -> Self {
        self.rng_seed = Some(seed);
        self
    }

    /// Replaces all options of the mesh, including limits and seeds that were set before.
    #[must_use]
    pub fn mesh_config(mut self, config: MeshConfig) -> Self {
        self.mesh = config;
        self
    }

    /// Replaces all options of the driver. [`limits`](Self::limits) overrides
    /// [`NetConfig::limits`].
    #[must_use]
    pub fn net_config(mut self, config: NetConfig) -> Self {
        self.net = config;
        self
    }

    /// Sets the capacity of the queue for [`MeshSocket::recv`]. Default: 1,024 messages, 64 MiB.
    #[must_use]
    pub fn inbox(mut self, inbox: StreamConfig) -> Self {
        self.inbox = inbox;
        self
    }

    /// Adds a [`Protocol`] to the node. Protocols on one node need distinct types and names.
    /// [`MeshSocket::protocol`] returns the handle to it.
    #[must_use]
    pub fn protocol<P: Protocol>(mut self, protocol: P) -> Self {
        self.protocols = self.protocols.and(protocol);
        self
    }

    /// Starts a node that runs this protocol, and returns the handle to the protocol.
    ///
    /// # Errors
    /// As [`start`](Self::start).
    pub async fn host<P: Protocol>(self, protocol: P) -> Result<Handle<P>, StartError> {
        Ok(Handle::new(self.protocol(protocol).start().await?))
    }

    /// Binds the listeners, and starts the node on the current tokio runtime.
    ///
    /// # Errors
    /// The address is in use or does not belong to this machine; the transport, the local discovery
    /// or the system's random number generator fails; or the node cannot prove or sign for the
    /// given id.
    pub async fn start(self) -> Result<MeshSocket, StartError> {
        self.bind().await
    }

    /// Boxed, so that it is compiled here, and not again in each crate that starts a node.
    fn bind(mut self) -> Pin<Box<dyn Future<Output = Result<MeshSocket, StartError>> + Send>> {
        Box::pin(async move {
            let mut seed = [0; 8];
            match self.rng_seed {
                Some(given) => seed = given.to_le_bytes(),
                None => getrandom::fill(&mut seed)?,
            }
            let identity = self.settle_identity(None)?;
            let id = self.id.unwrap_or_else(|| identity.id());
            let is_signed = self.signs();
            if id != identity.id() && (is_signed || self.has_key()) {
                return Err(StartError::Id);
            }
            #[cfg(feature = "net")]
            if let Some(key) = &self.key
                && (key.admin().is_some() || !self.revoked.is_empty())
            {
                let lists = self.revoked.iter().chain(key.revocation_lists()).cloned();
                let revocations = Revocations::with_lists(key.admin(), lists);
                self.protocols = self.protocols.and(revocations);
            }
            #[cfg(feature = "net")]
            if let Some(key) = &self.key {
                self.mesh.capabilities.push(rs2p_base::Capability::NO_DIGEST);
                self.mesh.capabilities.extend(key.capability(is_signed));
                self.protocols.set_identity(&identity);
            }
            let encrypt = |transport: Arc<dyn Transport>| -> Arc<dyn Transport> {
                #[cfg(feature = "net")]
                if let Some(key) = &self.key {
                    return Arc::new(Noise::new(transport, key.clone(), identity.clone()));
                }
                transport
            };
            let transport = encrypt(self.transport);
            let others: Vec<(Arc<dyn Transport>, Endpoint)> =
                self.others.into_iter().map(|(it, endpoint)| (encrypt(it), endpoint)).collect();
            for transport in iter::once(&transport).chain(others.iter().map(|(other, _)| other)) {
                transport.start(&identity).await.map_err(StartError::Transport)?;
            }
            let network = NetworkId::new(self.subnet, transport.encryption());
            let limits = self.mesh.link.limits;
            let signed_for = is_signed.then(|| network.protocol_id().to_string().into());
            self.mesh.signer = is_signed.then_some(identity);
            let net = NetConfig { limits, signed_for, ..self.net };
            let advertise = self.advertise.or_else(|| transport.advertised());
            let mut builder =
                NodeBuilder::new(transport).config(net).verifier(self.protocols.verifier());
            let address = match self.listen {
                Some(listen) => Some(builder.listen(listen).await?),
                None => None,
            };
            let mut addresses = builder.addresses();
            for (transport, endpoint) in others {
                addresses.push(builder.listen_over(&*transport, endpoint).await?);
            }
            // An address on all interfaces leads outside by one that may change.
            let outside = match &advertise {
                Some(_) => None,
                None => builder.addresses().iter().copied().find(|it| it.ip().is_unspecified()),
            };
            let advertised =
                advertise.or_else(|| builder.addresses().iter().copied().find_map(reachable));
            let seed = u64::from_le_bytes(seed);
            #[cfg(feature = "lan")]
            let labels = self.lan.then(|| lan::labels(&network, self.key.as_ref()));
            let init = MeshInit { id, network, advertised, config: self.mesh, seed };
            let node = builder.start(MeshNode::new(init, self.protocols));
            if let Some(outside) = outside {
                tokio::spawn(follow_address(node.downgrade(), outside));
            }
            let socket = MeshSocket::new(node, id, address, addresses, self.inbox)?;
            #[cfg(feature = "lan")]
            if let Some(labels) = labels {
                lan::start(&socket, labels).map_err(StartError::Lan)?;
            }
            Ok(socket)
        })
    }

    const fn has_key(&self) -> bool {
        cfg_select! {
            feature = "net" => self.key.is_some(),
            _ => false,
        }
    }
}

/// Keeps announcing the address that leads outside, as long as the node runs: a machine may move to
/// another network.
async fn follow_address(node: WeakNode<Hosting>, listens: SocketAddr) {
    let mut last = reachable(listens);
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        let Some(node) = node.upgrade() else { return };
        // Without a route the machine is offline, and keeps its address for the time after. An address that
        // others have set meanwhile stays until the machine moves.
        let Some(address) = reachable(listens).filter(|address| last.as_ref() != Some(address))
        else {
            continue;
        };
        last = Some(address.clone());
        let announce = |node: &mut Hosting, now| {
            node.with_mesh(now, |mesh| mesh.set_advertised(now, Some(address)));
        };
        if node.call(announce).is_err() {
            return;
        }
    }
}

/// How often a node looks whether its machine has another address.
const LOOK_EVERY: Duration = Duration::from_secs(10);

/// The address to tell peers when the node listens on `address`. On all interfaces, that is the
/// address of the one through which packets would leave.
fn reachable(address: SocketAddr) -> Option<Endpoint> {
    if !address.ip().is_unspecified() {
        return Some(address.into());
    }
    // An address of documentation (RFC 5737, RFC 3849). Connecting a UDP socket asks the system
    // for a route and sends nothing.
    let (any, far): (IpAddr, IpAddr) = if address.is_ipv4() {
        (Ipv4Addr::UNSPECIFIED.into(), Ipv4Addr::new(192, 0, 2, 1).into())
    } else {
        (Ipv6Addr::UNSPECIFIED.into(), Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1).into())
    };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((far, 9)).ok()?;
    let ip = socket.local_addr().ok()?.ip();
    (!ip.is_unspecified()).then(|| SocketAddr::new(ip, address.port()).into())
}

/// Why a node failed to start.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum StartError {
    /// The node cannot bind a listener.
    #[error(transparent)]
    Listen(#[from] ListenError),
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
}
