//! Endpoints that stand for several addresses.

use std::io;
use std::net::{Ipv6Addr, SocketAddr};

use rs2p_base::Endpoint;
use rs2p_net::{NetConfig, NodeBuilder, Tcp};
use tokio::net::TcpListener;

use crate::net::{Running, talk};

/// Whether this machine has IPv6 at all, which some containers do not.
async fn has_ipv6() -> bool {
    TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).await.is_ok()
}

async fn hosts_of_this_machine() -> Vec<&'static str> {
    let mut hosts = vec!["127.0.0.1", "localhost"];
    if has_ipv6().await {
        hosts.extend(["[::1]", "[::1%1]"]);
    }
    hosts
}

#[tokio::test]
async fn a_node_on_localhost_is_reached_by_either_protocol() {
    for listen in ["localhost:0", "[::]:0"] {
        if !has_ipv6().await && listen.contains(':') {
            continue;
        }
        let listen: Endpoint = listen.parse().unwrap();
        let node = Running::listening(Tcp, listen, talk(1), NetConfig::default()).await;
        assert!(node.address.is_ipv4());
        for (number, host) in (2..).zip(hosts_of_this_machine().await) {
            let peer = Running::start(Tcp, talk(number), NetConfig::default()).await;
            let endpoint = Endpoint::new(host, node.address.port()).unwrap();
            peer.connected(endpoint).await;
        }
    }
}

#[tokio::test]
async fn a_port_that_is_taken_at_one_address_is_taken() {
    if !has_ipv6().await {
        return;
    }
    let taken = TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).await.unwrap();
    let SocketAddr::V6(taken) = taken.local_addr().unwrap() else { return };
    let endpoint = Endpoint::new("localhost", taken.port()).unwrap();
    let error = NodeBuilder::new(Tcp).listen(endpoint).await.unwrap_err();
    assert_eq!(error.source.kind(), io::ErrorKind::AddrInUse);
}

#[tokio::test]
async fn an_unknown_name_is_named_in_the_error() {
    let nowhere = Endpoint::new("does-not-exist.invalid", 0).unwrap();
    let error = NodeBuilder::new(Tcp).listen(nowhere.clone()).await.unwrap_err();
    assert_eq!(error.address, nowhere);
    assert!(error.to_string().contains("does-not-exist.invalid"), "{error}");
}
