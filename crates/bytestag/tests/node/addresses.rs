//! Nodes that are reached over IPv4, IPv6, or both.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use rs2p_base::Endpoint;
use rs2p_bytestag::{DhtNode, ReachError};

use crate::node::within;

async fn listening_on(host: &str) -> DhtNode {
    let endpoint = Endpoint::new(host, 0).unwrap();
    DhtNode::builder().listen(endpoint).start().await.unwrap()
}

fn at(ip: impl Into<IpAddr>, node: &DhtNode) -> SocketAddr {
    SocketAddr::new(ip.into(), node.address().port())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_on_localhost_or_all_addresses_is_reached_over_both_ip_versions() {
    for host in ["localhost", "[::]"] {
        let hub = listening_on(host).await;
        let v4 = listening_on("127.0.0.1").await;
        let v6 = listening_on("::1").await;
        within(v4.join([at(Ipv4Addr::LOCALHOST, &hub)])).await.unwrap();
        within(v6.join([at(Ipv6Addr::LOCALHOST, &hub)])).await.unwrap();
        // What one of them publishes is fetched from the node that both reach.
        let (id, copies) = within(v4.put("over IPv4")).await.unwrap();
        assert_eq!(copies.stored, 1, "the node on ::1 is not told to it");
        let got = within(v6.get(id.key, Some(id.index))).await.unwrap();
        assert_eq!(got.from.unwrap().id, hub.id());

        let both = listening_on("localhost").await;
        within(both.join([Endpoint::new("localhost", hub.address().port()).unwrap()]))
            .await
            .unwrap();
        let found = within(both.find(both.id())).await.unwrap();
        assert_eq!(found.nodes.len(), 3);
    }
}

#[tokio::test]
async fn a_node_listens_where_it_can_reach_its_seeds() {
    let hub = DhtNode::builder().start().await.unwrap();
    let by_name = format!("localhost:{}", hub.address().port());
    let near = DhtNode::builder().seeds([&*by_name]).start().await.unwrap();
    within(near.joined()).await.unwrap();
    assert!(near.address().ip().is_loopback());
    let far = DhtNode::builder().seeds(["dht.invalid:38664"]).start().await.unwrap();
    assert!(far.address().ip().is_unspecified());
    let error = DhtNode::builder().seeds(["dht.invalid"]).start().await.unwrap_err();
    assert!(error.to_string().contains(":PORT"), "{error}");
}

#[tokio::test]
async fn an_address_of_the_other_ip_version_is_an_error_that_says_so() {
    let node = listening_on("127.0.0.1").await;
    let error = node.join([SocketAddr::from((Ipv6Addr::LOCALHOST, 7))]).await.unwrap_err();
    assert!(matches!(error.downcast_ref(), Some(ReachError::IpVersion(_))), "{error}");
}
