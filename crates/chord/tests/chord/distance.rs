//! Copies on long and on narrow lines.

use std::time::Duration;

use rs2p_base::NodeId;
use rs2p_chord::{Chord, ChordConfig, Range, Table};
use rs2p_simnet::{Effect, Latency, Network, NodeIndex, NodeSet, Rule};
use rs2p_wire::Value;

use crate::chord::majorities::consistency;
use crate::chord::network::{ChordNet as _, Net, SECOND};

/// A consistent ring on a fast network, with members at these places.
fn ring(places: &[u8], config: &ChordConfig) -> (Net, Vec<NodeIndex>) {
    let latency = Latency::uniform(SECOND / 2_000, SECOND / 1_000);
    let mut net = Net::within(1, Network { latency, ..Network::default() });
    for place in places {
        net.join_as(config, Some(id(*place)));
        net.run_for(SECOND / 10);
    }
    net.wait_for_ring();
    net.run_for(10 * SECOND);
    let members = net.ring();
    (net, members)
}

fn id(place: u8) -> NodeId {
    NodeId::from_bytes([place; NodeId::BYTES])
}

/// Keys with a prefix whose homes are between two places.
fn keys_between(from: u8, to: u8, prefix: &str) -> impl Iterator<Item = String> {
    let range = Range { from: id(from), to: id(to) };
    let keys = (0..).map(move |number| format!("{prefix}{number}"));
    keys.filter(move |key| range.contains(Table::HOME.position(key.as_bytes()).point()))
}

fn fill(net: &mut Net, owner: NodeIndex, keys: impl Iterator<Item = String>, bytes: usize) {
    let value = Value::from("x".repeat(bytes));
    for keys in Vec::from_iter(keys).chunks(50) {
        let set = |key| net.call(owner, |chord, cx| chord.set(cx, key, &value)).unwrap().unwrap();
        for request in Vec::from_iter(keys.iter().map(set)) {
            net.acknowledged(owner, request).unwrap();
        }
    }
}

fn limit_all(net: &mut Net, round_trip: Duration, bytes_per_second: u64) {
    for effect in [Effect::Delay(round_trip / 2), Effect::Bandwidth(bytes_per_second)] {
        net.sim.add_rule(Rule { from: NodeSet::all(), to: NodeSet::all(), effect });
    }
}

#[track_caller]
fn time_until(net: &mut Net, limit: Duration, holds: impl Fn(&Net) -> bool) -> Duration {
    let began = net.sim.elapsed();
    while !holds(net) {
        assert!(net.sim.elapsed() < began + limit, "it takes over {limit:?}");
        net.run_for(SECOND / 100);
    }
    net.sim.elapsed() - began
}

fn transferred(net: &Net, node: NodeIndex) -> u64 {
    net.chord(node).status().counts.transferred
}

/// A member joins, and takes over so many records. Returns the time from its first record to its last one.
fn copy(records: usize, bytes: usize, round_trip: Duration, line: u64) -> Duration {
    let config = ChordConfig { replicas: 1, ..consistency() };
    let (mut net, members) = ring(&[10], &config);
    fill(&mut net, members[0], keys_between(20, 10, "key ").take(records), bytes);
    limit_all(&mut net, round_trip, line);
    let new = net.join_as(&config, Some(id(20)));
    time_until(&mut net, 30 * SECOND, |net| transferred(net, new) > 0);
    time_until(&mut net, 300 * SECOND, |net| transferred(net, new) >= records as u64)
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_copy_fills_a_long_line() {
    for (millis, line) in [(80, 12_500_000), (200, 12_500_000), (300, 5_000_000)] {
        let took = copy(1_000, 50_000, Duration::from_millis(millis), line);
        let share = 50e6 / took.as_secs_f64() / line as f64;
        println!("{millis} ms, {line} B/s: {took:?}, {share:.2} of the line");
        assert!(share >= 0.7);
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_copy_of_small_records_moves_a_thousand_in_a_round_trip() {
    let round_trip = SECOND / 5;
    let round_trips = copy(15_000, 100, round_trip, 12_500_000).div_duration_f64(round_trip);
    println!("{round_trips:.1} round trips");
    assert!(round_trips <= 15.0);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_copy_delays_no_request_on_its_line() {
    let (round_trip, config) = (SECOND / 5, ChordConfig { replicas: 1, ..consistency() });
    let (mut net, members) = ring(&[10], &config);
    fill(&mut net, members[0], keys_between(20, 10, "key ").take(400), 50_000);
    let key = keys_between(10, 20, "other ").next().unwrap();
    limit_all(&mut net, round_trip, 2_500_000);
    let new = net.join_as(&config, Some(id(20)));
    time_until(&mut net, 30 * SECOND, |net| transferred(net, new) > 0);
    while transferred(&net, new) < 350 {
        let began = net.sim.elapsed();
        net.set(new, &key, 1).unwrap();
        // It can wait for the page that is leaving, which takes 90 ms.
        assert!(net.sim.elapsed() - began < round_trip + SECOND / 8);
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_copy_that_takes_over_ten_minutes_ends_at_its_first_receiver() {
    let (mut net, members) = ring(&[10, 20, 30, 40, 50], &consistency());
    let [second, first, _, leaving, owner] = members[..] else { unreachable!() };
    fill(&mut net, owner, keys_between(50, 10, "key ").take(500), 100_000);
    limit_all(&mut net, SECOND / 5, 70_000);
    net.call(leaving, Chord::unjoin);
    let is_replica = |net: &Net| net.chord(owner).status().replicas.contains(&id(20));
    for _ in 0..100 {
        if !is_replica(&net) {
            net.run_for(10 * SECOND);
        }
    }
    assert!(is_replica(&net) && net.sim.elapsed() > 700 * SECOND);
    assert_eq!([first, second].map(|node| transferred(&net, node)), [500, 0]);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_copy_that_is_interrupted_keeps_its_records() {
    let (mut net, members) = ring(&[10, 20, 30, 40], &consistency());
    let (new, owner) = (members[0], members[3]);
    fill(&mut net, owner, keys_between(40, 10, "key ").take(200), 50_000);
    limit_all(&mut net, SECOND / 50, 1_000_000);
    net.call(owner, |chord, cx| chord.set_replicas(cx, 4)).unwrap().unwrap();
    time_until(&mut net, 30 * SECOND, |net| transferred(net, new) >= 100);
    let cut = net.sim.partition_between(&[owner], &[new]);
    net.run_for(30 * SECOND);
    net.sim.heal(cut);
    time_until(&mut net, 90 * SECOND, |net| net.chord(owner).status().replicas.len() == 4);
    assert!(transferred(&net, new) <= 220, "{} records", transferred(&net, new));
}
