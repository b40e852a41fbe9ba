//! Groups of nodes with few links to the rest of the network, and failures that cut them off.

use rs2p_mesh::MeshConfig;

use crate::mesh::harness::{MeshNet as _, Net, Who, address};
use crate::mesh::{dialled_by, passive, seeded};

/// Node 1 opens one link, to node 2, which is the only connection to the nodes `outside`. Nodes 3 to 5 have
/// dialled node 1. Each of them has a peer of its own, and is linked to all of nodes 9 to 14.
fn with_bridge(outside: &[u8]) -> Net {
    let mut net = Net::new();
    net.add(1, MeshConfig { max_outgoing: 1, ..MeshConfig::default() });
    (2..=14).chain(outside.iter().copied()).for_each(|number| net.add(number, passive()));
    net.connect(1, 2);
    outside.iter().for_each(|number| net.connect(*number, 2));
    for number in 3..=5 {
        (9..=14).chain([number + 3, 1]).for_each(|other| net.connect(number, other));
    }
    request_lists(&mut net);
    net
}

fn request_lists(net: &mut Net) {
    net.call(1, |mesh, now| mesh.request_peers(now));
    net.run_for(3_000);
}

/// A node fails without closing its links.
fn crash(net: &mut Net, number: u8) {
    for link in net.links_of(Who::Node(number)) {
        net.cut_silently(link);
    }
    net.hide(number);
}

#[test]
fn a_group_that_loses_its_only_connection_dials_the_peers_of_that_node_until_one_answers() {
    let outside = [20, 21, 22, 23];
    for survivor in outside {
        let mut net = with_bridge(&outside);
        for number in outside.into_iter().filter(|number| *number != survivor).chain([2]) {
            crash(&mut net, number);
        }
        net.run_for(120_000);
        assert!(net.peer_numbers(1).contains(&survivor), "{:?}", dialled_by(&net, 1));
    }
}

#[test]
fn a_lost_peer_is_replaced_by_that_one_of_its_peers_that_other_lists_do_not_name() {
    for outsider in 20..=23 {
        let mut net = with_bridge(&[outsider]);
        (9..=14).for_each(|number| net.connect(number, 2));
        request_lists(&mut net);
        net.stop(2);
        net.run_for(1_000);
        assert_eq!(dialled_by(&net, 1), [address(2), address(outsider)]);
        assert_eq!(net.peer_numbers(1), [3, 4, 5, outsider]);
    }
}

#[test]
fn a_joining_node_links_to_the_peers_of_its_seed_and_not_to_nodes_that_joined_through_it() {
    let mut net = Net::new();
    (2..=10).for_each(|number| net.add(number, passive()));
    (7..=10).for_each(|number| net.connect(6, number));
    net.add(1, seeded(&[2]));
    net.connect(6, 1);
    // The seed has started at the same time, and only now finds its own peers.
    for number in 3..=5 {
        net.call(2, |mesh, now| mesh.connect(now, address(number)));
    }
    net.run_for(5_000);
    let mut dialled = dialled_by(&net, 1);
    dialled.truncate(4);
    dialled.sort_unstable();
    assert_eq!(dialled, [2, 3, 4, 5].map(address));
}

#[test]
fn a_joining_node_whose_seed_has_no_other_peers_links_to_the_others_after_six_seconds() {
    let mut net = Net::new();
    (2..=6).for_each(|number| net.add(number, passive()));
    (4..=6).for_each(|number| net.connect(3, number));
    net.add(1, seeded(&[2]));
    net.connect(3, 1);
    net.run_for(4_500);
    assert_eq!(net.peer_numbers(1), [2, 3]);
    net.run_for(3_000);
    assert_eq!(net.peer_numbers(1), [2, 3, 4, 5, 6]);
}
