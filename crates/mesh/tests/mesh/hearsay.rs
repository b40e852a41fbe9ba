//! What strangers claim: ids, addresses, and who else there is. None of it replaces, hides or invents peers.

use rs2p_base::{Endpoint, NodeId};
use rs2p_mesh::{MeshConfig, MeshEvent};
use rs2p_wire::{IdEncoding, SubFlag, Value};

use crate::mesh::harness::{MeshNet as _, Net, Who, address, id};
use crate::mesh::{dialled_by, passive, seeded};

const HOUR: u64 = 3_600_000;

/// Whether two nodes have a link, and use it.
fn are_linked(net: &Net, one: u8, other: u8) -> bool {
    let uses = |from: u8, to: u8| {
        let link = net.mesh(from).link_to(net.mesh(to).id());
        link.is_some_and(|link| net.leads_to(link, Who::Node(to)))
    };
    uses(one, other) && uses(other, one)
}

#[test]
fn connecting_to_an_address_leads_to_who_answers_there_and_not_to_who_claims_it() {
    for has_its_id in [false, true] {
        for attacker in [1, 200] {
            let mut net = Net::nodes([100]);
            net.add(2, passive());
            let claimed = if has_its_id { id(2) } else { id(attacker) };
            net.add_claimant(attacker, claimed, address(2), passive());
            net.call(attacker, |mesh, now| mesh.connect(now, address(100)));
            net.run_for(1_000);
            assert_eq!(net.peers(100)[0].address, address(2));
            let call = net.call(100, |mesh, now| mesh.connect(now, address(2)));
            net.run_for(10_000);
            assert_eq!(net.connected(100, call).unwrap().unwrap(), id(2));
            assert!(are_linked(&net, 100, 2), "{has_its_id} {attacker}");
        }
    }
}

#[test]
fn a_seed_is_dialled_whoever_claims_its_address_or_its_id() {
    for (is_legacy, has_its_id) in [(true, false), (true, true), (false, false), (false, true)] {
        let mut net = Net::new();
        // The seed is away at first.
        net.add(1, seeded(&[2]));
        if is_legacy {
            net.add_old(100, IdEncoding::Bin);
            net.old_mut(100).handshake.address = Some(address(2));
            if has_its_id {
                net.old_mut(100).handshake.id = id(2);
            }
            net.dial_by_old(100, 1);
        } else {
            let claimed = if has_its_id { id(2) } else { id(100) };
            net.add_claimant(100, claimed, address(2), passive());
            net.call(100, |mesh, now| mesh.connect(now, address(1)));
        }
        net.run_for(1_000);
        net.add(2, passive());
        net.run_for(HOUR / 10);
        assert!(are_linked(&net, 1, 2), "legacy: {is_legacy}, id: {has_its_id}");
    }
}

#[test]
fn who_claims_the_id_of_a_peer_does_not_take_its_place_and_does_not_get_its_messages() {
    // The thief, its victim and the honest peer have larger and smaller ids.
    for victim in [1, 100] {
        for is_legacy in [true, false] {
            let mut net = Net::new();
            net.add(victim, passive());
            net.add(50, passive());
            net.connect(50, victim);
            net.run_for(5_000);
            let link = net.peers(victim)[0].link;
            let thief = 200;
            if is_legacy {
                net.add_old(thief, IdEncoding::Bin);
                net.old_mut(thief).handshake.id = id(50);
                net.dial_by_old(thief, victim);
            } else {
                net.add_clone(thief, 50, passive());
                net.call(thief, |mesh, now| mesh.connect(now, address(victim)));
            }
            for _ in 0..100 {
                net.run_for(50);
                let sent = net.call(victim, |mesh, now| {
                    mesh.send_to(now, id(50), ["for honest eyes only".into()])
                });
                assert!(sent.is_ok());
            }
            net.run_for(1_000);
            assert_eq!(net.texts(50).len(), 100, "{victim} {is_legacy}");
            assert_eq!((net.peers(victim).len(), net.peers(victim)[0].link), (1, link));
            if is_legacy {
                assert_eq!(net.old(thief).heard_of(SubFlag::Whisper), []);
            } else {
                assert_eq!(net.texts(thief), [""; 0]);
            }
        }
    }
}

#[test]
fn one_stranger_with_many_links_cannot_replace_the_peers_of_a_node() {
    let mut net = Net::new();
    for number in 1..=20 {
        net.add(number, seeded(&[1]));
        net.run_for(500);
    }
    net.run_for(30_000);
    let before = net.peer_numbers(15);
    for (evil, peer) in (200..).zip(&before) {
        net.add_old(evil, IdEncoding::Bin);
        net.old_mut(evil).handshake.id = id(*peer);
        net.old_mut(evil).handshake.address = None;
        net.dial_by_old(evil, 15);
        net.run_for(50);
    }
    net.run_for(5_000);
    let stayed = before.iter().filter(|peer| are_linked(&net, 15, **peer)).count();
    assert!(stayed + 1 >= before.len(), "{stayed} of {before:?}");
}

