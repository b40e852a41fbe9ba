//! Messages that make no sense are counted, and change nothing.

use std::time::Duration;

use rs2p_base::LinkId;
use rs2p_sync::SyncConfig;
use rs2p_wire::{SubFlag, Value};

use crate::sync::bench::{
    ASK, BEGIN, Bench, HASHES, Kind, LEASES, RECORDS, STATE, TICK, id, records, state, tick,
};

/// A node with so many keys, and a peer to which everything has been said.
fn with_keys(count: usize) -> (Bench, LinkId) {
    let (mut bench, peer) = Bench::with(Kind::Rs2p);
    for number in 0..count {
        bench.set(&format!("key {number}"), number as u64);
    }
    bench.clear();
    (bench, peer)
}

/// A question about parts: the first position, the number of digits, and the known hashes.
pub(crate) fn ask(number: u64, parts: &[(u64, u8, Option<&[u8]>)]) -> Vec<Value> {
    let mut payload = vec![ASK.into(), number.into()];
    for (start, depth, known) in parts {
        let known = known.map_or(Value::Nil, |known| Value::Binary(known.to_vec()));
        payload.extend([(*start).into(), (*depth).into(), known]);
    }
    payload
}

#[test]
fn a_comparison_between_two_is_not_taken_as_a_broadcast() {
    let (mut bench, peer) = with_keys(3);
    let other = bench.join(Kind::Rs2p);
    bench.clear();
    let before = bench.status().counts.malformed;
    for payload in [state(0, 1, true), ask(1, &[(0, 0, None)]), vec![HASHES.into()]] {
        bench.relay(peer, (id(9), rs2p_wire::IdEncoding::Bin), 0, &payload);
    }
    for peer in [peer, other] {
        for flag in [STATE, ASK, HASHES, RECORDS] {
            assert!(bench.received(peer, flag).is_empty());
        }
    }
    assert_eq!(bench.status().counts.malformed, before + 3);
}

#[test]
fn a_peer_that_repeats_itself_does_not_keep_a_node_from_the_others() {
    let (mut bench, liar) = with_keys(3);
    let honest = bench.join(Kind::Rs2p);
    bench.clear();
    let time = bench.time(0);
    for _ in 0..50 {
        bench.whisper(liar, &records("same", 1, [TICK, time, 3_600]));
        bench.run_for(Duration::from_millis(100));
    }
    // The first of them can be new to the others.
    assert!(!bench.received(honest, STATE).is_empty());
}

#[test]
fn a_peer_that_always_differs_does_not_keep_a_node_from_the_others() {
    let (mut bench, liar) = with_keys(3);
    let mut other = Bench::at(bench.now(), id(2), SyncConfig::default(), Default::default());
    let from = other.join_as(id(100), Kind::Rs2p);
    other.set("honest", 1);
    let honest = bench.join_as(id(2), Kind::Rs2p);
    for round in 0..100_u64 {
        // It answers each question by describing other parts that differ.
        bench.whisper(liar, &state(0, round as u8, false));
        for question in bench.payloads(liar, ASK) {
            let mut bytes = vec![0; 9];
            bytes.extend([round as u8; 256]);
            bench.whisper(liar, &[HASHES.into(), Value::Binary(bytes)]);
            bench.whisper(liar, &state(question[0].as_u64().unwrap(), round as u8, false));
        }
        for _ in 0..3 {
            bench.said(honest).into_iter().for_each(|it| other.send(from, it));
            other.said(from).into_iter().for_each(|it| bench.send(honest, it));
        }
        bench.run_for(Duration::from_millis(500));
        other.run_for(Duration::from_millis(500));
    }
    assert_eq!(bench.value("honest").as_deref(), Some("1"));
}

#[test]
fn answers_that_a_peer_does_not_read_are_limited() {
    let (mut bench, peer) = with_keys(500);
    bench.pause(peer);
    let parts: Vec<_> = (0..256).map(|_| (0, 0, Some(&[][..]))).collect();
    for number in 0..200 {
        bench.whisper(peer, &ask(number, &parts));
        bench.whisper(peer, &ask(number, &[(0, 0, None)]));
    }
    assert!(bench.unread_bytes(peer) < 1 << 20, "{} bytes wait", bench.unread_bytes(peer));
    assert!(bench.status().counts.malformed > 250, "the other questions are not kept");
    // It does not read, and so loses its link.
    bench.seconds(30);
    assert!(bench.is_closed(peer) || bench.unread_bytes(peer) < 256 << 10);
}

