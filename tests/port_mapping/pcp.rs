//! UDP ports of Kademlia nodes, forwarded by PCP and NAT-PMP.

use std::time::Duration;

use rs2p::bytestag::{DhtNode, PortMapping, PortMappingConfig, PortMappingError, PortMappingState};

use crate::port_mapping::router::{IP, NAT_PMP, PCP, Port, Router, State, isolated};
use crate::port_mapping::within;

fn config() -> PortMappingConfig {
    let short = Duration::from_millis(200);
    PortMappingConfig { search: short, retry: short, ..PortMappingConfig::default() }
}

fn open(local: &str) -> PortMapping {
    PortMapping::open(local.parse().unwrap(), config())
}

/// The first state that a response has caused. On a busy machine, earlier attempts can time out.
async fn response(mapping: &PortMapping) -> PortMappingState {
    let mut changes = mapping.changes();
    let is_silence = |state: &PortMappingState| match state {
        PortMappingState::Failed(error) => matches!(**error, PortMappingError::NoGateway { .. }),
        other => matches!(other, PortMappingState::Searching),
    };
    within(async {
        loop {
            let state = changes.next().await.unwrap();
            if !is_silence(&state) {
                return state;
            }
        }
    })
    .await
}

#[test]
fn the_port_of_a_node_is_forwarded_renewed_within_the_granted_lease_and_released() {
    isolated(async {
        let router = Router::start(State::default()).await;
        for (protocol, port) in [(PCP, 4444), (NAT_PMP, 4445)] {
            router.0.send_replace(State { lifetime: 1, ..State::willing(protocol) });
            let listen = std::net::SocketAddr::from(([0, 0, 0, 0], port));
            let node = DhtNode::builder().listen_on(listen).port_mapping(config());
            let node = node.start().await.unwrap();
            let state = response(node.port_mapping().unwrap()).await;
            let PortMappingState::Mapped(mapped) = state else { panic!("{state:?}") };
            assert_eq!((mapped.external, mapped.port), (Some(IP), port));
            assert_eq!(mapped.internal.to_string(), format!("10.9.0.1:{port}"));
            assert_eq!(mapped.lease, Some(Duration::from_secs(1)));
            router.wait(|router| router.mapped.starts_with(&[Port::Udp(port); 3])).await;
            within(node.close()).await.unwrap();
            router.wait(|router| router.removed.contains(&Port::Udp(port))).await;
            assert_eq!(router.0.borrow().nonces.len(), usize::from(protocol == PCP));
        }
    });
}

#[test]
fn a_refusal_and_an_invalid_response_name_their_cause() {
    isolated(async {
        let router = Router::start(State::default()).await;
        for protocol in [PCP, NAT_PMP] {
            let willing = || State::willing(protocol);
            for (state, expected) in [
                (State { result: 2, ..willing() }, "port 4444 (error 2: not authorized by"),
                (State { result: 200, ..willing() }, "Invalid result code"),
                (State { cut: Some(3), ..willing() }, "Invalid response"),
                (State { lifetime: 0, ..willing() }, "the mapping has no lifetime"),
            ] {
                router.0.send_replace(state);
                let mapping = open("0.0.0.0:4444");
                let state = response(&mapping).await;
                let PortMappingState::Failed(error) = state else { panic!("{state:?}") };
                assert!(error.to_string().contains(expected), "{error}");
                within(mapping.close()).await;
            }
        }
    });
}

#[test]
fn another_external_port_is_released_and_reported() {
    isolated(async {
        let router = Router::start(State { port: Some(40_000), ..State::willing(PCP) }).await;
        let state = response(&open("0.0.0.0:4444")).await;
        let PortMappingState::Failed(error) = state else { panic!("{state:?}") };
        assert!(matches!(*error, PortMappingError::Taken { port: 4444, .. }), "{error}");
        router.wait(|router| router.removed.contains(&Port::Udp(4444))).await;
    });
}

#[test]
fn the_gateway_is_not_asked_for_another_address_or_instead_of_a_named_router() {
    isolated(async {
        let router = Router::start(State::willing(PCP)).await;
        let search_address = "10.9.0.1:1900".parse().unwrap();
        let named = PortMappingConfig { search_address, ..config() };
        let named = PortMapping::open("0.0.0.0:4444".parse().unwrap(), named);
        for mapping in [named, open("10.9.0.2:4444"), open("127.0.0.1:4444")] {
            within(mapping.settled()).await.unwrap_err();
        }
        assert_eq!(router.0.borrow().mapped, []);
    });
}
