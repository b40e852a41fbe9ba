//! An address that is used again: a remembered address belongs to the node that was there.

use rs2p_base::{CloseReason, Endpoint};
use rs2p_mesh::cause::ConnectError;
use rs2p_mesh::{MeshConfig, MeshEvent};
use rs2p_wire::IdEncoding;

use crate::mesh::harness::{MeshNet as _, Net, Who, address, id};
use crate::mesh::{dialled_by, passive, seeded};

const HOUR: u64 = 3_600_000;

fn connections(net: &mut Net, number: u8) -> usize {
    net.events(number).iter().filter(|event| matches!(event, MeshEvent::Connected(_))).count()
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn two_networks_of_one_name_do_not_merge_when_an_address_is_used_again() {
    // Node 3 closes its links; or it falls silent, and is looked for all day.
    for is_silent in [false, true] {
        let mut net = Net::nodes([1]);
        for number in [2, 3, 4] {
            net.add(number, seeded(&[1]));
            net.run_for(1_000);
        }
        net.run_for(60_000);
        if is_silent {
            for link in net.links_of(Who::Node(3)) {
                net.cut_silently(link);
            }
        }
        net.stop(3);
        // Somebody else's node gets the address, and has a network of its own.
        net.add(10, MeshConfig::default());
        net.add_clone(3, 11, seeded(&[10]));
        net.run_for(6 * HOUR);
        assert_eq!(net.peer_numbers(10), [11], "silent: {is_silent}");
        assert_eq!(net.peer_numbers(3), [10]);
        assert_eq!(connections(&mut net, 3), 1, "it has never met the others");
        for number in [1, 2, 4] {
            assert_eq!(net.peers(number).len(), 2);
        }
        let others = [1, 2, 4].map(|number| net.mesh(number).status(net.now).counts.other_nodes);
        assert!(others.iter().sum::<u64>() >= 1, "{others:?}");
    }
}

#[test]
fn an_address_from_a_peers_list_leads_to_the_listed_node_alone() {
    let mut net = Net::nodes([1]);
    net.add_old(50, IdEncoding::Bin);
    net.dial_by_old(50, 1);
    net.add_clone(3, 11, passive());
    net.run_for(1_000);
    let entries = vec![net.old(50).entry(3)];
    net.list(50, 1, entries);
    net.run_for(60_000);
    assert_eq!(dialled_by(&net, 1), [address(3)], "once");
    assert_eq!((net.peers(3), net.peer_numbers(1)), (vec![], vec![50]));
    assert_eq!(connections(&mut net, 3), 0);
}

#[test]
fn whoever_is_at_an_address_that_the_user_gave_is_welcome_also_later() {
    for is_seed in [true, false] {
        let mut net = Net::new();
        net.add(2, passive());
        net.add(1, if is_seed { seeded(&[2]) } else { MeshConfig::default() });
        if !is_seed {
            net.connect(1, 2);
        }
        net.run_for(100_000);
        // It starts again, and has not kept its id.
        net.stop(2);
        net.add_clone(2, 20, passive());
        net.run_for(5_000);
        assert_eq!(net.peer_numbers(1), [20]);
    }
}

#[test]
fn a_node_that_comes_back_with_a_new_id_is_looked_for_under_that_id() {
    let mut net = Net::new();
    net.add(1, MeshConfig::default());
    net.add(2, seeded(&[1]));
    net.run_for(100_000);
    net.stop(2);
    net.add_clone(2, 20, seeded(&[1]));
    net.run_for(5_000);
    assert_eq!(net.peer_numbers(1), [20]);
}

#[test]
fn a_legacy_peer_has_a_new_id_at_each_start_and_is_found_again() {
    for encoding in [IdEncoding::Bin, IdEncoding::Str] {
        let mut net = Net::nodes([1]);
        net.add_old(2, encoding);
        net.dial_by_old(2, 1);
        net.run_for(100_000);
        net.old_mut(2).handshake.id = id(20);
        net.cut(net.link(Who::Node(1), Who::Old(2)));
        net.run_for(5_000);
        assert_eq!(net.peer_numbers(1), [20]);
    }
}

#[test]
fn connecting_to_one_node_fails_where_another_one_is_which_does_not_notice() {
    let mut net = Net::nodes([1, 2]);
    let connect =
        |net: &mut Net, to| net.call(1, |mesh, now| mesh.connect_node(now, to, address(2)));
    let other = connect(&mut net, id(3));
    net.run_for(100);
    assert_eq!((connections(&mut net, 2), dialled_by(&net, 1).len()), (0, 1));
    let result = net.connected(1, other).unwrap();
    assert!(matches!(result, Err(ConnectError::Closed(CloseReason::OtherNode))), "{result:?}");

    // All at once, on one dial that is meant for node 3.
    let calls = [connect(&mut net, id(3)), connect(&mut net, id(2))];
    let anyone = net.call(1, |mesh, now| mesh.connect(now, address(2)));
    net.run_for(1_000);
    let results = calls.map(|call| net.connected(1, call).unwrap().ok());
    assert_eq!(results, [None, Some(id(2))]);
    assert_eq!(net.connected(1, anyone).unwrap().unwrap(), id(2));
    let there = connect(&mut net, id(2));
    assert_eq!(net.connected(1, there).unwrap().unwrap(), id(2));
}

#[test]
fn a_name_that_leads_elsewhere_now_is_forgotten_unless_it_is_a_seed() {
    let name = Endpoint::new("node.example", 4_000).unwrap();
    for is_seed in [true, false] {
        let mut net = Net::new();
        let seeds = if is_seed { vec![name.clone()] } else { Vec::new() };
        net.add(1, MeshConfig { seeds, ..MeshConfig::default() });
        net.add_dialler(2, Some(name.clone()), seeded(&[1]));
        net.alias(name.clone(), Who::Node(2));
        net.run_for(100_000);
        net.stop(2);
        net.add(3, passive());
        net.alias(name.clone(), Who::Node(3));
        net.run_for(60_000);
        assert_eq!(net.peer_numbers(1), if is_seed { vec![3] } else { vec![] });
    }
}
