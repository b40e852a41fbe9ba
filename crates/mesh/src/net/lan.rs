//! Finds nodes of the same network in the local network, by multicast DNS.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use mdns_sd::{Receiver, ResolvedService, ScopedIp, ServiceDaemon, ServiceEvent, ServiceInfo};
use rs2p_base::net::{System, WeakNode};
use rs2p_base::{NetworkId, NetworkKey, NodeId};
use sha2::{Digest as _, Sha256};
use tokio::time::timeout;

use crate::known_peers::KnownPeer;
use crate::net::Hosting;
use crate::net::socket::MeshSocket;

/// The type of the service, as DNS-SD (RFC 6763) has it.
const SERVICE: &str = "_rs2p._tcp.local.";
/// The properties that tell networks apart: one for each secret of the key, in their order. Nodes that know
/// no rotation only read the first.
const NETWORK: [&str; 4] = ["network", "network2", "network3", "network4"];

/// What nodes of a network look for: a label for each secret of the key. Whoever listens learns neither the
/// name nor the key of the network.
pub(crate) fn labels(network: &NetworkId, key: Option<&NetworkKey>) -> Vec<String> {
    let label = |secret: &str| {
        let hash = Sha256::new_with_prefix(network.protocol_id().to_string()).chain_update(secret);
        hash.finalize()[..16].iter().map(|byte| format!("{byte:02x}")).collect()
    };
    let Some(key) = key else { return vec![label("")] };
    // The text begins with the secrets.
    key.to_text().lines().take(key.fingerprints().len()).map(label).collect()
}

/// Announces a node, and has it dial others that share a label with it, for as long as it runs.
pub(crate) fn start(node: &MeshSocket, labels: Vec<String>) -> io::Result<()> {
    let Some(address) = node.address().filter(|address| !address.ip().is_loopback()) else {
        let text = "nodes on other machines are only found by one that listens on an address of the local \
                    network, such as 0.0.0.0";
        return Err(io::Error::new(io::ErrorKind::AddrNotAvailable, text));
    };
    if System::current().is_simulated() {
        tracing::warn!("a simulated network has no multicast: give the node seeds");
        return Ok(());
    }
    let daemon = ServiceDaemon::new().map_err(io::Error::other)?;
    let service = describe(node.id(), address, &labels).map_err(io::Error::other)?;
    daemon.register(service).map_err(io::Error::other)?;
    let found = daemon.browse(SERVICE).map_err(io::Error::other)?;
    let search = Search { daemon, found, labels };
    tokio::spawn(search.run(node.id(), node.node().downgrade()));
    Ok(())
}

fn describe(id: NodeId, address: SocketAddr, labels: &[String]) -> mdns_sd::Result<ServiceInfo> {
    let id = id.to_string();
    // A label of DNS has up to 63 bytes.
    let name = &id[..id.len().min(32)];
    let labels = NETWORK.into_iter().zip(labels);
    let properties: Vec<_> = labels.chain([(ID, &id)]).collect();
    let host = format!("rs2p-{name}.local.");
    if address.ip().is_unspecified() {
        let service = ServiceInfo::new(SERVICE, name, &host, "", address.port(), &properties[..]);
        return Ok(service?.enable_addr_auto());
    }
    ServiceInfo::new(SERVICE, name, &host, address.ip(), address.port(), &properties[..])
}

struct Search {
    daemon: ServiceDaemon,
    found: Receiver<ServiceEvent>,
    labels: Vec<String>,
}

impl Search {
    async fn run(self, own: NodeId, node: WeakNode<Hosting>) {
        /// How often to look whether the node still runs.
        const PAUSE: Duration = Duration::from_secs(1);
        loop {
            let event = timeout(PAUSE, self.found.recv_async()).await;
            let Some(node) = node.upgrade().filter(|node| !node.is_stopped()) else { break };
            let service = match event {
                Err(_) => continue,
                Ok(Ok(ServiceEvent::ServiceResolved(service))) => service,
                Ok(Ok(_)) => continue,
                Ok(Err(_)) => break,
            };
            let peers = self.peers(&service, own);
            let hear_of = |node: &mut Hosting, now| {
                node.with_mesh(now, |mesh| peers.iter().for_each(|peer| mesh.hear_of(now, peer)));
            };
            // It has just been there.
            let _ = node.call(hear_of);
        }
        // Others are told that the node has gone.
        let _ = self.daemon.shutdown();
    }

    /// The addresses of another node, if it belongs to the same network.
    fn peers(&self, service: &ResolvedService, own: NodeId) -> Vec<KnownPeer> {
        let id = service.get_property_val_str(ID).and_then(|id| id.parse().ok());
        let mut theirs = NETWORK.iter().filter_map(|name| service.get_property_val_str(name));
        let is_same = theirs.any(|label| self.labels.iter().any(|own| own == label));
        let Some(id) = id.filter(|id| is_same && *id != own) else { return Vec::new() };
        let addresses: BTreeSet<IpAddr> =
            service.get_addresses().iter().map(ScopedIp::to_ip_addr).collect();
        let address = |ip: IpAddr| SocketAddr::new(ip, service.get_port()).into();
        let addresses = addresses.into_iter().filter(|ip| ip.is_ipv4()).take(MAX_ADDRESSES);
        addresses.map(|ip| KnownPeer { id, address: address(ip) }).collect()
    }
}

/// The property with the id of the node.
const ID: &str = "id";
/// Addresses of one node that are tried.
const MAX_ADDRESSES: usize = 4;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn networks_and_keys_have_labels_of_their_own() {
        let key = |digit: &str| digit.repeat(64).parse::<NetworkKey>().unwrap();
        let (one, other) = (NetworkId::new("a", "noise"), NetworkId::new("b", "noise"));
        let all = [
            labels(&one, None),
            labels(&other, None),
            labels(&one, Some(&key("1"))),
            labels(&one, Some(&key("2"))),
        ];
        assert_eq!(all.iter().flatten().collect::<BTreeSet<_>>().len(), 4);
        let both = format!("{}\n{}\nadmin 2sei", "2".repeat(64), "1".repeat(64)).parse().unwrap();
        assert_eq!(labels(&one, Some(&both)), [&*all[3][0], &*all[2][0]]);
    }
}
