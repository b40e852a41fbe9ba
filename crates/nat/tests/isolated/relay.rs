//! Nodes that find each other through a relay.

use std::net::Ipv4Addr;
use std::time::Duration;

use iroh::dns::DnsResolver;
use iroh::endpoint::{PortmapperConfig, presets};
use iroh::{Endpoint, EndpointAddr, EndpointId, RelayMode, RelayUrl};
use iroh_relay::server::{RelayConfig, Server, ServerConfig};
use rs2p_base::{Identity, NetworkKey};
use rs2p_chord::ChordSocket;
use rs2p_mesh::MeshSocket;
use rs2p_mesh::PortMapping;
use rs2p_nat::Iroh;
use rs2p_sync::SyncSocket;
use tokio::time::timeout;

use crate::{SOON, isolated, router};

async fn relay() -> (Server, String) {
    let mut config = ServerConfig::default();
    config.relay = Some(RelayConfig::new((Ipv4Addr::LOCALHOST, 0)));
    let server = Server::spawn(config).await.unwrap();
    let url = format!("http://{}", server.http_addr().unwrap());
    (server, url)
}

async fn start(relay: &str, key: Option<&str>) -> SyncSocket {
    let builder = SyncSocket::builder().transport(Iroh::with_relay(relay).unwrap());
    let builder = match key {
        Some(digit) => builder.key(digit.repeat(64).parse::<NetworkKey>().unwrap()),
        None => builder.insecure(),
    };
    builder.start().await.unwrap()
}

/// An endpoint of iroh that is no node, and the address of `node` for it.
async fn raw_peer(relay: &str, node: &SyncSocket) -> (Endpoint, EndpointAddr) {
    let key = node.mesh().advertised().unwrap().unwrap().key().unwrap();
    let url: RelayUrl = relay.parse().unwrap();
    let peer = Endpoint::builder(presets::Minimal)
        .relay_mode(RelayMode::custom([url.clone()]))
        .dns_resolver(DnsResolver::builder().disable_fallback().build())
        .portmapper_config(PortmapperConfig::Disabled);
    let address = EndpointAddr::new(EndpointId::from_bytes(&key).unwrap()).with_relay_url(url);
    (peer.bind().await.unwrap(), address)
}

#[test]
fn nodes_share_a_dictionary_through_a_relay_and_find_each_other() {
    isolated(async {
        let (_relay, url) = relay().await;
        for key in [Some("1"), None] {
            let one = start(&url, key).await;
            let two = start(&url, key).await;
            let three = start(&url, key).await;
            let address = one.mesh().advertised().unwrap().unwrap();
            assert!(address.to_string().ends_with(".iroh"));
            for node in [&two, &three] {
                timeout(SOON, node.connect(address.clone())).await.unwrap().unwrap();
            }
            // They have heard of each other from the first one.
            timeout(SOON, two.mesh().joined(2)).await.unwrap().unwrap();
            let large = "large ".repeat(50_000);
            two.set("key", &*large).await.unwrap();
            let value = three.wait_for(|sync| sync.get("key"));
            assert!(timeout(SOON, value).await.unwrap().unwrap().as_str() == Some(&*large));
        }
    });
}

#[test]
fn messages_and_a_dht_work_through_a_relay() {
    isolated(async {
        let (_relay, url) = relay().await;
        let transport = || Iroh::with_relay(&url).unwrap();
        let one = MeshSocket::builder().insecure().transport(transport()).start().await.unwrap();
        let two = MeshSocket::builder().insecure().transport(transport()).start().await.unwrap();
        let address = one.advertised().unwrap().unwrap();
        timeout(SOON, two.connect(address)).await.unwrap().unwrap();
        two.send(["hello".into()]).await.unwrap();
        let received = timeout(SOON, one.recv()).await.unwrap().unwrap();
        one.reply(&received, ["hello yourself".into()]).await.unwrap();
        timeout(SOON, two.recv()).await.unwrap().unwrap();

        let one = ChordSocket::builder()
            .creates(true)
            .insecure()
            .transport(transport())
            .start()
            .await
            .unwrap();
        let two = ChordSocket::builder()
            .creates(false)
            .insecure()
            .transport(transport())
            .start()
            .await
            .unwrap();
        let address = one.mesh().advertised().unwrap().unwrap();
        timeout(SOON, two.connect(address)).await.unwrap().unwrap();
        timeout(SOON, two.joined()).await.unwrap().unwrap();
        one.set("key", "value").await.unwrap();
        assert_eq!(two.get("key").await.unwrap().unwrap().as_str(), Some("value"));
    });
}

