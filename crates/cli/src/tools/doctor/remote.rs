//! The way to another node.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rs2p_base::{CloseReason, Endpoint, NetworkId, NetworkKey, NodeId};
use rs2p_bytestag::DhtNode;
use rs2p_chord::{Chord, ChordConfig};
use rs2p_control::error::Error;
use rs2p_host::config::options::TransportName;
use rs2p_host::flags;
use rs2p_mesh::cause::ConnectError;
use rs2p_mesh::{Mesh, MeshSocket, Protocol as _};
use rs2p_net::{Tcp, Tls, Transport, WebSocket};
use rs2p_sync::{Replica, SyncConfig};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};

use super::{Args, Report};

pub(super) async fn check(
    report: &mut Report,
    target: &Endpoint,
    args: &Args,
    key: Option<NetworkKey>,
) {
    // A public key has neither a name nor a port.
    if target.key().is_some() {
        return check_protocol(report, target, args, key).await;
    }
    let Some(addresses) = resolve(report, target).await else { return };
    let mut ports = Report::default();
    let mut answers = false;
    for address in addresses {
        answers |= check_port(&mut ports, address).await;
    }
    if !answers && answers_datagrams(target).await {
        return report
            .good("datagrams", format!("{target} is a node of `rs2p kad`, which uses UDP"));
    }
    report.0.append(&mut ports.0);
    if answers {
        check_protocol(report, target, args, key).await;
    }
}

async fn resolve(report: &mut Report, target: &Endpoint) -> Option<Vec<SocketAddr>> {
    let Endpoint::Name(name, port) = target else {
        return match target {
            Endpoint::Socket(address) => Some(vec![*address]),
            Endpoint::Name(..) => None,
        };
    };
    let found = timeout(PATIENT, tokio::net::lookup_host((&**name, *port))).await;
    let addresses: Vec<_> = match found {
        Ok(Ok(addresses)) => addresses.collect(),
        Ok(Err(error)) => {
            report.wrong(
                "name",
                format!("{name}: {error}"),
                "is it spelled right, and is DNS working?",
            );
            return None;
        }
        Err(_) => {
            report.wrong("name", format!("{name}: no name server answers"), "check the network");
            return None;
        }
    };
    let list: Vec<_> = addresses.iter().map(|address| address.ip().to_string()).collect();
    report.good("name", format!("{name} is {}", list.join(", ")));
    Some(addresses)
}

async fn check_port(report: &mut Report, address: SocketAddr) -> bool {
    let begun = Instant::now();
    let connected = timeout(PATIENT, TcpStream::connect(address)).await;
    match connected {
        Ok(Ok(_)) => {
            let ms = begun.elapsed().as_secs_f64() * 1e3;
            report.good("port", format!("{address} accepts connections, after {ms:.1} ms"));
            return true;
        }
        Ok(Err(error)) if error.kind() == std::io::ErrorKind::ConnectionRefused => report.wrong(
            "port",
            format!("{address} refuses connections: nothing listens there"),
            "is the node running, is the port right, and does it listen on more than 127.0.0.1?",
        ),
        Ok(Err(error)) => {
            report.wrong("port", format!("{address}: {error}"), "check the route to that machine");
        }
        Err(_) => report.wrong(
            "port",
            format!("{address} does not answer within {} s", PATIENT.as_secs()),
            "the machine is off, or a firewall or router drops the packets: allow or forward the port",
        ),
    }
    false
}

/// Whether an rs2p node answers, which network it belongs to, and what time it has.
async fn check_protocol(
    report: &mut Report,
    target: &Endpoint,
    args: &Args,
    key: Option<NetworkKey>,
) {
    let subnet = args.subnet.as_deref();
    // A network's name says whether its dictionary has leases.
    let own = subnet
        .into_iter()
        .flat_map(|name| [name.to_owned(), format!("{name}1"), format!("{name}0")]);
    let networks: Vec<(String, String)> = own
        .map(|name| (name, format!("a node of the network `{}`", subnet.unwrap_or_default())))
        .chain(DEFAULT_NETWORKS.iter().map(|(name, command)| {
            ((*name).to_owned(), format!("a node of `rs2p {command}` in the default network"))
        }))
        .collect();
    let mut network = 0;
    // Once with the wanted network, and once with that which the other node names.
    for _ in 0..2 {
        let (name, kind) = &networks[network];
        let transport = match transport(args) {
            Ok(transport) => transport,
            Err(error) => {
                return report.wrong("transport", error.text, "use the options of the nodes");
            }
        };
        let encryption = if key.is_some() { "noise" } else { transport.encryption() }.to_owned();
        let mut builder = MeshSocket::builder().subnet(name).listen(None).transport(transport);
        if let Some(key) = &key {
            builder = builder.key(key.clone());
        }
        let node = match builder.start().await {
            Ok(node) => node,
            Err(error) => return report.wrong("protocol", error.to_string(), "try again"),
        };
        let connected = node.connect(target.clone()).await;
        let cause = connected.as_ref().err().and_then(rs2p_mesh::Error::downcast_ref);
        if let Some(mismatch) = cause.and_then(ConnectError::version_mismatch) {
            report.wrong("version", mismatch.to_string(), UPGRADE);
            return close(&node).await;
        }
        if let Some(ConnectError::Closed(reason @ CloseReason::OtherKeyKind { .. })) = cause {
            report.wrong("key", reason.to_string(), "copy the key file again");
            return close(&node).await;
        }
        if let Some(ConnectError::Dial(error)) = cause
            && error.kind == ErrorKind::PermissionDenied
        {
            let advice = "run this command as the user of that node, or with its --key";
            report.wrong("user", flags::translate(error), advice);
            return close(&node).await;
        }
        if let Ok(id) = connected {
            let text = format!("{target} is {kind}, with the id {id}");
            if subnet.is_some() && network > 2 {
                let advice = "give both nodes the same command and --subnet";
                report.wrong("network", text, advice);
            } else {
                report.good("protocol", text);
            }
            check_versions(report, &node, id);
            check_clock(report, &node);
            return close(&node).await;
        }
        close(&node).await;
        let Some(ConnectError::Closed(CloseReason::OtherNetwork { theirs, .. })) = cause else {
            return report_silence(report, target, key.is_some());
        };
        let id = |name: &str| NetworkId::new(name, &*encryption).protocol_id().to_string();
        match networks.iter().position(|(name, _)| id(name) == **theirs) {
            Some(found) => network = found,
            None => break,
        }
    }
    let text = format!("{target} is a node of another network");
    let advice = "nodes connect if they have the same command and --subnet: check the name with \
                  `rs2p doctor HOST:PORT --subnet NAME`";
    if subnet.is_some() {
        report.wrong("network", text, advice);
    } else {
        report.doubtful("network", text, advice);
    }
}

