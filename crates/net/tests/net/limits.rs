//! Peers that share the address of a proxy, and the reports of limits.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use rs2p_base::{Endpoint, Time};
use rs2p_net::{Connection, Memory, NetConfig, Transport as _};
use rs2p_wire::{IdEncoding, Limits, MainFlag, Message, SubFlag, Value};

use crate::net::talk::Heard;
use crate::net::ways::{Peer, Way};
use crate::net::{LOOPBACK, Running, greeting, talk};

const PROXY: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, 9, 0, 1)), 7);

/// Opens a stream that reaches the node from the address of the proxy, and greets on it.
async fn through_proxy(way: Way, node: &Running) -> io::Result<Peer> {
    let network = Memory::new();
    let mut listener = network.listen(LOOPBACK).await.unwrap();
    let (transport, address) = (way.over(network, 9), listener.local_addr().unwrap());
    let forward = async {
        let connection = listener.accept().await.unwrap().opening.await.unwrap();
        node.node.accept(PROXY, Connection { remote: PROXY.into(), ..connection });
    };
    let mut peer = tokio::join!(Peer::dial(&*transport, address), forward).0?;
    peer.send(&greeting()).await?;
    Ok(peer)
}

#[tokio::test]
async fn only_peers_without_a_key_count_for_the_address_of_their_proxy() {
    for key in [true, false] {
        let way = Way { key, tls: false, websocket: false };
        let config = NetConfig { max_links_per_address: 2, ..NetConfig::default() };
        let mut node = Running::start(way.transport(1), talk(1), config).await;
        let mut peers = Vec::new();
        for _ in 0..if key { 5 } else { 2 } {
            peers.push(through_proxy(way, &node).await.unwrap());
            assert!(matches!(node.next().await, Heard::Connected { .. }));
        }
        assert_eq!(node.node.limits(), []);
        if !key {
            // The greeting may or may not be written before the node closes the stream.
            let _refused = through_proxy(way, &node).await;
            assert_eq!(node.limits(), ["max_links_per_address"]);
            assert_eq!(node.node.limits()[0].peer, Some(Endpoint::from(PROXY)));
        }
        assert_eq!(node.node.read(|talk| talk.links().len()).unwrap(), peers.len());
    }
}

#[tokio::test]
async fn a_message_with_too_many_values_is_reported() {
    let way = Way { key: false, tls: false, websocket: false };
    let config =
        NetConfig { limits: Limits { items: 100, ..Limits::default() }, ..NetConfig::default() };
    let mut node = Running::start(way.transport(1), talk(1), config).await;
    let mut peer = through_proxy(way, &node).await.unwrap();
    let payload = vec![Value::from(SubFlag::Whisper); 200];
    let id = crate::net::talk::identity(9).id().to_string();
    let large =
        Message::encode(MainFlag::Whisper, IdEncoding::Bin, &id, 1, &payload, &Limits::default());
    peer.send(large.unwrap().frame().plain()).await.unwrap();
    peer.send(talk(9).message(Time::from_secs(1), "next").frame().plain()).await.unwrap();
    assert_eq!(node.text().await, "next");
    assert_eq!(node.limits(), ["message"]);
}
