//! Nodes that leave, sleep, move, or run under one id with another.

use std::net::IpAddr;
use std::time::Duration;

use rs2p_bytestag::{Dht, DhtConfig, DhtEvent, Key};
use rs2p_simnet::{Crash, Network, NodeIndex};
use serde_json::{Value as Json, json};

use crate::bytestag::bench::{Bench, address, call, findval, joined, listed, peer};
use crate::bytestag::network::{DhtNet as _, Net, SECOND, sha1};

const MINUTE: Duration = Duration::from_secs(60);

/// Nodes of which each joins by the first one, under ids of these numbers.
fn network(ids: impl IntoIterator<Item = u64>) -> Net {
    let mut net = Net::new(11, Network::default());
    for id in ids {
        add(&mut net, id);
        net.run_for(SECOND);
    }
    net
}

fn add(net: &mut Net, id: u64) -> NodeIndex {
    let seeds = net.sim.nodes().next().map(|first| first.address_v4().into());
    let config = DhtConfig { seeds: seeds.into_iter().collect(), ..DhtConfig::default() };
    let node = net.sim.add(|init| Dht::new(id_of(id), config, init.seed));
    net.sim.call(node, Dht::start);
    node
}

fn id_of(number: u64) -> Key {
    Key::new(sha1(number))
}

fn same_id(net: &Net, node: NodeIndex) -> Option<NodeIndex> {
    let address = net.sim.machine(node).unwrap().status().same_id?;
    net.sim.nodes().find(|node| node.address_v4() == address)
}

/// The number of running nodes whose routing table has this id at this address.
fn known_by(net: &Net, id: Key, at: NodeIndex) -> usize {
    let up = net.sim.nodes().filter(|node| net.sim.is_up(*node));
    let known = up.filter_map(|node| net.sim.machine(node).unwrap().table().get(&id));
    known.filter(|known| known.address == at.address_v4()).count()
}

#[test]
fn two_nodes_with_one_id_are_both_told_and_the_first_keeps_its_place() {
    let mut net = network(0..8);
    let (original, id) = (NodeIndex(3), id_of(3));
    net.run_for(MINUTE);
    assert!(net.sim.nodes().all(|node| same_id(&net, node).is_none()), "each meets itself");
    let clone = add(&mut net, 3);
    let (mut told, until) = (Vec::new(), net.sim.elapsed() + 30 * MINUTE);
    net.sim.run_until(until, |_, node, event| {
        if matches!(event, DhtEvent::SameId { .. }) {
            told.push(node);
        }
    });
    told.sort();
    assert_eq!(told, [original, clone]);
    assert_eq!((same_id(&net, original), same_id(&net, clone)), (Some(clone), Some(original)));
    assert_eq!((known_by(&net, id, original), known_by(&net, id, clone)), (7, 0));
    for (one, other) in [(original, clone), (clone, original)] {
        let (value, copies) = net.put(one, format!("by {one}")).unwrap();
        assert!(copies.stored >= 7, "{copies:?}");
        assert!(net.get(other, value).is_ok());
    }

    net.sim.crash(original, Crash::Host);
    net.run_for(10 * MINUTE);
    assert_eq!((known_by(&net, id, clone), same_id(&net, clone)), (7, None));
}

