//! Nodes of rs2p among each other.

use std::time::Duration;

use rs2p_bytestag::{Dht, DhtConfig, GetError, Key, ValueId};
use rs2p_simnet::{Crash, Datagrams, Network, NodeIndex, Sim};

use crate::bytestag::network::{DhtNet as _, Net, SECOND, sha1};

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_lookup_finds_exactly_the_nearest_nodes() {
    let mut net = Net::settled(120, 1, &DhtConfig::default());
    let nodes: Vec<_> = net.sim.nodes().collect();
    for number in 0..20_u64 {
        let key = ValueId::of(&number.to_be_bytes()).key;
        let node = nodes[number as usize * 5];
        let own = net.sim.machine(node).unwrap().id();
        let found = net.find(node, key);
        let mut expected = net.nearest(&key);
        expected.retain(|id| *id != own);
        let found: Vec<_> = found.nodes.iter().map(|node| node.id).collect();
        assert_eq!(found, expected[..20]);
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_value_of_any_length_is_stored_on_the_nearest_nodes_and_fetched_by_all() {
    let mut net = Net::settled(40, 2, &DhtConfig::default());
    let nodes: Vec<_> = net.sim.nodes().collect();
    for (number, length) in [0, 1, 700, 701, 5_000, 262_144, 1 << 20].into_iter().enumerate() {
        let value: Vec<u8> = (0..length).map(|at| (at * 7 + number) as u8).collect();
        let (id, copies) = net.put(nodes[number], value.clone()).unwrap();
        assert_eq!(copies.stored, 20, "{length} bytes");
        assert_eq!(net.copies(&id), 21, "{length} bytes");
        for node in nodes.iter().skip(number).step_by(9) {
            assert_eq!(net.get(*node, id).unwrap().value, value, "{length} bytes");
        }
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_value_that_nobody_has_is_absent() {
    let mut net = Net::settled(40, 3, &DhtConfig::default());
    let node = net.sim.nodes().next().unwrap();
    let id = ValueId::of(b"nowhere");
    assert!(matches!(net.get(node, id), Err(GetError::Absent { asked: 20.., .. })));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn values_outlive_a_third_of_the_nodes() {
    let mut net = Net::settled(100, 4, &DhtConfig::default());
    let nodes: Vec<_> = net.sim.nodes().collect();
    let ids: Vec<_> = (0..30_u64)
        .map(|number| net.put(nodes[number as usize], number.to_be_bytes().repeat(200)).unwrap().0)
        .collect();
    for node in nodes.iter().step_by(3) {
        net.sim.crash(*node, Crash::Host);
    }
    for (number, id) in ids.iter().enumerate() {
        let node = nodes[(number * 3 + 1) % 99];
        assert!(net.get(node, *id).is_ok(), "value {number}");
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn values_come_whole_when_one_datagram_in_twenty_is_lost() {
    let datagrams = Datagrams { loss: 0.05, ..Datagrams::default() };
    let network = Network { datagrams, ..Network::default() };
    let mut net = Net::settled_within(40, 5, &DhtConfig::default(), network);
    let nodes: Vec<_> = net.sim.nodes().collect();
    for number in 0..10 {
        let value = vec![number as u8; 100_000];
        let (id, _) = net.put(nodes[number], value.clone()).unwrap();
        assert_eq!(net.get(nodes[number + 20], id).unwrap().value, value);
    }
    net.run_for(SECOND);
}

#[test]
fn what_a_node_has_asked_for_does_not_count_towards_its_limit_of_datagrams() {
    let config = DhtConfig { rate: 100, caches: false, ..DhtConfig::default() };
    let mut net = Net::settled(3, 6, &config);
    let first = net.sim.nodes().next().unwrap();
    let (id, _) = net.put(first, vec![1; 1 << 20]).unwrap();
    let late = net.add(&config);
    net.run_for(SECOND);
    assert_eq!(net.get(late, id).unwrap().value.len(), 1 << 20);
    for node in net.sim.nodes().collect::<Vec<_>>() {
        let counts = net.sim.machine(node).unwrap().status().counts;
        assert_eq!(counts.over_rate, 0);
    }
}

/// Published again every 400 s, and gone 500 s after that.
fn short_lived() -> DhtConfig {
    let seconds = Duration::from_secs;
    let (expire, republish, replicate) = (seconds(500), seconds(400), seconds(100));
    DhtConfig { expire, republish, replicate, ..DhtConfig::default() }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_value_that_is_fetched_again_and_again_expires_all_the_same() {
    let mut net = Net::settled(25, 7, &short_lived());
    let nodes: Vec<_> = net.sim.nodes().collect();
    let (id, _) = net.put(nodes[0], vec![1; 100]).unwrap();
    net.sim.crash(nodes[0], Crash::Host);
    // Who comes now lacks it, and the next one to fetch it stores it there.
    for _ in 0..20 {
        net.run_for(20 * SECOND);
        let newcomers = [(); 3].map(|()| net.add(&short_lived()));
        net.run_for(2 * SECOND);
        assert!(net.get(newcomers[2], id).is_ok());
    }
    net.run_for(100 * SECOND);
    assert_eq!(net.copies(&id), 0);
}

/// Visitors that are killed say no goodbye. They cost a lookup one short wait, and are not passed on
/// for long.
#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn the_twentieth_visitor_that_is_killed_waits_as_briefly_as_the_first() {
    let mut net = Net::settled(12, 9, &DhtConfig::default());
    let mut took = Vec::new();
    for visit in 0..20 {
        let begun = net.sim.elapsed();
        let visitor = net.add_by(Some(NodeIndex(visit % 12)), &DhtConfig::default());
        let has_joined = |sim: &Sim<Dht>| !sim.machine(visitor).unwrap().table().is_empty();
        assert!(net.sim.wait_for(20 * SECOND, has_joined));
        net.put(visitor, format!("visit {visit}")).unwrap();
        took.push(net.sim.elapsed() - begun);
        net.sim.crash(visitor, Crash::Host);
    }
    assert!(took.iter().all(|took| *took < 3 * SECOND), "{took:?}");
    for node in 0..12 {
        let begun = net.sim.elapsed();
        net.find(NodeIndex(node), Key::new(sha1(node.into())));
        let took = net.sim.elapsed() - begun;
        assert!(took < 2 * SECOND, "{took:?}");
    }
}
