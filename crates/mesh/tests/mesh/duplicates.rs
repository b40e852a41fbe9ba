//! Two nodes with the same id: the first one keeps its links, and both report it.

use std::time::Duration;

use rs2p_base::{CloseReason, Endpoint};
use rs2p_mesh::cause::ConnectError;
use rs2p_mesh::{MeshConfig, MeshEvent};

use crate::mesh::harness::{MeshNet as _, Net, Who, address, id};
use crate::mesh::{dialled_by, passive, seeded};

const HOUR: u64 = 3_600_000;

/// Where the other nodes with its id are that a node has reported since it was asked last.
fn reported(net: &mut Net, number: u8) -> Vec<Option<Endpoint>> {
    let other = |event| match event {
        MeshEvent::DuplicateId { other } => Some(other),
        _ => None,
    };
    net.events(number).into_iter().filter_map(other).collect()
}

fn has_problem(net: &Net, number: u8) -> bool {
    let problems = net.mesh(number).status(net.now).recent_errors;
    problems.iter().any(|(_, problem)| problem.contains("was its file copied?"))
}

fn has_ended(event: &MeshEvent) -> bool {
    matches!(event, MeshEvent::Disconnected { .. })
}

#[test]
fn a_second_node_with_the_id_of_a_peer_is_refused_and_both_report_it_once() {
    let mut net = Net::nodes([1]);
    net.add(2, seeded(&[1]));
    net.run_for(10_000);
    let link = net.peers(1)[0].link;
    net.events(1);
    net.add_clone(3, 2, seeded(&[1]));
    net.run_for(HOUR);
    assert_eq!(net.peers(1)[0].link, link, "the first one keeps its link");
    assert!(!net.events(1).iter().any(has_ended));
    let dials = dialled_by(&net, 3).len();
    assert!((60..=90).contains(&dials), "{dials} dials in an hour");
    assert_eq!((net.peers(2).len(), net.peers(3).len()), (1, 0));
    assert_eq!(reported(&mut net, 2), [Some(address(3))]);
    assert_eq!(reported(&mut net, 3), [Some(address(2))]);
    assert!(has_problem(&net, 2) && has_problem(&net, 3));
    // It has tried again all the while, and comes in as soon as the first one has gone.
    net.stop(2);
    net.run_for(61_000);
    assert_eq!(net.peers(3).len(), 1);
    net.run_for(HOUR / 2);
    assert!(!has_problem(&net, 3));
}

#[test]
fn two_nodes_with_one_id_that_meet_directly_both_report_it() {
    let mut net = Net::nodes([1]);
    net.add_clone(2, 1, MeshConfig::default());
    let request = net.call(2, |mesh, now| mesh.connect(now, address(1)));
    net.run_for(1_000);
    let result = net.connected(2, request).unwrap();
    let expected = CloseReason::DuplicateId { other: Some(address(1)) };
    assert!(
        matches!(&result, Err(ConnectError::Closed(reason)) if *reason == expected),
        "{result:?}"
    );
    assert_eq!(reported(&mut net, 1), [Some(address(2))]);
    assert_eq!(reported(&mut net, 2), [Some(address(1))]);
}

#[test]
fn a_node_that_its_only_peer_has_accepted_keeps_working_when_it_dials_its_copy() {
    let mut net = Net::nodes([1, 2]);
    net.connect(1, 2);
    net.run_for(10_000);
    net.add_clone(3, 1, passive());
    net.call(1, |mesh, now| mesh.connect(now, address(3)));
    net.run_for(1_000);
    assert_eq!(reported(&mut net, 1), [Some(address(3))]);
    assert_eq!(net.mesh(1).check_id(), Ok(()));
}

