//! New expiries for values that stay, and keys that end with their holder.

use std::time::Duration;

use rs2p_base::{RequestId, Time};
use rs2p_chord::cause::{LockError, Refusal};
use rs2p_chord::machines::LockState;
use rs2p_chord::{ChordConfig, Signed, Table, WatchEvent, WriteError, WriteOptions};
use rs2p_simnet::{Crash, Latency, Network, NodeIndex};
use rs2p_wire::Value;

use crate::chord::available;
use crate::chord::bench::{Bench, NIL, id, list, write};
use crate::chord::network::{ChordNet as _, Net, SECOND, both_modes};

const TTL: Duration = Duration::from_secs(10);

type Request = (NodeIndex, RequestId);

fn briefly() -> WriteOptions {
    WriteOptions::new().expire_after(TTL)
}

fn expire(bench: &mut Bench, expected: Option<i64>, options: WriteOptions) -> RequestId {
    let begun = bench.call(|chord, cx| match expected {
        Some(value) => chord.expire_if(cx, "key", &value.into(), options),
        None => chord.expire(cx, "key", options),
    });
    begun.unwrap()
}

fn error_of(bench: &mut Bench, expected: Option<i64>, options: WriteOptions) -> Option<WriteError> {
    let request = expire(bench, expected, options);
    bench.write_of(request).unwrap().err()
}

fn has_key(bench: &mut Bench) -> bool {
    let read = bench.get("key");
    bench.read_of(read).unwrap().unwrap().is_some()
}

fn keep(net: &mut Net, node: NodeIndex, value: i64) -> Request {
    let request = net.call(node, |chord, cx| chord.set_ephemeral(cx, "key", &value.into(), TTL));
    (node, request.unwrap().unwrap())
}

fn hold(net: &mut Net, node: NodeIndex, value: i64) -> Request {
    let request = keep(net, node, value);
    net.run_for(SECOND);
    assert!(is_held(net, request));
    request
}

fn end(net: &mut Net, (node, request): Request) {
    net.call(node, |chord, cx| chord.unlock(cx, request));
    net.run_for(SECOND);
    assert_eq!(state(net, (node, request)), LockState::Ended);
}

fn state(net: &Net, (node, request): Request) -> LockState {
    net.chord(node).lock_state(request)
}

fn is_held(net: &Net, request: Request) -> bool {
    matches!(state(net, request), LockState::Held { .. })
}

fn value(net: &mut Net, node: NodeIndex) -> Option<i64> {
    net.get(node, "key").unwrap().map(|it| it.as_i64().unwrap())
}

/// A ring, and its members beginning with the owner of the key.
fn ring(members: usize, config: &ChordConfig) -> (Net, Vec<NodeIndex>) {
    let net = Net::settled(members, 1, config);
    let ring = net.ring_from("key");
    (net, ring)
}

#[test]
fn an_expiry_is_given_extended_and_removed() {
    let mut bench = Bench::new(available());
    bench.set("key", 1);
    for expected in [None, Some(1), None] {
        assert_eq!(error_of(&mut bench, expected, briefly()), None);
        bench.seconds(8);
    }
    assert_eq!(error_of(&mut bench, None, WriteOptions::new()), None);
    bench.seconds(20);
    assert!(has_key(&mut bench));
    assert_eq!(error_of(&mut bench, None, WriteOptions::new().expire_at(Time::from_secs(1))), None);
    assert!(!has_key(&mut bench));
}

#[test]
fn a_renewal_revives_no_key_and_leaves_another_value_alone() {
    let mut bench = Bench::new(available());
    assert_eq!(error_of(&mut bench, None, briefly()), Some(WriteError::Absent));
    assert_eq!(bench.chord().records().count(), 0);
    bench.call(|chord, cx| chord.set_with(cx, "key", &2.into(), briefly())).unwrap();
    bench.seconds(8);
    assert_eq!(error_of(&mut bench, Some(1), briefly()), Some(WriteError::Conflict));
    bench.seconds(2);
    assert_eq!(error_of(&mut bench, Some(2), briefly()), Some(WriteError::Conflict));
    assert_eq!(error_of(&mut bench, None, WriteOptions::new()), Some(WriteError::Absent));
    assert!(!has_key(&mut bench));
}

#[test]
fn locks_and_signed_records_get_no_expiry() {
    let mut bench = Bench::new(available());
    for key in [b"rs2p:lock/a".to_vec(), Signed::key(id(1), "a").to_vec()] {
        let refused = bench.call(|chord, cx| chord.expire(cx, &key, WriteOptions::new()));
        assert_eq!(refused, Err(Refusal::Invalid.into()));
        let refused = bench.call(|chord, cx| chord.set_ephemeral(cx, &key, &1.into(), TTL));
        assert_eq!(refused, Err(Refusal::Invalid.into()));
    }
}

