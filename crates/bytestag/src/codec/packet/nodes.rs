//! Lists of nodes in replies: as objects, and in the compact form of rs2p.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rs2p_kad::Key;
use serde_json::Value;

use super::{Contact, MAX_NODES, key};
use crate::codec::datagram::Object;

/// A list of nodes; nothing if any of them is bad. A node under a host name is left out: no reply
/// from it could be told to be its own.
pub(super) fn read_nodes(value: &Value) -> Option<Vec<Contact>> {
    let read = value.as_array()?.iter().take(MAX_NODES).map(read_node);
    read.collect::<Option<Vec<_>>>().map(|nodes| nodes.into_iter().flatten().collect())
}

/// A node, or nothing for a host name, if the entry is as it should be.
pub(super) fn read_node(value: &Value) -> Option<Option<Contact>> {
    let object = value.as_object()?;
    let host = object.get("host")?.as_str()?;
    let port = u16::try_from(object.get("port")?.as_u64()?).ok().filter(|port| *port > 0)?;
    let id = object.get("id").and_then(key)?;
    let address = host.parse::<IpAddr>().ok();
    Some(address.map(|ip| Contact::new(id, SocketAddr::new(ip, port))))
}

pub(super) fn write_node(node: &Contact) -> Value {
    let mut object = Object::new();
    object.insert("host".into(), node.address.ip().to_string().into());
    object.insert("port".into(), node.address.port().into());
    object.insert("id".into(), node.id.to_base64().into());
    Value::Object(object)
}

/// Nodes by their IP versions: id, address and port of each, without a zone.
pub(super) fn write_compact(nodes: &[Contact]) -> (String, String) {
    let (mut v4, mut v6) = (Vec::with_capacity(26 * nodes.len()), Vec::new());
    for node in nodes {
        let bytes = if node.address.is_ipv4() { &mut v4 } else { &mut v6 };
        bytes.extend_from_slice(node.id.as_bytes());
        match node.address.ip() {
            IpAddr::V4(ip) => bytes.extend_from_slice(&ip.octets()),
            IpAddr::V6(ip) => bytes.extend_from_slice(&ip.octets()),
        }
        bytes.extend_from_slice(&node.address.port().to_be_bytes());
    }
    (STANDARD.encode(v4), STANDARD.encode(v6))
}

pub(super) fn read_compact(v4: &Value, v6: Option<&Value>) -> Option<Vec<Contact>> {
    let mut nodes = read_list(v4, |ip: [u8; 4]| Ipv4Addr::from(ip).into())?;
    if let Some(v6) = v6 {
        nodes.extend(read_list(v6, |ip: [u8; 16]| Ipv6Addr::from(ip).into())?);
    }
    Some(nodes)
}

fn read_list<const N: usize>(
    value: &Value,
    ip: impl Fn([u8; N]) -> IpAddr,
) -> Option<Vec<Contact>> {
    let bytes = STANDARD.decode(value.as_str()?).ok()?;
    let nodes = bytes.chunks(20 + N + 2).take(MAX_NODES).map(|node| {
        let (id, address) = node.split_at_checked(20)?;
        let (host, port) = address.split_first_chunk()?;
        let port = u16::from_be_bytes(port.try_into().ok()?);
        let address = SocketAddr::new(ip(*host), port);
        (port > 0).then_some(Contact::new(Key::try_from(id).ok()?, address))
    });
    nodes.collect()
}
