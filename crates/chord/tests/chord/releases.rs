//! Nodes of earlier releases, from their recorded traffic.

use std::time::Duration;

use rs2p_base::{Capability, CloseReason, ProtocolVersion};
use rs2p_chord::{Chord, ChordConfig, ChordNode, Membership, NotServing};
use rs2p_mesh::{MeshInit, Protocol as _};
use rs2p_simnet::TestBench;
use rs2p_testkit::{PeerBench, PeerKind, Recording, START, address, id};
use rs2p_wire::SubFlag;

use crate::chord::bench::{RING, hello};
use crate::chord::network::both_modes;

/// Nodes that have a seed, each after one of the recordings of a release.
fn after(release: &str) -> Vec<(TestBench<ChordNode>, Option<CloseReason>)> {
    let mut nodes = Vec::new();
    for (command, subnet) in [("chord", "chord"), ("seed", "bootstrap")] {
        for role in Recording::ROLES {
            let recording = Recording::of(release, command, role);
            let init = MeshInit::new(subnet, address(100), 7).seeds([address(1)]);
            let make = || ChordNode::new(init.clone(), Chord::new(ChordConfig::default()));
            let mut bench = TestBench::new(recording.time(), make);
            bench.run_for(Duration::from_millis(1));
            let link = recording.replay(&mut bench);
            bench.run_for(Duration::from_millis(100));
            let reason = bench.close_reason(link).cloned();
            nodes.push((bench, reason));
        }
    }
    nodes
}

#[test]
fn nodes_of_earlier_releases_are_refused_and_no_second_ring_is_created_beside_them() {
    for (release, version) in [("0dac5b3", 1), ("97e3e5a", 2)] {
        for (mut bench, reason) in after(release) {
            let reason = reason.unwrap().to_string();
            let expected =
                format!("chord version {version} (rs2p {release}), and this node chord version 3");
            assert!(reason.contains(&expected), "{reason}");
            bench.run_for(Duration::from_secs(60));
            let status = bench.machine().status();
            assert_eq!((status.membership, status.records), (Membership::Joining, 0));
        }
    }
}

#[test]
fn members_before_0_1_3_are_refused_with_the_way_to_upgrade() {
    for (revisions, config) in
        [&[][..], &[5], &[5, 6]].into_iter().flat_map(|it| both_modes().map(|mode| (it, mode)))
    {
        let init = MeshInit::new("chord", address(100), 7).seeds([address(1)]);
        let make = || ChordNode::new(init.clone(), Chord::new(config.clone()));
        let mut bench = PeerBench::new(START, init.network.clone(), Chord::CAPABILITY, make);
        bench.announce(ProtocolVersion::new(Chord::NAME, Chord::VERSION));
        for revision in revisions {
            bench.support(Capability::new(*revision));
        }
        let member = bench.join_as(id(101), PeerKind::Rs2p);
        bench.whisper(member, &[SubFlag::Handshake.into(), "0".into()]);
        let hello = hello(bench.machine(), true);
        bench.whisper(member, &[RING.into(), hello]);
        bench.run_for(Duration::from_secs(10));

        let problem = bench.machine().serves().unwrap_err();
        assert!(matches!(problem, NotServing::EarlierRelease { peer, .. } if peer == id(101)));
        assert!(problem.to_string().contains("upgrade all members and clients to 0.1.3 first"));
        assert_eq!(bench.machine().membership(), Membership::Joining);
        let is_hello = |packets: &Vec<rs2p_wire::Value>| packets[0][0] == 6.into();
        assert!(!bench.payloads(member, SubFlag::Other(RING)).iter().any(is_hello));
    }
}
