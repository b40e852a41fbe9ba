//! Nodes create a ring, or join one.

use rs2p_chord::admin::Membership;
use rs2p_chord::cause::NotReachable;
use rs2p_chord::{Chord, ChordConfig, ChordEvent, ChordNode};
use rs2p_mesh::MeshInit;
use rs2p_simnet::Network;
use rs2p_wire::Value;

use crate::chord::available;
use crate::chord::network::{ChordNet as _, Net, SECOND, both_modes};

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn twenty_nodes_form_one_ring_and_find_all_keys() {
    let mut net = Net::settled(20, 1, &available());
    let members = net.members();
    for number in 0..50 {
        let (_, node) = members[number % members.len()];
        net.set(node, &format!("key {number}"), number as u64).unwrap();
    }
    for number in 0..50 {
        let (_, node) = members[(7 * number + 3) % members.len()];
        let value = net.get(node, &format!("key {number}"));
        assert_eq!(value, Ok(Some(Value::from(number as u64))), "{number}");
    }
    assert_eq!(net.get(members[0].1, "no key"), Ok(None));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_range_stays_readable_while_a_joining_node_fetches_it() {
    for seed in 0..4 {
        let network = Network { bandwidth: Some(1 << 20), ..Network::default() };
        let mut net = Net::within(seed, network);
        let first = net.join(&available());
        net.wait_for_ring();
        let value = Value::Binary(vec![7; 100_000]);
        for number in 0..40 {
            net.set(first, &format!("key {number}"), value.clone()).unwrap();
        }
        let second = net.join(&available());
        let is_joined =
            |net: &Net| net.sim.machine(second).unwrap().membership() == Membership::Joined;
        for turn in 0.. {
            let read = net.get(first, &format!("key {}", turn % 40));
            let read = read.map(|read| read.as_ref() == Some(&value));
            assert_eq!(read, Ok(true), "seed {seed}, turn {turn}");
            if is_joined(&net) {
                break;
            }
        }
        // All of it would take 20 s on a link that does nothing else.
        assert!(net.sim.elapsed() < 40 * SECOND, "seed {seed}: {:?}", net.sim.elapsed());
    }
}

#[test]
fn a_joining_node_reports_the_ring_and_then_its_lease() {
    let mut net = Net::settled(2, 4, &available());
    let node = net.join(&available());
    let until = net.sim.elapsed() + 60 * SECOND;
    let mut states = Vec::new();
    while let Some((from, event)) = net.next_event(until) {
        if from == node && matches!(event, ChordEvent::Joined | ChordEvent::Leased { .. }) {
            states.push(net.sim.machine(node).unwrap().membership());
        }
    }
    states.dedup();
    assert_eq!(states, [Membership::Syncing, Membership::Joined]);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn nodes_that_joined_together_read_their_writes_at_once() {
    for seed in 60..100 {
        let mut net = Net::new(seed);
        let first = net.join(&available());
        net.wait_for_ring();
        let come = [net.join(&available()), net.join(&available())];
        let all = [first, come[0], come[1]];
        let is_joined =
            |net: &Net, node| net.sim.machine(node).unwrap().membership() == Membership::Joined;
        while !all.iter().all(|node| is_joined(&net, *node)) {
            net.run_for(SECOND / 1_000);
        }
        for number in 0..12u64 {
            let key = format!("key {number}");
            let (writer, reader) = (all[number as usize % 3], all[(number as usize + 1) % 3]);
            net.set(writer, &key, number).unwrap();
            assert_eq!(net.get(reader, &key), Ok(Some(number.into())), "seed {seed}, {key}");
        }
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn writes_that_come_while_a_node_joins_are_all_read_from_everywhere() {
    for seed in 0..5 {
        let config = available();
        let mut net = Net::settled(6, seed, &config);
        let members = net.members();
        let mut written = 0;
        for _ in 0..4 {
            net.join(&config);
            for _ in 0..15 {
                let (_, writer) = members[written % members.len()];
                net.set(writer, &format!("key {written}"), written as u64).unwrap();
                written += 1;
            }
        }
        let members = net.members();
        for number in 0..written {
            let (_, reader) = members[(number * 3 + 1) % members.len()];
            let read = net.get(reader, &format!("key {number}"));
            assert_eq!(read, Ok(Some((number as u64).into())), "key {number}, seed {seed}");
        }
        net.run_for(SECOND);
    }
}

#[test]
fn a_node_without_an_address_stays_a_client() {
    let mut net = Net::settled(4, 1, &available());
    let node = net.sim.add(|init| {
        let mut mesh_init = MeshInit::new("chord", init.address, init.seed).seeds(init.first);
        mesh_init.advertised = None;
        ChordNode::new(mesh_init, Chord::new(available()))
    });
    net.run_for(10 * SECOND);
    let refused = net.call(node, |chord, cx| chord.join(cx)).unwrap();
    assert_eq!(refused, Err(NotReachable));
    assert_eq!(net.sim.machine(node).unwrap().membership(), Membership::Leeching);
    net.set(node, "key", 7u64).unwrap();
    let (_, member) = net.members()[0];
    assert_eq!(net.get(member, "key"), Ok(Some(7u64.into())));
    assert_eq!(net.get(node, "key"), Ok(Some(7u64.into())));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn all_reads_are_current_while_many_nodes_join_at_once() {
    for (seed, (members, more)) in (0..).zip([(1, 1), (1, 4), (3, 3), (5, 5), (5, 20), (16, 32)]) {
        for config in both_modes() {
            let mut net = Net::settled(members, seed, &config);
            let writer = net.ring()[0];
            net.write_all(writer, 30, 0);
            let joining: Vec<_> = (0..more).map(|_| net.join(&config)).collect();
            for round in 0..10 {
                net.run_for(SECOND / 20);
                net.read_all(&[writer, joining[round as usize % more]], 30, round);
                net.write_all(writer, 30, round + 1);
            }
            net.wait_for_ring();
            net.run_for(20 * SECOND);
            net.read_all(&joining[..1], 30, 10);
            for status in net.ring().into_iter().map(|node| net.chord(node).status()) {
                assert_eq!(
                    (status.membership, status.counts.forced),
                    (Membership::Joined, 0),
                    "{seed}"
                );
            }
        }
    }
}

#[test]
fn nodes_with_seeds_wait_for_a_ring_however_long_it_takes() {
    let config = available();
    let mut net = Net::settled(1, 1, &config);
    let first = net.ring()[0];
    net.write_all(first, 10, 0);
    let cut = net.sim.partition(&[first]);
    let one = net.join(&config);
    let two = net.sim.add(|init| {
        let mesh_init = MeshInit::new("chord", init.address, init.seed).seeds([one.address()]);
        ChordNode::new(mesh_init, Chord::new(config.clone()))
    });
    net.run_for(600 * SECOND);
    for node in [one, two] {
        assert_eq!(net.chord(node).membership(), Membership::Joining);
        assert!(net.get(node, "key 0").is_err() && net.set(node, "key 0", 7).is_err());
    }
    net.sim.heal(cut);
    net.run_for(300 * SECOND);
    net.wait_for_ring();
    net.read_all(&[one, two], 10, 0);
}

#[test]
fn the_option_creates_overrides_the_seeds() {
    let mut net = Net::new(1);
    let without_seeds = net.join(&ChordConfig { creates: Some(false), ..available() });
    net.run_for(60 * SECOND);
    assert_eq!(net.chord(without_seeds).membership(), Membership::Joining);
    net.join(&ChordConfig { creates: Some(true), ..available() });
    net.wait_for_ring();
    net.set(without_seeds, "key", 1).unwrap();
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn records_that_move_over_a_slow_link_do_not_congest_it() {
    for seed in 0..3 {
        let network = Network { bandwidth: Some(50_000), ..Network::default() };
        let (mut net, config) =
            (Net::within(seed, network), ChordConfig { replicas: 1, ..available() });
        let first = net.join(&config);
        net.wait_for_ring();
        net.write_all(first, 300, 0);
        let second = net.join(&config);
        net.run_for(90 * SECOND);
        let [first, second] = [first, second].map(|node| net.chord(node).status());
        assert_eq!(first.records + second.records, 1_500, "seed {seed}");
        assert!(first.counts.retried < first.counts.moved / 2, "seed {seed}: {:?}", first.counts);
    }
}
