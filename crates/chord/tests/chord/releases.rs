//! Nodes of earlier releases, from their recorded traffic.

use std::time::Duration;

use rs2p_base::CloseReason;
use rs2p_chord::{Chord, ChordConfig, ChordNode, Membership};
use rs2p_mesh::MeshInit;
use rs2p_simnet::TestBench;
use rs2p_testkit::{Recording, address};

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
