//! Announcements and lists of keys.

use rs2p_chord::ChordEvent;
use rs2p_wire::{SubFlag, Value};

use crate::legacy::bench::{Bench, Kind, layouts, notify};

#[test]
fn keys_are_announced_only_while_the_network_has_legacy_peers() {
    let mut bench = Bench::member();
    let client = bench.rs2p_client(50);
    bench.set("before", 1);
    let peer = bench.join(Kind::Py2p);
    bench.set("during", 1);
    bench.leave(peer);
    bench.seconds(130);
    bench.set("after", 1);
    bench.broadcast(client, &[SubFlag::Notify.into(), 120.into()]);
    bench.set("elsewhere", 1);
    let expected =
        [[120.into()], [Value::Binary("during".into())], [Value::Binary("elsewhere".into())]];
    assert_eq!(bench.payloads(client, SubFlag::Notify), expected);
    let late = bench.rs2p_client(51);
    assert_eq!(bench.payloads(late, SubFlag::Notify), [[120.into()]]);
}

#[test]
fn an_announced_key_is_listed_until_it_is_deleted_and_does_not_reappear() {
    let mut bench = Bench::member();
    let peer = bench.storing(Kind::Py2p);
    for (key, _) in layouts() {
        for (value, count) in [(1.into(), 1), (Value::Nil, 0)] {
            bench.user_writes(peer, &key, &value);
            bench.broadcast(peer, &notify(&key, value.is_nil()));
            assert_eq!(bench.keys(), vec![key.clone(); count]);
        }
        bench.whisper(peer, &notify(&key, false));
        bench.broadcast(peer, &notify(&key, false));
        assert!(bench.keys().is_empty());
    }
}

#[test]
fn repeated_announcements_emit_one_event() {
    let mut bench = Bench::member();
    let peer = bench.join(Kind::Js2p);
    bench.clear();
    for is_deleted in [false, false, true, true] {
        bench.broadcast(peer, &notify("key", is_deleted));
    }
    assert!(matches!(
        bench.chord_events()[..],
        [ChordEvent::Add { .. }, ChordEvent::Delete { .. }]
    ));
}

#[test]
fn js2p_does_not_receive_the_deletion_of_a_key_that_was_announced_as_text() {
    let mut bench = Bench::member();
    let peers = [bench.join(Kind::Js2p), bench.join(Kind::Py2p)];
    bench.user_writes(peers[0], "key", &1.into());
    bench.broadcast(peers[0], &[SubFlag::Notify.into(), "key".into()]);
    bench.clear();
    bench.del("key").unwrap();
    assert_eq!(peers.map(|peer| bench.payloads(peer, SubFlag::Notify).len()), [0, 1]);
}

#[test]
fn a_subscription_does_not_repeat_announcements() {
    let mut bench = Bench::member();
    // The bench runs the node twice.
    let mut subscriptions = Vec::new();
    bench.call(|chord, cx| subscriptions.push(chord.subscribe_keys(cx)));
    let mut events = Vec::new();
    for (key, has_legacy_peer) in [("before", false), ("meanwhile", true)] {
        has_legacy_peer.then(|| bench.join(Kind::Py2p));
        bench.clear();
        bench.set(key, 1);
        bench.del(key).unwrap();
        events.extend(bench.chord_events().into_iter().filter_map(|event| match event {
            ChordEvent::Add { key } => Some((key, true)),
            ChordEvent::Delete { key } => Some((key, false)),
            _ => None,
        }));
    }
    let expected = [("before", true), ("before", false), ("meanwhile", true), ("meanwhile", false)];
    assert_eq!(events, expected.map(|(key, is_new)| (key.into(), is_new)));
}
