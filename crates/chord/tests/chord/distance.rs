//! Copies on long and on narrow lines, and what happens meanwhile.

use std::time::Duration;

use rs2p_base::NodeId;
use rs2p_chord::admin::Membership;
use rs2p_chord::machines::LockState;
use rs2p_chord::{Chord, ChordConfig, Range, Table};
use rs2p_simnet::{Crash, Effect, Latency, Network, NodeIndex, NodeSet, Rule};
use rs2p_wire::Value;

use crate::chord::available;
use crate::chord::majorities::consistency;
use crate::chord::network::{ChordNet as _, Net, Paged, SECOND, both_modes};

/// A consistent ring on a fast network, with members at these places.
fn ring(places: &[u8], config: &ChordConfig) -> (Net, Vec<NodeIndex>) {
    ring_with(places.iter().map(|place| (*place, None)), config)
}

/// Members with disks at the places 10, 20 and so on. Each letter is the zone of one.
fn ring_in_zones(zones: &str, config: &ChordConfig) -> (Net, Vec<NodeIndex>) {
    let in_zone = |zone: char| Some(Paged { zone: Some(zone.to_string()), ..Paged::default() });
    ring_with((1..).map(|index| 10 * index).zip(zones.chars().map(in_zone)), config)
}

fn ring_with(
    members: impl Iterator<Item = (u8, Option<Paged>)>,
    config: &ChordConfig,
) -> (Net, Vec<NodeIndex>) {
    let latency = Latency::uniform(SECOND / 2_000, SECOND / 1_000);
    let mut net = Net::within(1, Network { latency, ..Network::default() });
    for (place, options) in members {
        net.paged = options;
        net.join_as(config, Some(id(place)));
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

/// A fourth member joins, and takes over so many small records. Returns the round trips until its first record, from
/// there to its last one, and from there to its lease.
fn join(records: u64) -> [f64; 3] {
    let (round_trip, config) = (SECOND / 5, consistency());
    let (mut net, members) = ring(&[10, 30, 40], &config);
    fill(&mut net, members[0], keys_between(20, 30, "key ").take(records as usize), 100);
    limit_all(&mut net, round_trip, 12_500_000);
    let new = net.join_as(&config, Some(id(20)));
    let phases = [
        time_until(&mut net, 30 * SECOND, |net| transferred(net, new) >= records.min(1)),
        time_until(&mut net, 30 * SECOND, |net| transferred(net, new) >= records),
        time_until(&mut net, 30 * SECOND, |net| net.chord(new).status().lease.is_some()),
    ];
    phases.map(|time| time.div_duration_f64(round_trip))
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_join_compares_many_records_with_its_other_replicas_in_few_round_trips() {
    let phases @ [.., to_lease] = join(25_000);
    let [empty, full] = [join(0), phases].map(|phases| phases.iter().sum::<f64>());
    println!("{empty:.1} round trips without records, and {full:.1} with them: {phases:.1?}");
    assert!(to_lease <= 16.0 && full <= 33.0);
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

/// What fails, in a ring whose last member owns the records.
#[derive(Clone, Copy, Debug)]
enum Layout {
    /// Only the owner. Its predecessor is a replica.
    Plain,
    /// Only the owner. So many of its predecessors are in its zone, and so no replicas.
    Crowded(usize),
    /// Its predecessor, and the owner ten seconds later. Only one running member has the records then.
    SecondFailure,
}

const LAYOUTS: [Layout; 4] =
    [Layout::Plain, Layout::Crowded(1), Layout::Crowded(2), Layout::SecondFailure];

/// Fails the owner of so many values of 50 kB, with members 200 ms apart. Returns the time until a key can be read.
fn take_over(
    layout: Layout,
    config: &ChordConfig,
    (records, line): (usize, u64),
    crash: Crash,
) -> (Net, Duration) {
    let zones = match layout {
        Layout::Plain | Layout::SecondFailure => "abcde".to_owned(),
        Layout::Crowded(count) => format!("abc{}", "a".repeat(count + 1)),
    };
    let (mut net, members) = ring_in_zones(&zones, config);
    let [front, .., predecessor, owner] = members[..] else { unreachable!() };
    let keys = || keys_between(10 * zones.len() as u8, 10, "key ");
    fill(&mut net, owner, keys().take(records), 50_000);
    let small = keys_between(10 * zones.len() as u8, 10, "small ").next().unwrap();
    if records > 0 {
        net.set(owner, &small, 1).unwrap();
    }
    net.run_for(20 * SECOND);
    limit_all(&mut net, SECOND / 5, line);
    net.run_for(10 * SECOND);
    if matches!(layout, Layout::SecondFailure) {
        net.sim.crash(predecessor, Crash::Process);
        net.run_for(10 * SECOND);
    }
    let began = net.sim.elapsed();
    net.sim.crash(owner, crash);
    let expected = (records > 0).then(|| Value::from(1));
    assert_eq!(net.get(front, &small), Ok(expected), "{layout:?}");
    let took = net.sim.elapsed() - began;
    (net, took)
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn no_takeover_waits_for_a_copy_and_the_ring_regains_its_replicas() {
    for (layout, config) in LAYOUTS.into_iter().flat_map(|it| both_modes().map(|mode| (it, mode))) {
        // A copy takes 20 s.
        let (mut net, took) = take_over(layout, &config, (80, 200_000), Crash::Process);
        println!("{layout:?}, {:?}: {took:?}", config.partition);
        assert!(took < 30 * SECOND / 5);
        let is_whole = |chord: &Chord| chord.serves().is_ok() && chord.status().replicas.len() == 3;
        time_until(&mut net, 600 * SECOND, |net| net.sim.all(|chord| is_whole(chord)));
        let holders = |key: String| net.holders(Table::HOME, &key).len();
        let last = 10 * net.sim.nodes().len() as u8;
        assert!(keys_between(last, 10, "key ").take(80).map(holders).all(|count| count >= 3));
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn no_majority_serves_without_the_only_member_that_has_the_records() {
    let (mut net, _) =
        take_over(Layout::SecondFailure, &consistency(), (80, 200_000), Crash::Process);
    let [front, _, heir] = net.ring()[..] else { unreachable!() };
    assert!(net.marks("thin") > 0);
    let key = keys_between(50, 10, "small ").next().unwrap();
    net.set(front, &key, 2).unwrap();
    net.sim.crash(heir, Crash::Process);
    net.run_for(60 * SECOND);
    assert!(net.get(front, &key).is_err());

    net.restart(heir, &consistency(), &net.disks[&heir].saved.clone());
    net.run_for(120 * SECOND);
    assert_eq!(net.get(front, &key), Ok(Some(Value::from(2))));
    for key in keys_between(50, 10, "key ").take(80) {
        assert_eq!(net.holders(Table::HOME, &key).len(), 3, "{key}");
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn the_former_replicas_stand_in_for_the_only_member_that_has_the_records() {
    let (mut net, _) =
        take_over(Layout::SecondFailure, &consistency(), (80, 200_000), Crash::Process);
    let [front, _, heir] = net.ring()[..] else { unreachable!() };
    let failed = Vec::from_iter(net.sim.nodes().filter(|node| !net.sim.is_up(*node)));
    assert!(net.marks("thin") > 0);
    let key = keys_between(50, 10, "small ").next().unwrap();
    net.set(front, &key, 2).unwrap();
    net.sim.crash(heir, Crash::Process);
    net.run_for(30 * SECOND);
    let is_owner_awaited = |node| net.chord(node).status().waits_for.contains(&id(50));
    assert!(net.ring().into_iter().any(is_owner_awaited));

    for node in failed {
        net.restart(node, &consistency(), &net.disks[&node].saved.clone());
    }
    net.run_for(120 * SECOND);
    assert_eq!(net.get(front, &key), Ok(Some(Value::from(2))));
    for key in keys_between(50, 10, "key ").take(80) {
        assert_eq!(net.holders(Table::HOME, &key).len(), 3, "{key}");
    }
    assert!(net.sim.all(|chord| chord.serves().is_ok() && chord.status().counts.forced == 0));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_new_member_makes_way_if_the_owner_fails_during_its_copy() {
    let (mut net, members) = ring(&[10, 20, 30, 40], &consistency());
    fill(&mut net, members[3], keys_between(50, 10, "key ").take(120), 50_000);
    let key = keys_between(50, 10, "small ").next().unwrap();
    net.set(members[0], &key, 1).unwrap();
    limit_all(&mut net, SECOND / 5, 200_000);
    let new = net.join_as(&consistency(), Some(id(50)));
    time_until(&mut net, 30 * SECOND, |net| transferred(net, new) >= 20);
    let began = net.sim.elapsed();
    net.sim.crash(members[3], Crash::Process);
    assert_eq!(net.get(members[0], &key), Ok(Some(Value::from(1))));
    assert!(net.sim.elapsed() - began < 30 * SECOND / 5 && net.marks("made_way") == 1);
    time_until(&mut net, 120 * SECOND, |net| net.chord(new).membership() == Membership::Joined);
    assert!(transferred(&net, new) <= 135, "{} records", transferred(&net, new));
}

/// Members join at these places of one range, and copy so many values of 50 kB each. The last copy takes longest.
/// Returns the longest read of a key in its part.
fn join_together(config: &ChordConfig, parts: &[(u8, usize)]) -> (Net, Duration) {
    let (mut net, members) = ring(&[10, 20, 30, 40], config);
    let ends = parts.iter().skip(1).map(|(place, _)| *place).chain([10]);
    for ((place, records), end) in parts.iter().zip(ends) {
        fill(&mut net, members[3], keys_between(*place, end, "key ").take(*records), 50_000);
    }
    let key = keys_between(parts.last().unwrap().0, 10, "small ").next().unwrap();
    net.set(members[0], &key, 1).unwrap();
    net.run_for(10 * SECOND);
    limit_all(&mut net, SECOND / 5, 200_000);
    let mut new = Vec::new();
    for (place, _) in parts.iter().rev() {
        new.push(net.join_as(config, Some(id(*place))));
        net.run_for(3 * SECOND);
    }
    let (began, mut longest) = (net.sim.elapsed(), Duration::ZERO);
    while new.iter().any(|node| net.chord(*node).lease().is_none()) {
        let asked = net.sim.elapsed();
        assert!(asked < began + 600 * SECOND, "a new member gets no lease");
        assert_eq!(net.get(members[0], &key), Ok(Some(Value::from(1))));
        longest = longest.max(net.sim.elapsed() - asked);
        net.run_for(SECOND / 2);
    }
    (net, longest)
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn neighbours_that_join_together_keep_the_range_of_the_slowest_in_service() {
    for config in both_modes() {
        for parts in [&[(50, 20), (100, 20), (150, 160)][..], &[(50, 0), (150, 160)]] {
            let (net, longest) = join_together(&config, parts);
            assert!(longest < 20 * SECOND / 5, "{longest:?}");
            assert_eq!(net.marks("made_way"), 0);
        }
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_new_member_makes_way_if_a_nearer_one_ends_the_lease_during_its_copy() {
    let (mut net, members) = ring(&[10, 20, 30, 40], &consistency());
    fill(&mut net, members[3], keys_between(150, 10, "key ").take(160), 50_000);
    let key = keys_between(150, 10, "small ").next().unwrap();
    net.set(members[0], &key, 1).unwrap();
    limit_all(&mut net, SECOND / 5, 200_000);
    let far = net.join_as(&consistency(), Some(id(150)));
    time_until(&mut net, 30 * SECOND, |net| transferred(net, far) >= 10);
    let near = net.join_as(&consistency(), Some(id(50)));
    net.run_for(10 * SECOND);
    // The nearer member hears of no progress, and takes its range.
    let (from, to) = (NodeSet::from_iter([far]), NodeSet::from_iter([near]));
    let delay = net.sim.add_rule(Rule { from, to, effect: Effect::Delay(3 * SECOND) });
    time_until(&mut net, 10 * SECOND, |net| {
        net.chord(members[3]).lease().is_none_or(|it| it.range.to != id(10))
    });
    net.sim.remove_rule(delay);
    let began = net.sim.elapsed();
    assert_eq!(net.get(members[0], &key), Ok(Some(Value::from(1))));
    assert!(net.sim.elapsed() - began < 40 * SECOND / 5 && net.marks("made_way") > 0);
    time_until(&mut net, 300 * SECOND, |net| net.sim.all(|chord| chord.lease().is_some()));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_copy_on_a_thin_line_delays_a_request_by_less_than_a_second() {
    let (round_trip, config) = (SECOND / 5, ChordConfig { replicas: 1, ..consistency() });
    let (mut net, members) = ring(&[10], &config);
    fill(&mut net, members[0], keys_between(20, 10, "key ").take(400), 10_000);
    let key = keys_between(10, 20, "other ").next().unwrap();
    limit_all(&mut net, round_trip, 100_000);
    let new = net.join_as(&config, Some(id(20)));
    time_until(&mut net, 30 * SECOND, |net| transferred(net, new) > 0);
    let first = net.sim.elapsed();
    while transferred(&net, new) < 350 {
        let began = net.sim.elapsed();
        net.set(new, &key, 1).unwrap();
        assert!(net.sim.elapsed() - began < SECOND, "{:?}", net.sim.elapsed() - began);
    }
    let share = 3.5e6 / (net.sim.elapsed() - first).as_secs_f64() / 100e3;
    assert!(share >= 0.7, "{share:.2} of the line");
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn an_heir_sends_no_large_mirror_that_its_owner_has() {
    let config = available();
    let (mut net, members) = ring_in_zones("abc", &config);
    fill(&mut net, members[2], keys_between(30, 10, "key ").take(60), 50_000);
    net.run_for(30 * SECOND);
    let before = net.sim.counts().bytes;
    net.sim.crash(members[2], Crash::Process);
    net.run_for(60 * SECOND);
    let bytes = net.sim.counts().bytes - before;
    assert!(bytes < 10 * 50_000, "{bytes} bytes");
    for key in keys_between(30, 10, "key ").take(60) {
        assert!(Table::ALL.into_iter().all(|table| !net.holders(table, &key).is_empty()), "{key}");
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn an_owner_grants_a_lock_and_raises_its_tokens_during_a_copy_to_a_replica_or_to_a_new_member() {
    for joins in [false, true] {
        let (mut net, members) = ring(&[10, 20, 30, 40], &consistency());
        let owner = members[3];
        fill(&mut net, owner, keys_between(50, 10, "key ").take(120), 50_000);
        limit_all(&mut net, SECOND / 5, 200_000);
        let receiver = if joins {
            net.join_as(&consistency(), Some(id(50)))
        } else {
            net.call(owner, |chord, cx| chord.set_replicas(cx, 4)).unwrap().unwrap();
            members[0]
        };
        time_until(&mut net, 30 * SECOND, |net| transferred(net, receiver) >= 20);
        let record = keys_between(50, 10, "rs2p:lock/job ").next().unwrap();
        let name = record.strip_prefix("rs2p:lock/").unwrap();
        let lock = net.call(members[1], |chord, cx| chord.lock(cx, name, 30 * SECOND, None));
        let lock = lock.unwrap().unwrap();
        let is_held =
            |net: &Net| matches!(net.chord(members[1]).lock_state(lock), LockState::Held { .. });
        let took = time_until(&mut net, 20 * SECOND / 5, is_held);
        println!("{took:?}");
        assert!(transferred(&net, receiver) < 60 && net.marks("renewed") == 0);

        let (time, before) = (net.sim.clock_of(owner), net.chord(owner).lease().unwrap().epoch);
        net.call(members[1], |chord, cx| chord.raise_tokens(cx, id(50), time)).unwrap().unwrap();
        let is_renewed = |net: &Net| net.chord(owner).lease().is_some_and(|it| it.epoch > before);
        time_until(&mut net, 20 * SECOND / 5, is_renewed);
        assert!(transferred(&net, receiver) < 60 && net.marks("renewed") == 1);

        let has_ended =
            |net: &Net| net.sim.all(|chord| chord.serves().is_ok() && !chord.is_copying());
        net.run_for(SECOND);
        time_until(&mut net, 60 * SECOND, has_ended);
        assert!(
            (120..135).contains(&transferred(&net, receiver)),
            "{}",
            transferred(&net, receiver)
        );
    }
}

mod long {
    use super::*;

    #[test]
    #[ignore = "slow: cargo xtask ci long runs it"]
    fn a_takeover_of_400_mb_takes_few_more_round_trips_than_that_of_an_empty_ring() {
        for (layout, crash) in
            LAYOUTS.into_iter().flat_map(|it| [(it, Crash::Process), (it, Crash::Host)])
        {
            let [empty, full] = [0, 8_000]
                .map(|records| take_over(layout, &consistency(), (records, 12_500_000), crash).1);
            println!(
                "{layout:?}, {crash:?}: {empty:?} and {full:?}, {:.2}",
                full.div_duration_f64(empty)
            );
            // Each predecessor in the owner's zone makes way in turn, which takes up to three round trips.
            let steps = if let Layout::Crowded(count) = layout { count as u32 } else { 0 };
            assert!(full <= (2 * empty).max(empty * 3 / 2 + steps * 3 * SECOND / 5));
        }
    }
}
