//! Lists of revoked nodes: they only grow, they spread, and an excluded node learns of them.

use rs2p_base::{Capability, CloseReason, Identity, LinkConfig, LinkId, RevocationList};
use rs2p_mesh::cause::ConnectError;
use rs2p_mesh::{MeshConfig, MeshEvent, MeshInit, MeshNode, NodeEvent, Revocations};
use rs2p_testkit::{Peer, PeerBench, PeerKind, START, address, id};
use rs2p_wire::{MainFlag, SubFlag, Value};

const PROTOCOL: SubFlag = SubFlag::Other(0x24);
/// The number of the node under test.
const OWN: u8 = 100;

type Bench = PeerBench<MeshNode<Revocations>>;

fn admin() -> Identity {
    Identity::from_secret([1; 32])
}

fn list(number: u64, nodes: &[u8]) -> RevocationList {
    RevocationList::sign(&admin(), number, nodes.iter().copied().map(id))
}

fn payload(list: &RevocationList) -> [Value; 3] {
    [PROTOCOL.into(), "revocations".into(), Value::Binary(list.to_bytes())]
}

fn bench(list: Option<&RevocationList>, config: MeshConfig) -> Bench {
    let mut init = MeshInit::new("bench", address(OWN), 7);
    let link = LinkConfig { keepalive_interval: None, idle_timeout: None, ..config.link };
    (init.id, init.config) = (id(OWN), MeshConfig { link, ..config });
    let make = || MeshNode::new(init.clone(), Revocations::new(admin().id(), list.cloned()));
    PeerBench::new(START, init.network.clone(), Capability::RS2P, make)
}

fn received(bench: &mut Bench, peer: LinkId) -> Vec<RevocationList> {
    let list = |payload: Vec<Value>| RevocationList::from_bytes(payload[1].as_slice()?);
    bench.payloads(peer, PROTOCOL).into_iter().map(|payload| list(payload).unwrap()).collect()
}

fn revoked(bench: &Bench) -> Vec<u8> {
    (1..=u8::MAX).filter(|number| bench.machine().mesh().is_revoked(id(*number))).collect()
}

#[test]
fn no_list_readmits_a_node_and_lists_from_different_copies_of_a_key_all_spread() {
    let mut bench = bench(Some(&list(2, &[50])), crate::mesh::passive());
    let (one, two) = (bench.join(PeerKind::Rs2p), bench.join(PeerKind::Rs2p));
    let others = [list(2, &[51]), list(1, &[52]), list(3, &[53])];
    for list in others.iter().chain(&others) {
        bench.whisper(one, &payload(list));
    }
    assert_eq!(revoked(&bench), [50, 51, 52, 53]);
    let all = [&[list(2, &[50])], &others[..]].concat();
    assert_eq!(received(&mut bench, two), all);
    let later = bench.join(PeerKind::Rs2p);
    assert_eq!(received(&mut bench, later), all);
    assert_eq!(Revocations::decode(&bench.machine().encode()), Some(all));

    let complete = list(4, &[50, 51, 52, 53]);
    bench.whisper(one, &payload(&complete));
    assert_eq!(Revocations::decode(&bench.machine().encode()), Some(vec![complete]));
}

#[test]
fn a_list_beyond_the_limit_is_reported_until_one_list_replaces_the_others() {
    let mut bench = bench(None, crate::mesh::passive());
    let peer = bench.join(PeerKind::Rs2p);
    let nodes: Vec<u8> = (10..).take(33).collect();
    for node in &nodes {
        bench.whisper(peer, &payload(&list(1, &[*node])));
    }
    let problems = |bench: &Bench| bench.machine().mesh().status(bench.now()).recent_errors;
    assert_eq!(revoked(&bench), nodes[..32]);
    assert!(problems(&bench)[0].1.contains("Revoke all nodes again"));
    bench.whisper(peer, &payload(&list(2, &nodes)));
    assert_eq!((revoked(&bench), problems(&bench)), (nodes, Vec::new()));
}

#[test]
fn an_excluded_peer_gets_the_list_that_names_it_each_time_that_it_is_refused() {
    let mut bench = bench(None, crate::mesh::passive());
    let (member, excluded) = (bench.join(PeerKind::Rs2p), bench.join(PeerKind::Rs2p));
    bench.whisper(member, &payload(&list(1, &[2])));
    let again = bench.join_as(id(2), PeerKind::Rs2p);
    for link in [excluded, again] {
        assert_eq!(bench.close_reason(link), Some(&CloseReason::PeerRevoked));
        assert_eq!(received(&mut bench, link), [list(1, &[2])]);
    }
    assert!(!bench.is_closed(member));
}

#[test]
fn a_node_believes_only_the_administrator_that_it_is_excluded() {
    let mut bench = bench(None, crate::mesh::passive());
    let (one, two) = (bench.join(PeerKind::Rs2p), bench.join(PeerKind::Rs2p));
    let forged = RevocationList::sign(&Identity::from_secret([2; 32]), 1, [id(OWN)]);
    bench.whisper(one, &payload(&forged));
    assert!(revoked(&bench).is_empty() && !bench.is_closed(one));

    bench.whisper(one, &payload(&list(1, &[OWN])));
    assert_eq!(bench.close_reason(two), Some(&CloseReason::Revoked));
    assert_eq!(received(&mut bench, two), [list(1, &[OWN])]);
    let status = bench.machine().mesh().status(bench.now());
    assert_eq!((status.peers, status.revoked), (0, vec![id(OWN)]));
    assert!(status.recent_errors.last().unwrap().1.contains("has excluded this node"));
}

#[test]
fn the_first_connect_of_an_excluded_node_fails_with_the_reason() {
    let mut bench = bench(None, crate::mesh::passive());
    for dials in [1, 0] {
        bench.call(|node, now| node.with_mesh(now, |mesh| mesh.connect(now, address(1))));
        assert_eq!(bench.dials().len(), dials);
        if let Some((dial, _)) = bench.dials().first().cloned() {
            let peer = Peer::new(1, PeerKind::Rs2p, &MeshInit::new("bench", address(1), 1).network);
            let (link, now) = (bench.accept(dial), bench.now());
            bench.send(link, peer.greeting(now));
            bench.send(link, peer.message(now, MainFlag::Whisper, &payload(&list(1, &[OWN]))));
        }
        let result = bench.take_events().into_iter().find_map(|event| match event {
            NodeEvent::Mesh(MeshEvent::ConnectResult { result, .. }) => Some(result),
            _ => None,
        });
        let is_refused = matches!(result, Some(Err(ConnectError::Closed(CloseReason::Revoked))));
        assert!(is_refused, "{result:?}");
    }
}

#[test]
fn an_excluded_node_dials_once_a_minute() {
    let seeds = (1..=8).map(address).collect();
    let mut bench = bench(Some(&list(1, &[OWN])), MeshConfig { seeds, ..MeshConfig::default() });
    let mut dials = 0;
    for _ in 0..590 {
        bench.seconds(1);
        while let Some((dial, _)) = bench.dials().first().cloned() {
            bench.refuse(dial, std::io::ErrorKind::ConnectionRefused);
            dials += 1;
        }
    }
    assert_eq!(dials, 10);
}
