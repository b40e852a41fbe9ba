//! Nodes of earlier releases, from their recorded traffic.

use std::time::Duration;

use rs2p_base::CloseReason;
use rs2p_mesh::MeshInit;
use rs2p_simnet::TestBench;
use rs2p_sync::{Replica, SyncConfig, SyncNode};
use rs2p_testkit::{Recording, address};

/// A node that has a seed, and has received a recording.
fn after(recording: &Recording) -> (TestBench<SyncNode>, Option<CloseReason>) {
    let init = MeshInit::new("sync1", address(100), 7).seeds([address(1)]);
    let make = || SyncNode::new(init.clone(), Replica::new(SyncConfig::default()));
    let mut bench = TestBench::new(recording.time(), make);
    bench.run_for(Duration::from_millis(1));
    let link = recording.replay(&mut bench);
    bench.run_for(Duration::from_secs(10));
    let reason = bench.close_reason(link).cloned();
    (bench, reason)
}

#[test]
fn a_node_of_0dac5b3_is_refused_before_any_of_its_writes() {
    for role in Recording::ROLES {
        let (bench, reason) = after(&Recording::of("0dac5b3", "sync", role));
        let reason = reason.unwrap().to_string();
        let expected = "sync version 1 (rs2p 0dac5b3), and this node sync version 2: upgrade that";
        assert!(reason.contains(expected), "{reason}");
        let node = bench.machine();
        assert_eq!((node.status().keys, node.mesh().peer_count()), (0, 0));
        assert!(!node.is_caught_up());
    }
}

#[test]
fn a_node_of_97e3e5a_is_a_peer_whose_writes_are_taken() {
    for role in Recording::ROLES {
        let recording = Recording::of("97e3e5a", "sync", role);
        let (bench, reason) = after(&recording);
        assert_eq!(reason, None);
        let node = bench.machine();
        assert_eq!(node.get(role), Some("1".into()));
        assert_eq!(node.status().counts.malformed, 0);
        let versions = node.mesh().peer_versions(recording.handshake().id);
        let versions: Vec<_> = versions.iter().map(|it| (it.name(), it.version())).collect();
        assert_eq!(versions, [("mesh", 1), ("sync", 2)]);
    }
}