#[test]
fn what_makes_no_sense_is_counted_and_changes_nothing() {
    let (mut bench, peer) = with_keys(3);
    let now = BEGIN;
    let binary = |bytes: &[u8]| Value::Binary(bytes.to_vec());
    let owner = Value::Array(vec![binary(id(9).to_string().as_bytes())]);
    let many: Vec<_> = (0..257).map(|_| (0, 0, None)).collect();
    let changed = |at: usize, value: Value| {
        let mut payload = records("k", 1, [TICK, now, 3_600]);
        payload[at] = value;
        payload
    };
    let nonsense: Vec<Vec<Value>> = vec![
        vec![STATE.into()],
        vec![STATE.into(), 0.into(), binary(&[0; 15]), true.into(), true.into()],
        vec![STATE.into(), 0.into(), binary(&[0; 16]), 1.into(), true.into()],
        vec![ASK.into()],
        vec![ASK.into(), 1.into(), 0.into()],
        ask(1, &[(1, 0, None)]),
        ask(1, &[(0, 17, None)]),
        ask(1, &[(0, 0, Some(&[0; 15]))]),
        ask(1, &[(0, 0, Some(&[0; 16 * 4_097]))]),
        ask(1, &many),
        vec![HASHES.into()],
        vec![HASHES.into(), binary(&[0; 264])],
        vec![HASHES.into(), binary(&vec![0; 265 * 257])],
        vec![RECORDS.into()],
        vec![RECORDS.into(), Value::Array(vec![binary(&[b'x'; 129])])],
        vec![RECORDS.into(), owner, binary(b"k")],
        changed(2, 7.into()),
        changed(4, 1.into()),
        changed(5, "x".into()),
        changed(6, binary(&[0; 95])),
        // Versions that are too short, too long, and have unknown flags.
        changed(5, binary(&[0; 24])),
        changed(5, binary(&[0; 26])),
        changed(5, binary(&[[0; 24].as_slice(), &[64]].concat())),
        // Leases that do not exist.
        records("k", 1, [TICK, now, 0]),
        records("k", Value::Nil, [TICK, now, u32::MAX.into()]),
        vec![LEASES.into(), 0.into()],
        vec![SubFlag::Store.into()],
        vec![SubFlag::Store.into(), binary(b"k")],
        vec![SubFlag::Store.into(), 5.into(), 1.into()],
        vec![SubFlag::Store.into(), binary(b"k"), 1.into(), binary(b"x")],
        vec![SubFlag::Store.into(), binary(b"k"), 1.into(), 5.into(), 5.into()],
        vec![SubFlag::Store.into(), binary(b"k"), 1.into(), binary(b"x"), "y".into()],
        vec![SubFlag::Store.into(), binary(b"k"), Value::Nil, binary(b"x"), 5.into()],
        vec![SubFlag::Store.into(), binary(b"k"), 1.into(), binary(&[b'x'; 129]), 5.into()],
        vec![SubFlag::Delta.into(), binary(b"k")],
        vec![SubFlag::Delta.into(), binary(b"k"), 5.into()],
        vec![SubFlag::Delta.into(), 5.into(), Value::Map(vec![])],
    ];
    for (number, payload) in nonsense.iter().enumerate() {
        bench.whisper(peer, payload);
        let malformed = bench.status().counts.malformed;
        assert_eq!(malformed, number as u64 + 1, "{payload:?}");
    }
    assert_eq!(bench.sync().len(), 3);
    assert!(bench.updates().is_empty());
    assert!(!bench.is_closed(peer));
}

#[test]
fn a_write_from_the_future_is_refused_and_counted_and_so_is_a_tick_from_there() {
    let (mut bench, peer) = Bench::with(Kind::Rs2p);
    let latest = BEGIN + SyncConfig::default().max_ahead.as_secs();
    let highest = tick(latest + 1) - 1;
    bench.whisper(peer, &records("k", 1, [TICK, latest, 3_600]));
    bench.whisper(peer, &records("l", 1, [highest, BEGIN, 3_600]));
    assert_eq!(bench.sync().len(), 2);
    bench.whisper(peer, &records("m", 1, [TICK, latest + 1, 3_600]));
    bench.whisper(peer, &records("n", 1, [highest + 1, BEGIN, 3_600]));
    bench.whisper(peer, &records("n", Value::Nil, [u64::MAX, BEGIN, 3_600]));
    assert_eq!((bench.sync().len(), bench.status().counts.ahead), (2, 3));
    // Nobody can block a key by the highest tick for longer than a second.
    bench
        .call(|sync, cx| sync.set_with(cx, "l", 2, &rs2p_sync::WriteOptions::new().force()))
        .unwrap();
    assert_eq!(bench.value("l").as_deref(), Some("2"));
    let mut other = Bench::new(SyncConfig::default());
    let from = other.join(Kind::Rs2p);
    other.whisper(from, &records("l", 1, [highest, BEGIN, 3_600]));
    other.seconds(1);
    bench.received(peer, SubFlag::Store).into_iter().for_each(|write| other.send(from, write));
    assert_eq!(other.value("l").as_deref(), Some("2"));
}