#[test]
fn connecting_to_a_second_node_with_the_id_of_a_peer_fails_and_says_why() {
    let mut net = Net::nodes([1, 2]);
    net.connect(1, 2);
    net.add_clone(3, 2, passive());
    let request = net.call(1, |mesh, now| mesh.connect(now, address(3)));
    net.run_for(1_000);
    let result = net.connected(1, request).unwrap();
    let expected = CloseReason::DuplicateId { other: Some(address(2)) };
    assert!(
        matches!(&result, Err(ConnectError::Closed(reason)) if *reason == expected),
        "{result:?}"
    );
    assert_eq!(net.peers(1)[0].address, address(2));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn in_a_network_of_ten_a_clone_that_joins_anywhere_is_reported_and_nobody_loses_a_peer_by_it() {
    for seed in 2..=9 {
        let mut net = Net::nodes([1]);
        for number in 2..=10 {
            net.add(number, seeded(&[number - 1]));
            net.run_for(500);
        }
        net.run_for(60_000);
        (1..=10).for_each(|number| drop(net.events(number)));
        net.add_clone(20, 10, seeded(&[seed]));
        net.run_for(HOUR / 2);
        assert_eq!((reported(&mut net, 10).len(), reported(&mut net, 20).len()), (1, 1), "{seed}");
        for number in 1..=9 {
            let exchanged = |reason: &CloseReason| {
                matches!(reason, CloseReason::Replaced | CloseReason::PeerClosed)
            };
            for event in net.events(number) {
                let MeshEvent::Disconnected { peer, reason } = event else { continue };
                assert!(exchanged(&reason), "{number} lost {peer}: {reason}");
            }
        }
    }
}

#[test]
fn a_node_that_restarts_while_its_old_link_looks_alive_is_a_peer_again_within_seconds() {
    for keeps_its_address in [true, false] {
        let mut net = Net::nodes([1]);
        net.add(2, seeded(&[1]));
        net.run_for(10_000);
        net.cut_silently(net.link(Who::Node(1), Who::Node(2)));
        net.stop(2);
        net.events(1);
        let back = if keeps_its_address { 2 } else { 3 };
        net.add_clone(back, 2, seeded(&[1]));
        net.run_for(4_000);
        let events = net.events(1);
        let [MeshEvent::Disconnected { peer, .. }, MeshEvent::Connected(info)] = &events[..] else {
            panic!("{events:?}")
        };
        assert_eq!((*peer, info.id, &info.address), (id(2), id(2), &address(back)));
        net.run_for(100_000);
        assert_eq!((net.peers(1).len(), net.peers(back).len()), (1, 1));
        assert_eq!((reported(&mut net, back), net.links_of(Who::Node(1)).len()), (vec![], 1));
    }
}

#[test]
fn a_node_that_restarts_after_its_links_have_ended_is_a_peer_at_once() {
    let mut net = Net::nodes([1]);
    net.add(2, seeded(&[1]));
    net.run_for(10_000);
    net.stop(2);
    net.add(2, seeded(&[1]));
    net.run_for(200);
    assert_eq!(net.peer_numbers(1), [2]);
    net.run_for(60_000);
    assert_eq!(reported(&mut net, 2), []);
}

#[test]
fn a_node_that_dials_anew_from_another_network_replaces_its_own_half_dead_link_within_seconds() {
    let mut net = Net::nodes([1]);
    net.add(2, seeded(&[1]));
    net.run_for(100_000);
    let old = net.link(Who::Node(2), Who::Node(1));
    net.cut_silently(old);
    // Node 2 has noticed, node 1 has not.
    net.cut(old);
    let begin = net.now;
    while net.peers(2).is_empty() {
        net.run_for(10);
    }
    assert!(net.now.since(begin) < Duration::from_secs(3));
    // Node 1 asks whether the old link still works.
    net.run_for(3_100);
    assert_eq!(net.peers(1)[0].link, net.link(Who::Node(1), Who::Node(2)));
    assert_eq!((reported(&mut net, 1), reported(&mut net, 2)), (vec![], vec![]));
}

/// Nodes 1 to 5 in a row, that open no links by themselves.
fn row() -> Net {
    let mut net = Net::new();
    for number in 1..=5 {
        net.add(number, passive());
        if number > 1 {
            net.connect(number, number - 1);
        }
    }
    net
}

#[test]
fn two_nodes_with_one_id_and_no_common_peer_notice_each_other_by_their_broadcasts() {
    for author in [10, 11] {
        let mut net = row();
        net.add(10, passive());
        net.add_clone(11, 10, passive());
        net.connect(10, 1);
        net.connect(11, 5);
        net.run_for(100_000);
        assert_eq!((reported(&mut net, 10), reported(&mut net, 11)), (vec![], vec![]));
        net.call(author, |mesh, now| mesh.broadcast(now, ["x".into()])).unwrap();
        net.run_for(2_000);
        assert_eq!(reported(&mut net, 10), [Some(address(11))]);
        assert_eq!(reported(&mut net, 11), [Some(address(10))]);
        assert_eq!((net.peers(10).len(), net.peers(11).len()), (1, 1), "both keep their links");
    }
}

#[test]
fn a_node_does_not_take_the_broadcasts_of_its_former_life_for_those_of_another_node() {
    let mut net = row();
    net.add(10, passive());
    net.connect(10, 1);
    net.add_old(50, rs2p_wire::IdEncoding::Bin);
    net.dial_by_old(50, 3);
    net.run_for(100_000);
    net.call(10, |mesh, now| mesh.broadcast(now, ["x".into()])).unwrap();
    // It comes back at the other end of the row before its broadcast gets there.
    net.run_for(20);
    net.stop(10);
    net.add(10, passive());
    net.call(10, |mesh, now| mesh.connect(now, address(5)));
    net.run_for(10_000);
    assert_eq!(net.texts(10), ["x"]);
    assert_eq!(net.old(50).heard_of(rs2p_wire::SubFlag::Request).len(), 0, "it asks for nobody");
}