#[test]
fn a_node_that_comes_back_at_another_address_is_found_there_and_not_taken_for_a_second_one() {
    let mut net = network(0..8);
    net.sim.crash(NodeIndex(3), Crash::Host);
    let moved = add(&mut net, 3);
    net.run_for(30 * SECOND);
    assert_eq!(known_by(&net, id_of(3), moved), 7);
    let taken =
        net.sim.nodes().filter(|node| net.sim.is_up(*node) && same_id(&net, *node).is_some());
    assert_eq!(taken.collect::<Vec<_>>(), []);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_node_that_slept_keeps_its_contacts_and_is_found_again_within_seconds() {
    let mut net = network(0..12);
    net.run_for(MINUTE);
    let (sleeper, id) = (NodeIndex(5), id_of(5));
    // Questions of its own are under way when it falls asleep.
    net.sim.call(sleeper, |dht, now| dht.find(now, id_of(99)));
    net.sim.pause(sleeper);
    for second in 0..100 {
        // What the user of the sleeper does would be sent.
        let node = NodeIndex(second % 12);
        if node != sleeper {
            net.sim.call(node, |dht, now| dht.find(now, id));
        }
        net.run_for(SECOND);
    }
    assert_eq!(known_by(&net, id, sleeper), 0, "the others have given it up");
    let contacts = net.sim.machine(sleeper).unwrap().table().len();
    net.sim.resume(sleeper);
    for _ in 0..50 {
        net.run_for(SECOND / 10);
        assert_eq!(net.sim.machine(sleeper).unwrap().table().len(), contacts);
    }
    assert_eq!(known_by(&net, id, sleeper), 11);
}

#[test]
fn nobody_waits_for_a_node_that_has_left() {
    let mut net = network(0..12);
    net.run_for(MINUTE);
    let (leaver, id) = (NodeIndex(5), id_of(5));
    net.sim.call(leaver, |dht, _| dht.leave());
    net.sim.crash(leaver, Crash::Process);
    net.run_for(SECOND);
    assert_eq!(known_by(&net, id, leaver), 0);
    let begun = net.sim.elapsed();
    let found = net.find(NodeIndex(0), id);
    assert_eq!(found.nodes.len(), 10, "all others but the one that looks");
    assert!(net.sim.elapsed() - begun < SECOND);
}

#[test]
fn a_client_is_served_and_entered_in_no_table() {
    let mut net = network(0..8);
    let config = DhtConfig { is_client: true, ..DhtConfig::default() };
    let client = net.add_by(Some(NodeIndex(3)), &config);
    net.run_for(10 * SECOND);
    let (value, copies) = net.put(client, "kept by others").unwrap();
    assert_eq!(copies.stored, 8);
    assert!(net.get(NodeIndex(1), value).is_ok());
    let id = net.sim.machine(client).unwrap().id();
    assert_eq!(known_by(&net, id, client), 0);
}

/// A lone node would try a visitor that has left for ever, and take itself for isolated.
#[test]
fn a_visitor_that_has_left_is_not_missed() {
    let mut net = network(0..1);
    let visitor = add(&mut net, 1);
    net.run_for(SECOND);
    assert_eq!(known_by(&net, id_of(1), visitor), 1);
    net.sim.call(visitor, |dht, _| dht.leave());
    net.sim.crash(visitor, Crash::Process);
    net.run_for(MINUTE);
    let status = net.sim.machine(NodeIndex(0)).unwrap().status();
    assert_eq!((status.contacts, status.isolated_since), (0, None));
}

/// A question of an rs2p node.
fn extended(number: u16) -> Json {
    call(number, "findnode", json!({ "key": peer(1).to_base64(), "rs2p": 2 }))
}

/// What a legacy peer ignores, since it is of another network.
fn leave(number: u16) -> Json {
    joined(call(number, "leave", json!({})), json!({ "netid": "rs2p" }))
}

#[test]
fn a_departure_is_announced_to_rs2p_nodes_alone() {
    let mut bench = Bench::knowing(DhtConfig::default(), 3);
    bench.say(address(7), &extended(7));
    bench.sent();
    bench.call(|dht, _| dht.leave());
    let sent = bench.sent_one();
    assert!(sent.to == address(7) && sent.is("leave"));
}

#[test]
fn a_departure_that_somebody_invents_costs_one_question() {
    let mut bench = Bench::knowing(DhtConfig::default(), 3);
    bench.say_unproven(address(1), &leave(1));
    assert!(bench.dht().table().get(&peer(1)).is_none());
    let question = bench.sent_one();
    assert_eq!(question.to, address(1));
    bench.answer(&question, 1, json!({ "nodes": [listed(0)] }));
    assert!(bench.dht().table().get(&peer(1)).is_some());

    bench.say_unproven(address(9), &leave(1));
    assert!(bench.dht().table().get(&peer(1)).is_some(), "it came from elsewhere");
    assert!(bench.sent().is_empty());
}

/// Lets all questions be answered by rs2p nodes that see this node at an address.
fn answer_all(bench: &mut Bench, seen_from: &str) {
    for _ in 0..20 {
        for question in bench.sent().iter().filter(|sent| sent.json.get("rpc").is_some()) {
            let number = question.to.port() - 10_000;
            let members = json!({ "nodes": [listed(number)], "rs2p": 2, "rs2p_from": seen_from });
            bench.answer(question, number, members);
        }
    }
}

#[test]
fn a_new_address_is_reported_and_shown_to_all_contacts() {
    let mut bench = Bench::knowing(DhtConfig::default(), 5);
    bench.call(|dht, now| dht.find(now, peer(9)));
    answer_all(&mut bench, "192.0.2.1");
    let seen_from = |bench: &Bench| bench.dht().status().seen_from;
    let [old, new] = ["192.0.2.1", "192.0.2.2"].map(|ip| ip.parse::<IpAddr>().unwrap());
    assert_eq!(seen_from(&bench), Some(old));
    bench.pass(Duration::from_secs(400));
    answer_all(&mut bench, "192.0.2.1");
    bench.pass(Duration::from_secs(200));

    bench.call(|dht, now| dht.find(now, peer(9)));
    answer_all(&mut bench, "192.0.2.2");
    assert_eq!(seen_from(&bench), Some(new));
    let is_change = |event: &&DhtEvent| matches!(event, DhtEvent::AddressChanged { .. });
    assert_eq!(bench.events().iter().filter(is_change).count(), 1);
}

#[test]
fn an_rs2p_node_is_told_from_where_its_question_came_and_a_legacy_peer_is_not() {
    let mut bench = Bench::new(DhtConfig::default());
    let id = rs2p_bytestag::ValueId::of(b"nothing");
    bench.say(address(0), &findval(0, &id));
    assert!(bench.sent_one().json.get("rs2p_from").is_none());
    bench.say(address(1), &extended(1));
    assert_eq!(bench.sent_one().json["rs2p_from"], "127.0.0.1");
}
