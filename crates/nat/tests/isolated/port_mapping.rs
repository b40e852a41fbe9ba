//! A node whose port a router forwards.

use std::time::Duration;

use rs2p_base::Endpoint;
use rs2p_mesh::MeshSocket;
use rs2p_nat::PortMapping;
use tokio::time::{sleep, timeout};

use crate::router::{EXTERNAL, NAT_PMP, PCP, Router};
use crate::{SOON, isolated};

async fn start(listen: &str) -> MeshSocket {
    MeshSocket::builder().listen(listen.parse::<Endpoint>().unwrap()).start().await.unwrap()
}

/// Waits until a node advertises this address, which no event reports.
async fn advertises(node: &MeshSocket, address: impl ToString) {
    let wait = async {
        while node.advertised().unwrap().unwrap().to_string() != address.to_string() {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(SOON, wait).await.unwrap();
}

#[test]
fn a_mapping_is_retried_renewed_withdrawn_when_it_is_lost_and_made_again() {
    isolated(async {
        let router = Router::start(None, 2).await;
        let node = start("0.0.0.0:4444").await;
        let mapping = PortMapping::open(&node);
        // The probes of both protocols are lost.
        router.wait(|router| router.datagrams >= 2).await;
        router.speak(Some(NAT_PMP));
        assert_eq!(timeout(SOON, mapping.mapped()).await.unwrap(), EXTERNAL);
        advertises(&node, EXTERNAL).await;
        router.wait(|router| router.mapped.starts_with(&[4444; 3])).await;

        router.speak(None);
        advertises(&node, "10.9.0.1:4444").await;
        router.speak(Some(PCP));
        advertises(&node, EXTERNAL).await;
    });
}

#[test]
fn closing_removes_the_mapping_and_restores_the_address() {
    isolated(async {
        let router = Router::start(Some(PCP), 3_600).await;
        let node = start("0.0.0.0:4444").await;
        let mapping = PortMapping::open(&node);
        timeout(SOON, mapping.mapped()).await.unwrap();
        assert_eq!(mapping.external(), Some(EXTERNAL));
        assert_eq!(node.advertised().unwrap(), Some(EXTERNAL.into()));
        mapping.close().await;
        assert_eq!(node.advertised().unwrap().unwrap().to_string(), "10.9.0.1:4444");
        router.wait(|router| router.removed == [4444]).await;
    });
}

#[test]
fn no_port_is_opened_for_a_node_on_loopback() {
    isolated(async {
        let router = Router::start(Some(PCP), 3_600).await;
        let (local, reachable) = (start("127.0.0.1:4443").await, start("0.0.0.0:4444").await);
        let mappings = [&local, &reachable].map(PortMapping::open);
        timeout(SOON, mappings[1].mapped()).await.unwrap();
        assert_eq!(mappings[0].external(), None);
        assert!(!router.0.borrow().mapped.contains(&4443));
    });
}
