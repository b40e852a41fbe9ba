//! Requests that are late, repeated, or in vain.

use std::time::Duration;

use rs2p_chord::cause::Unavailable;
use rs2p_chord::{ChordConfig, Partition, WriteError};
use rs2p_simnet::{Crash, Network};
use rs2p_wire::Value;

use crate::chord::available;
use crate::chord::bench::{Bench, NIL, REPLICA, RING, binary, encoded, home, id, list, write};
use crate::chord::network::{ChordNet as _, Net, SECOND, both_modes};

fn consistency() -> ChordConfig {
    ChordConfig { partition: Partition::Consistency, ..ChordConfig::default() }
}

fn map(name: &str, value: impl Into<Value>) -> Value {
    Value::Map(vec![(name.into(), value.into())])
}

#[test]
fn a_late_request_is_repeated_once_the_owner_misses_it() {
    let (mut bench, [owner]) = Bench::in_ring(available(), [101]);
    bench.set("key", 1);
    let first = bench.requests(owner, 2).remove(0);
    let mut inquiries = Vec::new();
    for _ in 0..2 {
        bench.run_for(Duration::from_millis(1_050));
        inquiries.extend(bench.requests(owner, 28));
        bench.reply(owner, &first, list![28, false]);
    }
    assert_eq!((inquiries.len(), bench.requests(owner, 2)), (2, vec![]));
    inquiries.iter().for_each(|it| bench.reply(owner, it, list![29, it[2][2].clone()]));
    let repeated = bench.requests(owner, 2);
    assert!(repeated.len() == 1 && repeated[0][2] == first[2], "{repeated:?}");
}

#[test]
fn a_client_inquires_twice_a_second_after_three_attempts_without_a_reply() {
    let (mut bench, [relay]) = Bench::in_ring(available(), [101]);
    bench.set("key", 1);
    let inquiries_within = |quarters| {
        for _ in 0..quarters {
            bench.send(relay, RING, list![1, true]);
            bench.run_for(SECOND / 4);
        }
        bench.requests(relay, 28).len()
    };
    assert_eq!([13, 8].map(inquiries_within), [3, 4]);
}

#[test]
fn a_request_times_out_unless_its_bytes_are_moving() {
    for (is_moving, ends_within) in [(false, 9..=10), (true, 300..=311)] {
        let (mut bench, [owner]) = Bench::in_ring(available(), [101]);
        let write = bench.set("key", 1);
        let request = bench.requests(owner, 2).remove(0);
        let seconds = (1..400).find(|_| {
            bench.reply(owner, &request, list![28, is_moving]);
            bench.seconds(1);
            bench.write_of(write).is_some()
        });
        assert!(ends_within.contains(&seconds.unwrap()), "{seconds:?}");
    }
}

#[test]
fn a_repeated_write_waits_for_the_round_of_the_first() {
    let (mut bench, [replica]) = Bench::in_ring(consistency(), [99]);
    let (client, set) = (bench.client(50), write("key", 1, 1, list![0, encoded(1)]));
    let inquiry = list![28, binary(id(101)), 1];
    assert_eq!(bench.ask(client, inquiry.clone()), list![29, 1]);
    for _ in 0..3 {
        assert_eq!(bench.ask(client, set.clone()), NIL);
        bench.run_for(Duration::from_millis(20));
    }
    assert_eq!(bench.ask(client, inquiry), list![28, false]);
    assert_eq!(bench.take(replica, REPLICA).len(), 1);
}