#[test]
fn a_second_link_of_the_same_node_costs_nothing_and_connecting_reports_the_node() {
    for (one, other) in [(1, 2), (2, 1)] {
        let mut net = Net::new();
        net.add(1, passive());
        net.add(2, passive());
        net.connect(one, other);
        net.run_for(60_000);
        net.events(one);
        // What the peer claims proves nothing, so it is dialled.
        net.connect(other, one);
        net.run_for(10_000);
        assert!(are_linked(&net, one, other));
        assert_eq!((net.links_of(Who::Node(one)).len(), net.dials.len()), (1, 2));
        assert!(net.events(one).is_empty());
        // Now it is proven.
        net.connect(other, one);
        assert_eq!(net.dials.len(), 2);
    }
}

#[test]
fn a_peers_list_is_only_taken_as_an_answer() {
    let mut net = Net::nodes([100]);
    net.add_old(2, IdEncoding::Str);
    net.old_mut(2).answers = false;
    net.dial_by_old(2, 100);
    net.run_for(1_000);
    // One follows the handshake, and a js2p peer that has dialled is asked for another one.
    for number in 10..60 {
        let list = net.old(2).peers_list(net.now, vec![net.old(2).entry(number)]);
        net.say(2, &list);
    }
    net.run_for(1_000);
    let found = |event| match event {
        MeshEvent::PeerFound { id, .. } => Some(id),
        _ => None,
    };
    let found: Vec<NodeId> = net.events(100).into_iter().filter_map(found).collect();
    assert_eq!(found, [id(10), id(11)]);
    assert_eq!(net.mesh(100).status(net.now).counts.unrequested, 48);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_stranger_that_sends_lists_while_a_node_joins_gets_no_more_than_its_share_of_dials() {
    let (victim, stranger) = (99, 11);
    let mut evil_links = 0;
    for seed in 0..8 {
        let mut net = Net::new();
        net.add(60, MeshConfig::default());
        for number in 61..=90 {
            net.add(number, seeded(&[60]));
            net.run_for(100 + seed);
        }
        net.run_for(20_000);
        (1..=stranger).for_each(|evil| net.add_old(evil, IdEncoding::Bin));
        net.add(victim, seeded(&[60]));
        net.dial_by_old(stranger, victim);
        net.run_for(50);
        for step in 0..200_u16 {
            // The same ten nodes, at ports that were not named before. Their ids are small, so that the node
            // dials them at once.
            let entries = (1..=10).map(|number| {
                let port = 1 + step * 10 + u16::from(number);
                let fresh = Endpoint::Socket(([10, 66, 6, 6], port).into());
                net.alias(fresh.clone(), Who::Old(number));
                let id = IdEncoding::Bin.value(&id(number).to_string());
                Value::Array(vec![fresh.to_value(), id])
            });
            let entries = entries.collect();
            let list = net.old(stranger).peers_list(net.now, entries);
            net.say(stranger, &list);
            net.run_for(100);
        }
        let outgoing = net.peers(victim).into_iter().filter(|peer| peer.outgoing);
        evil_links += outgoing.filter(|peer| peer.id <= id(stranger)).count();
    }
    assert!(evil_links <= 8, "{evil_links} of 32 links lead to the stranger");
}

#[test]
fn an_address_that_a_peer_claims_is_not_dialled_before_the_peer_is_lost() {
    let mut net = Net::nodes([1]);
    net.add(2, passive());
    net.connect(2, 1);
    net.run_for(50_000);
    assert_eq!(dialled_by(&net, 1), []);
    net.cut(net.link(Who::Node(1), Who::Node(2)));
    net.run_for(1_000);
    assert_eq!(dialled_by(&net, 1), [address(2)]);
    assert!(are_linked(&net, 1, 2));
}

#[test]
fn a_legacy_peer_that_loses_both_of_two_links_is_redialled_soon() {
    for number in [0, 2] {
        let mut net = Net::new();
        net.add(1, MeshConfig::default());
        net.add_old(number, IdEncoding::Bin);
        net.dial_by_old(number, 1);
        net.call(1, |mesh, now| mesh.connect(now, address(number)));
        net.run_for(1_000);
        net.cut(net.peers(1)[0].link);
        net.run_for(3_000);
        assert_eq!(net.peers(1).len(), 1, "{number}");
    }
}