#[tokio::test]
async fn a_node_without_a_key_does_not_listen_through_a_relay() {
    let transport = Iroh::with_relay("http://127.0.0.1:1").unwrap();
    let error = MeshSocket::builder().transport(transport).start().await.unwrap_err();
    assert!(
        matches!(error.downcast_ref(), Some(rs2p_mesh::cause::StartError::Exposed { .. })),
        "{error}"
    );
}

#[test]
fn an_address_belongs_to_an_identity_and_a_network_key_keeps_others_out() {
    isolated(async {
        let (_relay, url) = relay().await;
        let identity = Identity::from_secret([7; 32]);
        let mut addresses = Vec::new();
        for _ in 0..2 {
            let builder = SyncSocket::builder().transport(Iroh::with_relay(&url).unwrap());
            let node = builder.insecure().identity(identity.clone()).start().await.unwrap();
            addresses.push(node.mesh().advertised().unwrap().unwrap());
            node.close().await.unwrap();
        }
        assert_eq!(addresses[0], addresses[1]);

        let node = start(&url, Some("1")).await;
        let address = node.mesh().advertised().unwrap().unwrap();
        let stranger = start(&url, Some("2")).await;
        let error =
            timeout(SOON, stranger.connect(address)).await.unwrap().unwrap_err().to_string();
        assert!(error.contains("another network key"), "{error}");
    });
}

#[test]
fn a_peer_without_the_key_gets_one_stream_and_no_datagrams() {
    isolated(async {
        let (_relay, url) = relay().await;
        let node = start(&url, Some("1")).await;
        let (peer, address) = raw_peer(&url, &node).await;
        let quic = timeout(SOON, peer.connect(address, b"rs2p/1")).await.unwrap().unwrap();

        // The handshake has announced the limits, so a permitted stream opens without waiting.
        let _link = timeout(Duration::ZERO, quic.open_bi()).await.unwrap().unwrap();
        assert!(timeout(Duration::ZERO, quic.open_bi()).await.is_err());
        assert!(timeout(Duration::ZERO, quic.open_uni()).await.is_err());
        assert_eq!(quic.max_datagram_size(), None);
    });
}

#[test]
fn a_failed_handshake_is_no_fault_of_the_listener() {
    isolated(async {
        let (_relay, url) = relay().await;
        let node = start(&url, None).await;
        let address = node.mesh().advertised().unwrap().unwrap();
        let (peer, target) = raw_peer(&url, &node).await;
        assert!(timeout(SOON, peer.connect(target, b"other/1")).await.unwrap().is_err());
        timeout(SOON, start(&url, None).await.connect(address)).await.unwrap().unwrap();
        assert_eq!(*node.mesh().node().problems().borrow(), []);
    });
}

#[test]
fn the_router_is_only_asked_for_a_port_on_request() {
    isolated(async {
        let mut searches = router::searches().await;
        let (_relay, url) = relay().await;
        let (one, two) = (start(&url, None).await, start(&url, None).await);
        // It is meant for nodes over TCP.
        let _mapping = PortMapping::open(one.mesh());
        let address = one.mesh().advertised().unwrap().unwrap();
        timeout(SOON, two.connect(address)).await.unwrap().unwrap();
        assert_eq!(*searches.borrow(), 0);

        let transport = Iroh::with_relay(&url).unwrap().port_mapping(true);
        let _three = MeshSocket::builder().insecure().transport(transport).start().await.unwrap();
        timeout(SOON, searches.wait_for(|searches| *searches > 0)).await.unwrap().unwrap();
    });
}