#[test]
fn a_receiver_reports_the_progress_of_large_messages() {
    let (mut bench, peer) = Bench::with_client(available());
    bench.set("key", "x".repeat(20_000));
    bench.clear();
    bench.send(peer, RING, list![13]);
    bench.ask(peer, list![1, home("key"), NIL]);
    bench.seconds(2);
    // The report is urgent.
    assert_eq!(bench.take(peer, RING), [list![13], list![14], true.into()]);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn large_values_cross_slow_links_once() {
    for config in both_modes() {
        let config = ChordConfig { timeout: 3 * SECOND, ..config };
        let mut net = Net::within(1, Network { bandwidth: Some(100_000), ..Network::default() });
        let members = [(); 3].map(|()| net.join(&config));
        let client = net.join(&ChordConfig { joins: false, ..config.clone() });
        net.run_for(30 * SECOND);
        let mut noise = 1u32;
        let value = Value::Binary(Vec::from_iter((0..50_000).map(|_| {
            noise = noise.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            (noise >> 24) as u8
        })));
        let (began, before) = (net.sim.elapsed(), net.sim.counts().bytes);
        let writes = Vec::from_iter((0..32).map(|key| {
            let set = net.call(client, |chord, cx| chord.set(cx, format!("key {key}"), &value));
            set.unwrap().unwrap()
        }));
        for write in writes {
            assert_eq!(net.written(client, write), Ok(None));
        }
        assert!(net.sim.elapsed() - began > 2 * config.timeout);
        assert_eq!(net.get(client, "key 0"), Ok(Some(value)));
        if config.partition == Partition::Consistency {
            // Each write reaches three members, perhaps through a relay.
            assert!(net.sim.counts().bytes - before < (32 * 4 + 2) * 52_000);
        }
        assert!(members.iter().all(|it| net.chord(*it).status().counts.suspected == 0));
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_repeated_merge_returns_its_first_result_or_none() {
    let (mut bench, client) = Bench::with_client(available());
    let merge = |writer, name| write("key", writer, 1, list![2, encoded(map(name, 1))]);
    let first = bench.ask(client, merge(1, "a"));
    assert_eq!(first[4], encoded(map("a", 1)));
    bench.ask(client, merge(2, "b"));
    assert_eq!(bench.ask(client, merge(1, "a")), first);
    for number in 1..=10 {
        let large = map("large", "x".repeat(1_000_000));
        bench.ask(client, write("other", 3, number, list![2, encoded(large)]));
    }
    assert_eq!(bench.ask(client, merge(1, "a")), list![35]);
}

#[test]
fn a_client_reports_a_forgotten_result_as_an_unknown_outcome() {
    let (mut bench, [owner]) = Bench::in_ring(available(), [101]);
    let write = bench.call(|chord, cx| chord.apply_delta(cx, "key", Vec::new())).unwrap();
    let request = bench.requests(owner, 2).remove(0);
    bench.reply(owner, &request, list![35]);
    let error = bench.write_of(write).unwrap().unwrap_err();
    assert!(matches!(error, WriteError::NotAcknowledged { reason: Unavailable::Forgotten, .. }));
}

#[test]
fn merges_return_their_first_results_across_a_takeover() {
    for seed in 1..=3 {
        let mut net = Net::settled(3, seed, &consistency());
        let clients = [(); 2].map(|()| net.join(&ChordConfig { joins: false, ..consistency() }));
        net.run_for(5 * SECOND);
        let [owner, first, second] = net.ring_from("key")[..] else { panic!("three members") };
        // The replicas receive both merges, and the owner fails before they acknowledge them.
        [first, second].into_iter().for_each(|node| _ = net.sim.pause(node));
        let writes = [(clients[0], "a"), (clients[1], "b")].map(|(client, name)| {
            let delta = vec![(name.into(), 1.into())];
            let write = net.call(client, |chord, cx| chord.apply_delta(cx, "key", delta));
            net.run_for(SECOND / 4);
            (client, write.unwrap().unwrap())
        });
        net.sim.crash(owner, Crash::Host);
        [first, second].into_iter().for_each(|node| _ = net.sim.resume(node));
        let mut sizes = writes.map(|(client, write)| {
            net.written(client, write).unwrap().unwrap().as_map().unwrap().len()
        });
        sizes.sort_unstable();
        assert_eq!(sizes, [1, 2], "seed {seed}");
    }
}

#[test]
fn failed_deletions_and_swaps_of_absent_keys_store_nothing() {
    for config in both_modes() {
        let mut net = Net::settled(3, 1, &config);
        let (node, one) = (net.ring()[0], Value::from(1));
        for key in ["a", "b", "c", "d"] {
            assert_eq!(net.change(node, |chord, cx| chord.del(cx, key)), Err(WriteError::Absent));
            assert_eq!(net.change(node, |chord, cx| chord.pop(cx, key)), Err(WriteError::Absent));
            let swap =
                net.change(node, |chord, cx| chord.compare_and_set(cx, key, Some(&one), None));
            assert_eq!(swap, Err(WriteError::Conflict));
        }
        net.run_for(10 * SECOND);
        assert!(net.ring().iter().all(|it| net.chord(*it).status().records == 0));
    }
}

#[test]
fn a_deletion_is_sent_only_for_a_key_that_had_a_value_and_is_then_decided_by_its_own_answer() {
    let (mut bench, [owner]) = Bench::in_ring(available(), [101]);
    let deletion = bench.call(|chord, cx| chord.del(cx, "key")).unwrap();
    let check = bench.requests(owner, 29).remove(0);
    bench.reply(owner, &check, list![34, true]);
    let request = bench.requests(owner, 2).remove(0);
    bench.reply(owner, &check, list![34, false]);
    assert_eq!(bench.write_of(deletion), None);
    bench.reply(owner, &request, list![5, true, list![1, 2], 2, NIL]);
    assert_eq!(bench.write_of(deletion), Some(Ok(None)));

    let read = bench.get("key");
    let request = bench.requests(owner, 1).remove(0);
    bench.reply(owner, &request, list![1, encoded(1)]);
    assert_eq!(bench.read_of(read), Some(Ok(Some(1.into()))));
    bench.call(|chord, cx| chord.del(cx, "key")).unwrap();
    assert_eq!(bench.requests(owner, 2).len(), 1, "a key that was just read needs no check");
}