fn transport(args: &Args) -> Result<Arc<dyn Transport>, Error> {
    Ok(match args.transport {
        TransportName::Tcp => Arc::new(Tcp),
        TransportName::Tls => Arc::new(Tls::unverified(Tcp).map_err(Error::failed)?),
        TransportName::Ws => Arc::new(WebSocket::new(Tcp)),
        TransportName::Iroh => {
            rs2p_host::config::network::iroh(args.relay.as_deref(), false)?.transport
        }
    })
}

/// Something accepts connections there, and does not answer as it should.
fn report_silence(report: &mut Report, target: &Endpoint, has_key: bool) {
    if has_key {
        let text = format!("{target} does not answer to this network key");
        let advice = "does the node have the same --key and --transport, and is it a node at all?";
        return report.wrong("protocol", text, advice);
    }
    let text = format!("{target} does not answer as an rs2p node without a network key");
    let advice = "if its network has a key, add --key FILE; else it has another --transport, or another \
                  program listens there";
    report.wrong("protocol", text, advice);
}

/// Whether a node of this program would accept the peer. `node` runs no protocol, so that the peer does
/// not take it for a replica.
fn check_versions(report: &mut Report, node: &MeshSocket, peer: NodeId) {
    let handshake =
        node.node().read(|node| node.mesh().link(node.mesh().link_to(peer)?)?.peer().cloned());
    let Ok(Some(handshake)) = handshake else {
        let text = "the node closed the connection before its versions were compared";
        return report.doubtful("version", text, "it may have peers enough: try again");
    };
    let sync = Replica::new(SyncConfig::default()).versions();
    let chord = Chord::new(ChordConfig::default()).versions();
    let mut common = Vec::new();
    for ours in [Mesh::VERSION].iter().chain(&sync).chain(&chord) {
        match ours.agree(&handshake) {
            Ok(version) => common.extend(version.map(|it| format!("{} version {it}", ours.name()))),
            Err(mismatch) => return report.wrong("version", mismatch.to_string(), UPGRADE),
        }
    }
    if common.is_empty() {
        return report.good("version", "it is a legacy peer, which every version works with");
    }
    report.good("version", format!("it speaks {}, as this program does", common.join(" and ")));
}

fn check_clock(report: &mut Report, node: &MeshSocket) {
    let peers = node.peers().unwrap_or_default();
    let Some(ahead) = peers.first().and_then(|peer| peer.clock_ahead) else { return };
    if ahead.unsigned_abs() <= TOLERATED {
        return report.good("clock", "both clocks agree");
    }
    let which = if ahead > 0 { "ahead of" } else { "behind" };
    let text = format!("its clock is {} s {which} this machine's", ahead.unsigned_abs());
    report.wrong("clock", text, "messages and leases depend on time: set the clock that is wrong");
}

/// Kademlia nodes use datagrams alone.
async fn answers_datagrams(target: &Endpoint) -> bool {
    // The seed decides whether the node can reach other machines.
    let Ok(node) = DhtNode::builder().seeds([target.clone()]).start().await else { return false };
    let joined = timeout(PATIENT, node.join([target.clone()])).await;
    // Nothing of it is kept.
    let _ = node.close().await;
    matches!(joined, Ok(Ok(_)))
}

/// Networks that nodes belong to unless they are told otherwise, with their commands.
const DEFAULT_NETWORKS: &[(&str, &str)] = &[
    ("sync1", "sync"),
    ("sync0", "sync --no-leasing"),
    ("chord", "chord"),
    ("mesh", "mesh"),
    ("bootstrap", "seed"),
];

/// What to do about a node of another version.
pub(super) const UPGRADE: &str =
    "these two exchange no data: run the same release of rs2p on all nodes of the network";

/// How long a single step may take.
const PATIENT: Duration = Duration::from_secs(5);

/// Seconds that clocks may differ by.
const TOLERATED: u64 = 2;

/// The node of a check has no store, so its end loses nothing.
async fn close(node: &MeshSocket) {
    let _ = node.close().await;
}
