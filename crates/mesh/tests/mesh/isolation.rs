//! Nodes without peers, which report that once when it begins and once when it ends.

use std::time::Duration;

use rs2p_mesh::MeshEvent;

use crate::harness::{Net, address};
use crate::{passive, seeded};

/// What a node has reported of its isolation since it was asked last: how long it was, at its end.
fn reported(net: &mut Net, number: u8) -> Vec<Option<Duration>> {
    let isolation = |event| match event {
        MeshEvent::Isolated => Some(None),
        MeshEvent::Reconnected { after } => Some(Some(after)),
        _ => None,
    };
    net.events(number).into_iter().filter_map(isolation).collect()
}

fn is_isolated(net: &Net, number: u8) -> bool {
    net.mesh(number).status(net.now).isolated_since.is_some()
}

#[test]
fn a_node_that_reaches_no_seed_reports_it_once_and_the_end_once() {
    let mut net = Net::new();
    net.add(1, seeded(&[2, 3]));
    net.run_for(4_000);
    assert_eq!(reported(&mut net, 1), []);
    net.run_for(3_600_000);
    assert_eq!(reported(&mut net, 1), [None]);
    assert!(is_isolated(&net, 1));
    net.add(2, passive());
    net.run_for(20_000);
    let [Some(after)] = reported(&mut net, 1)[..] else { panic!("it is connected again") };
    assert!(after >= Duration::from_secs(3_600), "{after:?}");
    assert!(!is_isolated(&net, 1));
}

#[test]
fn a_node_that_loses_all_peers_reports_it_and_one_that_loses_some_does_not() {
    let mut net = Net::nodes([1, 2, 3]);
    net.connect(1, 2);
    net.connect(1, 3);
    net.stop(2);
    net.run_for(60_000);
    assert_eq!(reported(&mut net, 1), []);
    net.stop(3);
    net.run_for(60_000);
    assert_eq!(reported(&mut net, 1), [None]);
}

#[test]
fn a_link_that_is_replaced_at_once_is_no_isolation() {
    let mut net = Net::nodes([1]);
    net.add(2, seeded(&[1]));
    net.run_for(100_000);
    net.cut(net.link(crate::harness::Who::Node(2), crate::harness::Who::Node(1)));
    net.run_for(60_000);
    assert_eq!((reported(&mut net, 1), reported(&mut net, 2)), (vec![], vec![]));
    assert_eq!(net.peers(2).len(), 1);
}

#[test]
fn the_first_node_and_one_whose_only_seed_is_itself_are_not_isolated() {
    let mut net = Net::nodes([1]);
    net.add(2, seeded(&[2]));
    net.run_for(3_600_000);
    assert_eq!((reported(&mut net, 1), reported(&mut net, 2)), (vec![], vec![]));
    assert!(!net.mesh(2).expects_peers());
}

#[test]
fn a_node_that_is_refused_for_its_id_knows_it_until_a_peer_accepts_it() {
    let mut net = Net::nodes([1]);
    net.add(2, seeded(&[1]));
    net.run_for(10_000);
    net.add_clone(3, 2, seeded(&[1]));
    net.run_for(4_000);
    for _ in 0..600 {
        // It tries again every minute, and is a peer for a moment each time.
        let refused = net.mesh(3).check_id().unwrap_err();
        assert_eq!(refused.other, Some(address(2)));
        net.run_for(1_000);
    }
    assert!(net.mesh(2).check_id().is_ok() && net.mesh(1).check_id().is_ok());
    assert_eq!(reported(&mut net, 3), [None]);
    net.stop(2);
    net.run_for(70_000);
    assert!(net.mesh(3).check_id().is_ok());
    assert_eq!(reported(&mut net, 3).len(), 1);
}

#[test]
fn a_node_is_no_longer_refused_once_nobody_listens_where_the_other_one_was() {
    let mut net = Net::nodes([1]);
    net.add_clone(2, 1, seeded(&[1]));
    net.run_for(10_000);
    assert!(net.mesh(2).check_id().is_err() && net.mesh(1).check_id().is_ok());
    net.stop(1);
    net.run_for(70_000);
    assert!(net.mesh(2).check_id().is_ok());
}

#[test]
fn a_refusal_ends_if_the_only_peer_keeps_its_link() {
    let mut net = Net::nodes([1]);
    net.add(2, seeded(&[1]));
    net.add_clone(3, 2, seeded(&[]));
    net.run_for(10_000);
    net.call(2, |mesh, now| mesh.connect(now, address(3)));
    net.run_for(10_000);
    assert_eq!((net.peers(2).len(), net.mesh(2).check_id()), (1, Ok(())));
}
