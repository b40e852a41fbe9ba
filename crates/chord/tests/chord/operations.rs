//! What users do, in small networks.

use std::collections::BTreeSet;

use rs2p_chord::admin::Membership;
use rs2p_chord::cause::{ReadError, Unavailable};
use rs2p_chord::{ChordConfig, Table, WriteError};

use rs2p_simnet::Crash;
use rs2p_wire::Value;

use crate::chord::available;
use crate::chord::network::{ChordNet as _, Net, SECOND, both_modes};

fn pair(name: impl Into<Value>, value: impl Into<Value>) -> Vec<(Value, Value)> {
    vec![(name.into(), value.into())]
}

#[test]
fn every_node_reads_a_write_at_once() {
    let mut net = Net::settled(9, 11, &available());
    let members = net.members();
    for turn in 0..9 {
        let key = format!("key {turn}");
        net.set(members[turn].1, &key, turn as u64).unwrap();
        for (_, node) in &members {
            assert_eq!(net.get(*node, &key), Ok(Some((turn as u64).into())));
        }
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn concurrent_writes_leave_the_same_record_in_all_slots() {
    for seed in 0..5 {
        let mut net = Net::settled(8, seed, &available());
        let members = net.members();
        let requests: Vec<_> = members
            .iter()
            .map(|(_, node)| {
                let value = Value::from(node.0);
                (*node, net.call(*node, |chord, cx| chord.set(cx, "key", &value)))
            })
            .collect();
        for (node, request) in requests {
            assert_eq!(net.written(node, request.unwrap().unwrap()), Ok(None), "{node} {seed}");
        }
        let first = net.get(members[0].1, "key").unwrap();
        assert!(first.is_some());
        for (_, node) in &members {
            assert_eq!(net.get(*node, "key").unwrap(), first, "{node}, seed {seed}");
        }
        net.run_for(60 * SECOND);
        let all: Vec<_> = Table::ALL.iter().flat_map(|table| net.holders(*table, "key")).collect();
        assert_eq!(all.len(), 3 + 4);
        assert!(all.iter().all(|(_, record)| *record == all[0].1), "{all:?}");
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn concurrent_deltas_are_all_merged() {
    for seed in 0..5 {
        let mut net = Net::settled(8, seed, &available());
        let members = net.members();
        for round in 0..3u32 {
            let requests: Vec<_> = members
                .iter()
                .map(|(_, node)| {
                    let change = pair(10 * round + node.0, round);
                    let request = net.call(*node, |chord, cx| chord.apply_delta(cx, "map", change));
                    (*node, request.unwrap().unwrap())
                })
                .collect();
            for (node, request) in requests {
                let merged = net.written(node, request).unwrap().unwrap();
                let fields = merged.as_map().unwrap();
                assert!(fields.contains(&((10 * round + node.0).into(), round.into())));
            }
        }
        for (_, node) in &members {
            let map = net.get(*node, "map").unwrap().unwrap();
            assert_eq!(map.as_map().unwrap().len(), 24, "{node}, seed {seed}");
        }
    }
}

#[test]
fn pop_returns_the_value_and_deletes_it() {
    let mut net = Net::settled(6, 12, &available());
    let (one, other) = (net.members()[0].1, net.members()[3].1);
    net.set(one, "key", "value").unwrap();
    assert_eq!(net.change(other, |chord, cx| chord.pop(cx, "key")), Ok(Some("value".into())));
    assert_eq!(net.get(one, "key"), Ok(None));
    let again = net.change(one, |chord, cx| chord.pop(cx, "key"));
    assert_eq!(again, Err(WriteError::Absent));
    // And it can be set anew.
    net.set(other, "key", 5).unwrap();
    assert_eq!(net.get(one, "key"), Ok(Some(5.into())));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_write_during_a_pop_is_popped_or_stays() {
    let mut stayed = 0;
    for seed in 0..20_u32 {
        let mut net = Net::settled(7, 100 + u64::from(seed), &available());
        let members = net.members();
        net.set(members[0].1, "key", "first").unwrap();
        net.run_for((seed % 2) * 100 * SECOND);
        let (popper, writer) = (members[2].1, members[5].1);
        let pop = net.call(popper, |chord, cx| chord.pop(cx, "key")).unwrap().unwrap();
        net.run_for(seed * SECOND / 100);
        let value = Value::from("second");
        let set = net.call(writer, |chord, cx| chord.set(cx, "key", &value)).unwrap();
        let set = net.written(writer, set.unwrap());
        let popped = net.written(popper, pop).unwrap().unwrap();
        let left = net.get(members[4].1, "key").unwrap();
        assert_eq!(set, Ok(None), "seed {seed}");
        stayed += usize::from(left.is_some());
        let other = if popped == "first".into() { Some("second".into()) } else { None };
        assert_eq!(left, other, "seed {seed}");
    }
    assert!((1..20).contains(&stayed), "{stayed}");
}

#[test]
fn a_delta_leaves_a_value_that_is_no_map() {
    let mut net = Net::settled(5, 13, &available());
    let (one, other) = (net.members()[0].1, net.members()[3].1);
    net.set(one, "key", "text").unwrap();
    let change = net.change(other, |chord, cx| chord.apply_delta(cx, "key", pair("a", 1)));
    assert_eq!(change, Err(WriteError::NoMap));
    assert_eq!(net.get(one, "key"), Ok(Some("text".into())));
    // After a deletion there is a new one.
    net.change(one, |chord, cx| chord.del(cx, "key")).unwrap();
    let change = net.change(other, |chord, cx| chord.apply_delta(cx, "key", pair("a", 1)));
    assert_eq!(change, Ok(Some(Value::Map(pair("a", 1)))));
}

#[test]
fn a_client_has_all_operations_and_stores_nothing() {
    let mut net = Net::settled(6, 14, &available());
    let leech = net.join(&ChordConfig { joins: false, ..available() });
    net.run_for(2 * SECOND);
    let member = net.members()[2].1;
    for turn in 0..20u64 {
        net.set(leech, "key", turn).unwrap();
        assert_eq!(net.get(member, "key"), Ok(Some(turn.into())));
        net.set(member, "key", turn + 100).unwrap();
        assert_eq!(net.get(leech, "key"), Ok(Some((turn + 100).into())));
    }
    let map = net.change(leech, |chord, cx| chord.apply_delta(cx, "map", pair("a", 1)));
    assert_eq!(map, Ok(Some(Value::Map(pair("a", 1)))));
    assert_eq!(net.change(leech, |chord, cx| chord.pop(cx, "key")), Ok(Some(119.into())));
    let machine = net.sim.machine(leech).unwrap();
    assert_eq!(machine.membership(), Membership::Leeching);
    assert_eq!(machine.records().count(), 0);
}

#[test]
fn operations_report_that_no_member_is_reachable() {
    let mut net = Net::new(15);
    let config = ChordConfig { joins: false, ..available() };
    let (one, _) = (net.join(&config), net.join(&config));
    net.run_for(2 * SECOND);
    let (after, reason) = (config.timeout, Unavailable::NoRoute);
    assert_eq!(net.get(one, "key"), Err(ReadError::Unavailable { after, reason }));
    assert_eq!(net.set(one, "key", 1), Err(WriteError::NotSent { reason }));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_listing_contains_each_key_once() {
    let config = available();
    for members in [1, 2, 7] {
        let mut net = Net::settled(members, 16, &config);
        let leech = net.join(&ChordConfig { joins: false, ..config.clone() });
        net.run_for(2 * SECOND);
        net.write_all(leech, 700, 0);
        let gone = net.members()[0].1;
        net.change(gone, |chord, cx| chord.del(cx, "key 5")).unwrap();
        let expected: BTreeSet<String> =
            (0..700).filter(|it| *it != 5).map(|it| format!("key {it}")).collect();
        for node in [net.members()[0].1, leech] {
            assert!(net.keys(node).iter().eq(&expected), "{members} members");
        }
    }
}

#[test]
fn clocks_do_not_order_writes() {
    let mut net = Net::settled(6, 4, &available());
    let members = net.members();
    let (ahead, behind) = (members[0].1, members[3].1);
    for (number, by) in [(0, 10 * SECOND), (1, 20 * SECOND)] {
        net.sim.set_clock(ahead, net.sim.now() + by);
        let key = format!("key {number}");
        net.set(ahead, &key, 1u64).unwrap();
        let request = net.call(behind, |chord, cx| chord.del(cx, &key)).unwrap().unwrap();
        assert_eq!(net.written(behind, request), Ok(None), "{key}");
        assert_eq!(net.get(ahead, &key), Ok(None));
    }
}

#[test]
fn compare_and_set_needs_the_current_value() {
    let mut net = Net::settled(3, 18, &available());
    let ring = net.ring();
    for (turn, (expected, value, applies, after)) in [
        (Some(1), Some(2), false, None),
        (None, Some(1), true, Some(1)),
        (None, Some(2), false, Some(1)),
        (Some(2), None, false, Some(1)),
        (Some(1), Some(2), true, Some(2)),
        (Some(2), None, true, None),
    ]
    .into_iter()
    .enumerate()
    {
        let [expected, value, after] = [expected, value, after].map(|it| it.map(Value::from));
        let result = net.change(ring[turn % 3], |chord, cx| {
            chord.compare_and_set(cx, "key", expected.as_ref(), value.as_ref())
        });
        assert_eq!(result, if applies { Ok(None) } else { Err(WriteError::Conflict) }, "{turn}");
        assert_eq!(net.get(ring[0], "key"), Ok(after), "{turn}");
    }
}

/// The owner fails at another moment of the operations in each run.
#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn one_of_concurrent_swaps_or_pops_succeeds_even_if_the_owner_fails() {
    for config in both_modes() {
        for seed in 0..16_u32 {
            let mut net = Net::settled(8, seed.into(), &config);
            let (ring, first, pops) = (net.ring_from("key"), Value::from("first"), seed % 2 == 0);
            net.set(ring[0], "key", "first").unwrap();
            let mut requests = Vec::new();
            for &node in &ring[1..] {
                let request = net.call(node, |chord, cx| match pops {
                    true => chord.pop(cx, "key"),
                    false => chord.compare_and_set(cx, "key", Some(&first), Some(&node.0.into())),
                });
                requests.push((node, request.unwrap().unwrap()));
            }
            net.run_for(seed * SECOND / 50);
            net.sim.crash(ring[0], Crash::Host);
            let mut winners = Vec::new();
            for (node, request) in requests {
                match net.written(node, request) {
                    Ok(value) => winners.push((node, value)),
                    Err(WriteError::Absent | WriteError::Conflict) => {}
                    Err(error) => panic!("{error}, seed {seed}"),
                }
            }
            let [(winner, value)] = &winners[..] else { panic!("{winners:?}, seed {seed}") };
            assert_eq!(*value, pops.then_some(first));
            assert_eq!(net.get(ring[1], "key"), Ok((!pops).then(|| winner.0.into())));
        }
    }
}

#[test]
fn writes_of_one_node_take_effect_in_order_and_once_while_links_break() {
    for config in both_modes() {
        let mut net = Net::settled(5, 19, &config);
        let node = net.ring_from("key")[4];
        let requests: Vec<_> = (1..=5)
            .map(|value| net.call(node, |chord, cx| chord.set(cx, "key", &value.into())))
            .collect();
        let owner = net.ring_from("key")[0];
        while net.chord(owner).record(Table::HOME, "key").is_none() {
            assert!(net.sim.elapsed() < 60 * SECOND);
            net.run_for(SECOND / 1_000);
        }
        // The acknowledgement is late, so the node repeats a write that has been executed.
        let cut = net.sim.partition_one_way(&[owner], &[node]);
        net.run_for(5 * SECOND / 4);
        net.sim
            .links_of(node)
            .to_vec()
            .into_iter()
            .for_each(|link| assert!(net.sim.reset_link(link)));
        net.sim.heal(cut);
        for (counter, request) in (1..).zip(requests) {
            assert_eq!(
                net.acknowledged(node, request.unwrap().unwrap()).unwrap().version.counter,
                counter
            );
        }
        assert!(net.chord(node).status().counts.retried > 0);
        assert_eq!(net.get(node, "key"), Ok(Some(5.into())));
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn more_nodes_than_a_record_remembers_can_write_it_at_once() {
    let mut net = Net::settled(30, 20, &available());
    let ring = net.ring();
    let requests: Vec<_> = ring
        .iter()
        .map(|node| net.call(*node, |chord, cx| chord.apply_delta(cx, "map", pair(node.0, 1))))
        .collect();
    for (node, request) in ring.iter().zip(requests) {
        net.written(*node, request.unwrap().unwrap()).unwrap();
    }
    assert_eq!(net.get(ring[0], "map").unwrap().unwrap().as_map().unwrap().len(), 30);
    assert_eq!(net.holders(Table::HOME, "map")[0].1.version.counter, 30);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn writes_and_deletions_are_visible_at_once() {
    let mut net = Net::settled(8, 2, &available());
    let members = net.members();
    for turn in 0..20u64 {
        let (_, writer) = members[turn as usize % 8];
        let (_, reader) = members[(turn as usize + 3) % 8];
        net.set(writer, "key", turn).unwrap();
        assert_eq!(net.get(reader, "key"), Ok(Some(turn.into())));
        let request = net.call(reader, |chord, cx| chord.del(cx, "key")).unwrap().unwrap();
        assert_eq!(net.written(reader, request), Ok(None));
        assert_eq!(net.get(writer, "key"), Ok(None));
    }
    let (_, node) = members[0];
    let request = net.call(node, |chord, cx| chord.del(cx, "key")).unwrap().unwrap();
    assert_eq!(net.written(node, request), Err(WriteError::Absent));
}