#[test]
fn a_late_copy_of_a_renewal_changes_no_later_value() {
    let (mut bench, client) = Bench::with_client(available());
    bench.set("key", 1);
    let renewal = write("key", 1, 1, list![7, NIL, 5_000, true]);
    let first = bench.ask(client, renewal.clone());
    assert_eq!([&first[0], &first[1]], [&5.into(), &true.into()]);
    bench.set("key", 2);
    assert_eq!(bench.ask(client, renewal), first);
    bench.seconds(10);
    assert!(has_key(&mut bench));
}

#[test]
fn watches_report_the_beginning_and_the_end_of_an_ephemeral_key_but_no_renewal() {
    // Watches fetch the large value.
    for (config, bytes) in both_modes().into_iter().zip([1, 5_000]) {
        let (mut net, ring) = ring(3, &config);
        let watch = net.call(ring[2], |chord, cx| chord.watch(cx, "")).unwrap().unwrap();
        net.run_for(SECOND);
        let value = Value::from("x".repeat(bytes));
        let request = net.call(ring[1], |chord, cx| chord.set_ephemeral(cx, "key", &value, TTL));
        net.run_for(2 * TTL);
        assert!(net.chord(ring[0]).record(Table::HOME, "key").unwrap().version.counter >= 8);
        end(&mut net, (ring[1], request.unwrap().unwrap()));
        let events = net.call(ring[2], |chord, cx| chord.take_watched(cx, watch)).unwrap();
        let changes = events.into_iter().filter_map(|event| match event {
            WatchEvent::Changed(change, _) => Some(change.value),
            _ => None,
        });
        assert_eq!(Vec::from_iter(changes), [Some(value), None]);
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn an_ephemeral_key_outlives_its_owner_and_ends_with_its_holder() {
    for config in both_modes() {
        let (mut net, ring) = ring(5, &config);
        let holder = hold(&mut net, ring[3], 1);
        net.sim.crash(ring[0], Crash::Host);
        net.run_for(2 * TTL);
        assert!(is_held(&net, holder));
        net.sim.crash(ring[3], Crash::Host);
        net.run_for(TTL / 2);
        assert_eq!(value(&mut net, ring[1]), Some(1));
        // The holder was a replica, whose replacement is not an outage.
        net.run_for(TTL * 6 / 10);
        assert_eq!(value(&mut net, ring[1]), None);
    }
}

#[test]
fn another_member_continues_for_a_holder_whose_member_has_failed() {
    let (mut net, ring) = ring(3, &both_modes()[1]);
    hold(&mut net, ring[0], 1);
    net.sim.crash(ring[0], Crash::Process);
    for round in 0..4 {
        let node = ring[1 + round % 2];
        net.change(node, |chord, cx| chord.expire_if(cx, "key", &1.into(), briefly())).unwrap();
        net.run_for(TTL * 8 / 10);
    }
    net.run_for(TTL * 3 / 10);
    assert_eq!(value(&mut net, ring[1]), None);
}

#[test]
fn a_holder_neither_renews_nor_deletes_another_value() {
    let (mut net, ring) = ring(3, &both_modes()[1]);
    let unaware = hold(&mut net, ring[1], 1);
    net.set(ring[2], "key", 2).unwrap();
    assert!(is_held(&net, unaware));
    end(&mut net, unaware);
    assert_eq!(value(&mut net, ring[0]), Some(2));

    let replaced = hold(&mut net, ring[1], 1);
    net.set(ring[2], "key", 2).unwrap();
    net.run_for(TTL / 4);
    assert_eq!(state(&net, replaced), LockState::Lost);
    end(&mut net, replaced);

    let overwritten = hold(&mut net, ring[1], 1);
    net.set(ring[2], "key", 1).unwrap();
    net.run_for(TTL / 4);
    end(&mut net, overwritten);
    net.run_for(2 * TTL);
    assert_eq!(value(&mut net, ring[0]), Some(1));
}

#[test]
fn a_holder_that_was_cut_off_sets_its_key_again() {
    let (mut net, ring) = ring(3, &both_modes()[1]);
    let holder = hold(&mut net, ring[1], 1);
    let partition = net.sim.partition(&[ring[1]]);
    net.run_for(2 * TTL);
    assert_eq!(value(&mut net, ring[0]), None);
    net.sim.heal(partition);
    net.run_for(2 * TTL);
    assert!(is_held(&net, holder));
    assert_eq!(value(&mut net, ring[0]), Some(1));
}

#[test]
fn a_registration_gets_a_whole_time_to_live_when_the_majority_returns() {
    // The first outage begins just before the expiry.
    for age in [TTL * 6 / 10, SECOND] {
        let (mut net, ring) = ring(3, &both_modes()[1]);
        let (node, request) = hold(&mut net, ring[1], 1);
        net.call(node, |chord, cx| chord.abandon_lock(cx, request));
        net.run_for(age);
        let partitions = [ring[0], ring[1]].map(|node| net.sim.partition(&[node]));
        net.run_for(2 * TTL);
        for partition in partitions {
            net.sim.heal(partition);
        }
        net.run_for(TTL * 9 / 10);
        assert_eq!(value(&mut net, ring[2]), Some(1));
        net.run_for(2 * TTL);
        assert_eq!(value(&mut net, ring[2]), None);
    }
}

/// Crashes the owner of the key, and starts it again with its disk after a second. Then half of the time to live passes.
fn restart_owner(net: &mut Net, config: &ChordConfig) {
    let owner = net.ring_from("key")[0];
    let disk = net.snapshot(owner);
    net.sim.crash(owner, Crash::Process);
    net.run_for(SECOND);
    net.restart(owner, config, &disk);
    net.run_for(TTL / 2);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn restarts_end_no_registration_of_a_running_holder_and_do_not_keep_that_of_a_dead_one() {
    for config in both_modes() {
        let (mut net, ring) = ring(4, &config);
        let (node, request) = hold(&mut net, ring[3], 1);
        for _ in 0..10 {
            restart_owner(&mut net, &config);
            assert_eq!(value(&mut net, node), Some(1));
        }
        net.call(node, |chord, cx| chord.abandon_lock(cx, request));
        let end = net.sim.elapsed() + 3 * TTL;
        while net.sim.elapsed() < end {
            restart_owner(&mut net, &config);
        }
        assert_eq!(value(&mut net, node), None, "{:?}", config.partition);
    }
}

#[test]
fn a_second_outage_leaves_a_registration_the_rest_of_its_time_to_live() {
    let (mut net, ring) = ring(3, &both_modes()[1]);
    let (node, request) = hold(&mut net, ring[1], 1);
    net.call(node, |chord, cx| chord.abandon_lock(cx, request));
    for served in [TTL / 2, TTL * 4 / 10] {
        let partitions = [ring[0], ring[1]].map(|node| net.sim.partition(&[node]));
        net.run_for(2 * TTL);
        for partition in partitions {
            net.sim.heal(partition);
        }
        net.run_for(served);
        assert_eq!(value(&mut net, ring[2]), Some(1));
    }
}

#[test]
fn the_last_request_of_a_node_deletes_a_key_also_if_it_is_cancelled_but_not_if_abandoned() {
    let (mut net, ring) = ring(3, &both_modes()[1]);
    let [first, second] = [(); 2].map(|()| hold(&mut net, ring[1], 1));
    end(&mut net, first);
    assert_eq!(value(&mut net, ring[0]), Some(1));
    end(&mut net, second);
    assert_eq!(value(&mut net, ring[0]), None);

    let cancelled = keep(&mut net, ring[1], 1);
    end(&mut net, cancelled);
    assert_eq!(value(&mut net, ring[0]), None);

    let (node, request) = hold(&mut net, ring[1], 1);
    net.call(node, |chord, cx| chord.abandon_lock(cx, request));
    net.run_for(TTL * 8 / 10);
    assert_eq!(value(&mut net, ring[0]), Some(1));
    net.run_for(TTL * 3 / 10);
    assert_eq!(value(&mut net, ring[0]), None);
    assert_eq!(net.chord(node).status().operations, 0);
}

#[test]
fn a_time_to_live_that_is_shorter_than_the_round_trips_is_an_error() {
    let latency = Latency::uniform(SECOND / 4, SECOND / 4);
    let mut net = Net::within(2, Network { latency, ..Network::default() });
    let [_, client] = [true, false].map(|joins| net.join(&ChordConfig { joins, ..available() }));
    net.run_for(5 * SECOND);
    let request = net.call(client, |chord, cx| chord.set_ephemeral(cx, "key", &1.into(), SECOND));
    net.run_for(5 * SECOND);
    let state = state(&net, (client, request.unwrap().unwrap()));
    assert!(matches!(
        state,
        LockState::Failed(LockError::Write(WriteError::NotAcknowledged { .. }))
    ));
}

#[test]
fn ephemeral_keys_of_a_node_are_limited() {
    let mut bench = Bench::new(ChordConfig { joins: false, ..available() });
    let accepted = bench.call(|chord, cx| {
        (0..5_000).take_while(|_| chord.set_ephemeral(cx, "key", &1.into(), TTL).is_ok()).count()
    });
    assert_eq!(accepted, 4_096);
}
