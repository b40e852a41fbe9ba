//! Nodes of 0.1.4 become peers, and earlier ones are refused. `cargo xtask release` runs the real ones.

use std::time::Duration;

use rs2p_base::{Capability, Handshake, LinkId, ProtocolVersion, Time};
use rs2p_mesh::cause::ConnectError;
use rs2p_mesh::{CloseReason, Mesh, MeshEvent, MeshInit};
use rs2p_simnet::TestBench;
use rs2p_testkit::{Peer, PeerKind, Recording, START, address};
use rs2p_wire::{Limits, MainFlag, Message, SubFlag, Value};

fn init() -> MeshInit {
    MeshInit::new("mesh", address(100), 7).seeds([address(1)])
}

/// A node that is dialling its seed.
fn bench(now: Time) -> TestBench<Mesh> {
    let mut bench = TestBench::new(now, || init().mesh());
    bench.run_for(Duration::from_millis(1));
    bench
}

/// A peer with the handshake of 0.1.3 and 0.1.4.
fn released() -> Peer {
    let mut peer = Peer::new(1, PeerKind::Rs2p, &init().network);
    peer.handshake.methods = [ProtocolVersion::new("mesh", 1).code()].into();
    peer.handshake.capabilities = [Capability::RS2P, Capability::NOTICES, Capability::TREE].into();
    peer
}

fn welcome(clock: Option<Time>) -> Message {
    let mut payload = vec![0x23.into(), 0.into(), Value::Binary(Vec::new())];
    payload.extend(clock.map(|time| time.as_millis().into()));
    released().message(START, MainFlag::Whisper, &payload)
}

fn whisper() -> Message {
    released().message(START, MainFlag::Whisper, &[SubFlag::Whisper.into(), "text".into()])
}

/// Calls `connect`, which reaches a released node.
fn connect(bench: &mut TestBench<Mesh>) -> LinkId {
    bench.call(|mesh, now| mesh.connect(now, address(1)));
    let link = bench.accept(bench.dials()[0].0);
    bench.send(link, released().greeting(START));
    link
}

fn has_message(bench: &TestBench<Mesh>) -> bool {
    bench.events().iter().any(|event| matches!(event, MeshEvent::Message(_)))
}

fn has_connected(bench: &TestBench<Mesh>) -> bool {
    bench.events().iter().any(|event| matches!(event, MeshEvent::Connected(_)))
}

#[track_caller]
fn assert_refused(bench: &mut TestBench<Mesh>, link: LinkId) {
    let reason = bench.close_reason(link).unwrap().to_string();
    assert!(reason.contains("0.1.3 or earlier: upgrade all nodes to 0.1.4 first"), "{reason}");
    assert_eq!(bench.machine().peer_count(), 0);
    assert_eq!(bench.machine().status(bench.now()).incompatible.len(), 1);
    assert!(!has_message(bench));
    let last = bench.take_received(link).pop().unwrap();
    let remedy = Handshake::decode(last.message(), &Limits::default()).unwrap().protocol;
    assert!(remedy.contains("0.1.4") && remedy.len() <= 64, "{remedy}");
}

#[test]
fn a_node_of_0_1_4_becomes_a_peer_with_its_welcome() {
    let mut bench = bench(START);
    let link = connect(&mut bench);
    assert!(!has_connected(&bench));
    bench.send(link, welcome(Some(START)));
    assert!(has_connected(&bench));
    let is_result = |event: &_| matches!(event, MeshEvent::ConnectResult { result: Ok(_), .. });
    assert!(bench.events().iter().any(is_result), "the welcome is handled as well");
    bench.send(link, whisper());
    assert!(has_message(&bench));
}

#[test]
fn a_node_of_0_1_3_never_becomes_a_peer_and_connect_names_the_remedy() {
    let mut bench = bench(START);
    let link = connect(&mut bench);
    bench.send(link, welcome(None));
    assert_refused(&mut bench, link);
    assert!(!has_connected(&bench));
    assert!(bench.events().iter().any(|event| matches!(
        event,
        MeshEvent::ConnectResult {
            result: Err(ConnectError::Closed(CloseReason::OtherVersion(mismatch))),
            ..
        } if mismatch.is_outdated
    )));
    assert!(bench.machine().check_versions(bench.now()).is_err());
}

#[test]
fn a_node_of_0_1_3_that_probes_before_its_welcome_is_refused_too() {
    let mut bench = bench(START);
    let link = connect(&mut bench);
    let probe = [0x26.into(), 7.into(), 0.into()];
    bench.send(link, released().message(START, MainFlag::Whisper, &probe));
    bench.send(link, welcome(None));
    assert_refused(&mut bench, link);
}

#[test]
fn a_released_node_that_stays_silent_is_disconnected() {
    let mut bench = bench(START);
    let link = connect(&mut bench);
    bench.run_for(Duration::from_secs(61));
    assert!(matches!(bench.close_reason(link), Some(CloseReason::Idle { .. })));
    assert!(!has_connected(&bench));
}

#[test]
fn the_recorded_nodes_of_the_first_releases_are_refused_before_any_message() {
    for release in ["0dac5b3", "97e3e5a"] {
        for role in Recording::ROLES {
            let recording = Recording::of(release, "mesh", role);
            let mut bench = bench(recording.time());
            let link = recording.replay(&mut bench);
            assert_refused(&mut bench, link);
            assert!(!has_connected(&bench));
        }
    }
}
