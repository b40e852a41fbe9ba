//! TCP ports of mesh nodes, which advertise their external address.

use std::net::{SocketAddr, SocketAddrV4};

use rs2p::mesh::{MeshSocket, PortMapping};

use crate::port_mapping::router::{IP, PCP, Port, Router, State, isolated};
use crate::port_mapping::within;

const EXTERNAL: SocketAddr = SocketAddr::V4(SocketAddrV4::new(IP, 40_000));
const LOCAL: &str = "10.9.0.1:4444";

async fn start(listen: &str) -> MeshSocket {
    MeshSocket::builder().insecure().listen(listen).start().await.unwrap()
}

fn willing(protocol: u8) -> State {
    State { port: Some(EXTERNAL.port()), ..State::willing(protocol) }
}

fn advertised(node: &MeshSocket) -> String {
    node.advertised().unwrap().unwrap().to_string()
}

#[test]
fn closing_removes_the_mapping_and_restores_the_address() {
    isolated(async {
        let router = Router::start(willing(PCP)).await;
        let node = start("0.0.0.0:4444").await;
        let mapping = PortMapping::open(&node);
        assert_eq!(within(mapping.mapped()).await, EXTERNAL);
        assert_eq!(within(mapping.settled()).await, Some(EXTERNAL));
        assert_eq!(mapping.external(), Some(EXTERNAL));
        assert_eq!(advertised(&node), EXTERNAL.to_string());
        mapping.close().await;
        assert_eq!(advertised(&node), LOCAL);
        router.wait(|router| router.removed.contains(&Port::Tcp(4444))).await;
    });
}

#[test]
fn no_port_is_opened_for_a_node_on_loopback() {
    isolated(async {
        let router = Router::start(willing(PCP)).await;
        let node = start("127.0.0.1:4444").await;
        assert_eq!(within(PortMapping::open(&node).settled()).await, None);
        assert_eq!(router.0.borrow().mapped, []);
    });
}

mod long {
    use std::time::Duration;

    use super::*;
    use crate::port_mapping::router::NAT_PMP;

    /// Waits until a node advertises this address, which no event reports.
    async fn advertises(node: &MeshSocket, address: impl ToString) {
        within(async {
            while advertised(node) != address.to_string() {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        })
        .await;
    }

    #[test]
    #[ignore = "slow: cargo xtask ci long runs it"]
    fn a_mapping_is_retried_renewed_withdrawn_when_it_is_lost_and_made_again() {
        isolated(async {
            let router = Router::start(State { speaks: None, lifetime: 2, ..willing(PCP) }).await;
            let speak = |protocol| router.0.send_modify(|state| state.speaks = protocol);
            let node = start("0.0.0.0:4444").await;
            let mapping = PortMapping::open(&node);
            assert_eq!(within(mapping.settled()).await, None);
            speak(Some(NAT_PMP));
            assert_eq!(within(mapping.mapped()).await, EXTERNAL);
            router.wait(|router| router.mapped.starts_with(&[Port::Tcp(4444); 3])).await;

            speak(None);
            advertises(&node, LOCAL).await;
            speak(Some(PCP));
            advertises(&node, EXTERNAL).await;
        });
    }

    #[test]
    #[ignore = "slow: cargo xtask ci long runs it"]
    fn the_external_address_replaces_a_local_one_that_the_node_advertises_later() {
        isolated(async {
            let _router = Router::start(willing(PCP)).await;
            let node = start("0.0.0.0:4444").await;
            let mapping = PortMapping::open(&node);
            within(mapping.mapped()).await;
            let local = LOCAL.parse().ok();
            let moved = node.node().call(|node, now| {
                node.with_mesh(now, |mesh| mesh.set_advertised(now, local));
            });
            moved.unwrap();
            advertises(&node, EXTERNAL).await;
        });
    }
}
