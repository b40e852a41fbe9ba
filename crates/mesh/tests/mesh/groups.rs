//! Groups of nodes with few links to the rest of the network, and failures that cut them off.

use rs2p_mesh::MeshConfig;

use crate::harness::{Net, Who, address, id};
use crate::{dialled_by, passive, seeded};

/// Node 1, which opens one link, to node 2. Nodes 3 to 9 are linked to node 1 and to each other. Node 2
/// is the only connection to the nodes from 10 to `last`.
fn with_bridge(last: u8, is_bridge_in_group: bool) -> Net {
    let mut net = Net::new();
    net.add(1, MeshConfig { max_outgoing: 1, ..MeshConfig::default() });
    net.add(2, passive());
    net.connect(1, 2);
    for number in 3..=9 {
        net.add(number, passive());
        for other in (1..number).filter(|other| *other != 2 || is_bridge_in_group) {
            net.connect(number, other);
        }
    }
    for number in 10..=last {
        net.add(number, passive());
        net.connect(number, 2);
    }
    net.run_for(10_000);
    net.call(1, |mesh, now| mesh.request_peers(now));
    net.run_for(1_000);
    net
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
    for survivor in 10..=13 {
        let mut net = with_bridge(13, false);
        for number in [2, 10, 11, 12, 13].into_iter().filter(|number| *number != survivor) {
            crash(&mut net, number);
        }
        net.run_for(120_000);
        assert!(net.peer_numbers(1).contains(&survivor), "{:?}", dialled_by(&net, 1));
    }
}

#[test]
fn a_lost_peer_is_replaced_by_that_one_of_its_peers_that_other_lists_do_not_name() {
    let mut net = with_bridge(10, true);
    // Node 1 remains in the group through node 3, so the others could replace node 2 as well.
    for number in 4..=9 {
        net.call(1, |mesh, now| mesh.release(now, id(number)));
        net.call(1, |mesh, now| mesh.unban(now, id(number)));
    }
    net.run_for(2_000);
    net.call(1, |mesh, now| mesh.request_peers(now));
    net.run_for(1_000);
    net.stop(2);
    net.run_for(1_000);
    assert_eq!(dialled_by(&net, 1), [address(2), address(10)]);
    assert_eq!(net.peer_numbers(1), [3, 10]);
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
