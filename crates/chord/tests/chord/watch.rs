//! Watches, and the events for new and deleted keys.

use std::collections::{BTreeMap, BTreeSet};

use rs2p_base::RequestId;
use rs2p_chord::cause::ReadError;
use rs2p_chord::{Chord, ChordConfig, ChordEvent, Partition, WatchEvent};
use rs2p_simnet::{Crash, NodeIndex};
use rs2p_wire::Value;

use crate::chord::available;
use crate::chord::network::{ChordNet as _, Net, SECOND, both_modes};

/// The reader of a watch.
struct Reader {
    node: NodeIndex,
    watch: RequestId,
}

impl Reader {
    fn new(net: &mut Net, node: NodeIndex, prefix: &str) -> Self {
        Self { node, watch: net.call(node, |chord, cx| chord.watch(cx, prefix)).unwrap().unwrap() }
    }

    fn take(&self, net: &mut Net) -> Vec<WatchEvent> {
        net.call(self.node, |chord, cx| chord.take_watched(cx, self.watch)).unwrap()
    }

    /// The events of the next second, as text.
    fn lines(&self, net: &mut Net) -> Vec<String> {
        net.run_for(SECOND);
        let line = |event| match event {
            WatchEvent::Current(it, _) => format!("has {} {}", text(&it.key), it.value.unwrap()),
            WatchEvent::Changed(it, _) => match it.value {
                Some(value) => format!("set {} {value}", text(&it.key)),
                None => format!("del {}", text(&it.key)),
            },
            WatchEvent::CaughtUp => "caught up".to_owned(),
            WatchEvent::Stalled { reason } => reason,
            other => format!("{other:?}"),
        };
        self.take(net).into_iter().map(line).collect()
    }

    /// Applies the waiting events to a copy. Values begin with a number that only rises.
    fn apply(&self, net: &mut Net, copy: &mut BTreeMap<String, (u64, bool)>) -> usize {
        let events = self.take(net);
        for event in &events {
            if let WatchEvent::Current(change, _) | WatchEvent::Changed(change, _) = event {
                let (last, is_present) = copy.entry(text(&change.key)).or_default();
                let number = change.value.as_ref().map_or(*last, number);
                assert!(number >= *last, "{change:?} after {last}, seed {}", net.sim.seed());
                (*last, *is_present) = (number, change.value.is_some());
            }
        }
        events.len()
    }
}

fn text(key: &[u8]) -> String {
    String::from_utf8_lossy(key).into_owned()
}

fn padded(number: u64, bytes: usize) -> Value {
    Value::Array(vec![number.into(), Value::Binary(vec![0; bytes])])
}

fn number(value: &Value) -> u64 {
    value[0].as_u64().unwrap()
}

fn present(copy: &BTreeMap<String, (u64, bool)>) -> BTreeMap<String, u64> {
    copy.iter().filter(|(_, it)| it.1).map(|(key, it)| (key.clone(), it.0)).collect()
}

fn client(net: &mut Net, config: &ChordConfig) -> NodeIndex {
    let client = net.join(&ChordConfig { joins: false, ..config.clone() });
    net.run_for(2 * SECOND);
    client
}

fn delete(net: &mut Net, node: NodeIndex, key: &str) {
    net.change(node, |chord, cx| chord.del(cx, key)).unwrap();
}

/// What a node has emitted: `+key` and `-key`.
fn key_events(net: &Net, node: NodeIndex) -> Vec<String> {
    let line = |event: &ChordEvent| match event {
        ChordEvent::Add { key } => Some(format!("+{}", text(key))),
        ChordEvent::Delete { key } => Some(format!("-{}", text(key))),
        ChordEvent::Unsubscribed { reason } => Some(reason.clone()),
        _ => None,
    };
    net.events.iter().filter(|it| it.0 == node).filter_map(|it| line(&it.1)).collect()
}

#[test]
fn members_and_clients_that_subscribe_emit_each_new_and_deleted_key_once() {
    for config in both_modes() {
        let mut net = Net::settled(4, 1, &config);
        let (ring, client) = (net.ring(), client(&mut net, &config));
        net.set(ring[0], "old", 1).unwrap();
        let _subscriptions =
            [ring[0], ring[0], client].map(|it| net.call(it, Chord::subscribe_keys));
        net.run_for(SECOND);
        assert_eq!(net.chord(client).watch_started(None), Some(Ok(())));
        net.set(ring[1], "old", 2).unwrap();
        // Faster than a subscriber can ask.
        net.call(ring[1], |chord, cx| {
            chord.set(cx, "brief", &1.into()).unwrap();
            chord.set(cx, "brief", &2.into()).unwrap();
            chord.del(cx, "brief").unwrap();
            chord.del(cx, "brief").unwrap();
        });
        net.run_for(3 * SECOND);
        delete(&mut net, ring[2], "old");
        net.set(ring[3], "old", 3).unwrap();
        net.run_for(20 * SECOND);
        for node in [ring[0], client] {
            assert_eq!(key_events(&net, node), ["+brief", "-brief", "-old", "+old"]);
        }
        assert!(key_events(&net, ring[1]).is_empty());
    }
}

#[test]
fn owners_serve_nothing_once_the_subscribers_are_gone() {
    let config = available();
    let mut net = Net::settled(3, 2, &config);
    let (ring, client) = (net.ring(), client(&mut net, &config));
    let served_in_a_minute = |net: &mut Net| {
        let served = |net: &Net| ring.iter().map(|it| net.chord(*it).status().counts.served).sum();
        let before: u64 = served(net);
        net.run_for(60 * SECOND);
        served(net) - before
    };
    assert_eq!(served_in_a_minute(&mut net), 0);
    let keys = net.call(ring[0], Chord::subscribe_keys);
    let reader = Reader::new(&mut net, ring[1], "");
    Reader::new(&mut net, client, "");
    net.run_for(SECOND);
    // Three subscriptions in four parts each, and twelve heartbeats.
    let idle = served_in_a_minute(&mut net);
    assert!((100..200).contains(&idle), "{idle}");
    drop(keys);
    net.call(reader.node, |chord, _| chord.unwatch(reader.watch));
    net.sim.crash(client, Crash::Process);
    net.run_for(15 * SECOND);
    assert_eq!(served_in_a_minute(&mut net), 0);
}

#[test]
fn a_watch_reports_the_current_values_and_then_each_applied_write_of_its_keys() {
    for config in both_modes() {
        let mut net = Net::settled(3, 3, &config);
        let (node, client) = (net.ring()[0], client(&mut net, &config));
        net.set(node, "a/1", 1).unwrap();
        net.set(node, "b/1", 1).unwrap();
        let reader = Reader::new(&mut net, client, "a/");
        assert_eq!(reader.lines(&mut net), ["has a/1 1", "caught up"]);
        net.call(node, |chord, cx| {
            for value in [2, 3, 3] {
                chord.set(cx, "a/1", &value.into()).unwrap();
            }
            chord.compare_and_set(cx, "a/1", Some(&9.into()), Some(&4.into())).unwrap();
            chord.del(cx, "a/1").unwrap();
            chord.del(cx, "a/absent").unwrap();
            chord.set(cx, "b/1", &2.into()).unwrap();
        });
        net.run_for(3 * SECOND);
        assert_eq!(reader.lines(&mut net), ["set a/1 2", "set a/1 3", "set a/1 3", "del a/1"]);
        let large = "x".repeat(100_000);
        net.set(node, "a/large", &*large).unwrap();
        assert_eq!(reader.lines(&mut net), [format!("set a/large \"{large}\"")]);
    }
}

#[test]
fn a_watch_of_changes_fetches_and_reports_no_earlier_value() {
    let config = &both_modes()[1];
    let mut net = Net::settled(3, 9, config);
    let node = net.ring()[0];
    net.fill(100);
    let served =
        |net: &Net| net.ring().iter().map(|it| net.chord(*it).status().counts.served).sum();
    let before: u64 = served(&net);
    let watch = net.call(node, |chord, cx| chord.watch_changes(cx, "")).unwrap().unwrap();
    let reader = Reader { node, watch };
    assert_eq!(reader.lines(&mut net), ["caught up"]);
    assert!(served(&net) - before < 20);
    net.change(node, |chord, cx| chord.compare_and_set(cx, "key 1", None, None)).unwrap_err();
    net.join(config);
    net.run_for(10 * SECOND);
    net.expect_all(100);
    net.set(node, "key 2", 2).unwrap();
    let mut lines = reader.lines(&mut net);
    lines.retain(|line| line != "caught up");
    assert_eq!(lines, ["set key 2 2"]);
}

#[test]
fn a_new_owner_repeats_no_value_and_no_key() {
    let mut net = Net::settled(4, 4, &both_modes()[1]);
    let ring = net.ring();
    net.fill(40);
    let reader = Reader::new(&mut net, ring[0], "");
    let _keys = net.call(ring[0], Chord::subscribe_keys);
    assert_eq!(reader.lines(&mut net).len(), 41);
    net.sim.crash(ring[2], Crash::Process);
    net.run_for(5 * SECOND);
    net.join(&both_modes()[1]);
    net.run_for(10 * SECOND);
    net.expect_all(40);
    assert_eq!(BTreeSet::from_iter(reader.lines(&mut net)), ["caught up".to_owned()].into());
    assert!(key_events(&net, ring[0]).is_empty());
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn subscribers_end_with_the_last_values_while_members_join_fail_restart_and_leave() {
    for (seed, config) in (10..).zip(&both_modes()) {
        let mut net = Net::settled(5, seed, config);
        let ring = net.ring();
        let nodes = [ring[0], client(&mut net, config)];
        let _keys = nodes.map(|node| net.call(node, Chord::subscribe_keys));
        net.run_for(SECOND);
        let mut readers = nodes.map(|it| (Reader::new(&mut net, it, "k"), BTreeMap::new()));
        let mut disk = None;
        for step in 0..600 {
            match step {
                20 => drop(net.join(config)),
                120 => {
                    disk = Some(net.snapshot(ring[2]));
                    net.sim.crash(ring[2], Crash::Process);
                }
                220 => net.restart(ring[2], config, disk.as_ref().unwrap()),
                320 => assert!(net.sim.pause(ring[3])),
                420 => drop(net.sim.resume(ring[3])),
                590 => drop(net.call(ring[4], Chord::unjoin)),
                _ => {}
            }
            // Later keys are written less often, so that a missed write stays missed.
            let key = format!("k{}", step / 10 + step % 7);
            let value = padded(step, if step % 3 == 0 { 5_000 } else { 0 });
            let write = |chord: &mut Chord, cx: &mut rs2p_mesh::Context<'_, Chord>| {
                if step % 5 == 4 { chord.del(cx, key) } else { chord.set(cx, key, &value) }
            };
            net.call(ring[1], write).unwrap().unwrap();
            net.run_for(SECOND / 20);
            for (reader, copy) in &mut readers {
                reader.apply(&mut net, copy);
            }
        }
        net.run_for(30 * SECOND);
        let read = |key: String| Some((key.clone(), number(&net.get(ring[1], &key).unwrap()?)));
        let stored: BTreeMap<_, _> = (0..70).map(|it| format!("k{it}")).filter_map(read).collect();
        assert!(stored.len() > 40);
        for (reader, copy) in &mut readers {
            reader.apply(&mut net, copy);
            assert_eq!(present(copy), stored, "seed {seed}");
            let mut keys = BTreeSet::new();
            for event in key_events(&net, reader.node) {
                let (sign, key) = event.split_at(1);
                let is_new =
                    if sign == "+" { keys.insert(key.to_owned()) } else { keys.remove(key) };
                assert!(is_new, "{event} is repeated, seed {seed}");
            }
            assert!(keys.iter().eq(stored.keys()), "seed {seed}");
        }
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_slow_reader_delays_no_write_and_gets_the_last_values() {
    let config = available();
    let mut net = Net::settled(1, 5, &config);
    let (node, client) = (net.ring()[0], client(&mut net, &config));
    let (reader, mut copy) = (Reader::new(&mut net, client, ""), BTreeMap::new());
    net.set(node, "gone", padded(0, 0)).unwrap();
    net.run_for(SECOND);
    // More than the queue of the reader and the journal of the owner hold.
    for round in 1..=3 {
        for key in 0..700 {
            let value = padded(round, 4_000);
            net.call(node, |chord, cx| chord.set(cx, format!("k{key}"), &value)).unwrap().unwrap();
            net.run_for(SECOND / 500);
        }
        if round == 1 {
            delete(&mut net, node, "gone");
        }
    }
    assert_eq!(net.chord(node).status().operations, 0);
    let waiting = reader.apply(&mut net, &mut copy);
    assert!((200..300).contains(&waiting), "{waiting}");
    for _ in 0..10 {
        net.run_for(SECOND);
        reader.apply(&mut net, &mut copy);
    }
    assert_eq!(present(&copy), (0..700).map(|key| (format!("k{key}"), 3)).collect());
}

#[test]
fn a_watch_reports_an_owner_without_a_majority_and_none_of_its_writes() {
    let config = ChordConfig { partition: Partition::Consistency, ..ChordConfig::default() };
    let mut net = Net::settled(3, 6, &config);
    let ring = net.ring_from("key");
    let reader = Reader::new(&mut net, ring[0], "");
    assert_eq!(reader.lines(&mut net), ["caught up"]);
    let partition = net.sim.partition(&ring[..1]);
    assert!(net.set(ring[0], "key", 1).is_err());
    net.run_for(20 * SECOND);
    net.set(ring[1], "key", 2).unwrap();
    let lines = reader.lines(&mut net);
    assert!(matches!(&lines[..], [it] if it.contains("does not answer")), "{lines:?}");
    let late = Reader::new(&mut net, ring[0], "");
    net.run_for(11 * SECOND);
    let started = net.chord(ring[0]).watch_started(Some(late.watch));
    assert!(matches!(started, Some(Err(ReadError::Unavailable { .. }))), "{started:?}");
    net.sim.heal(partition);
    net.run_for(60 * SECOND);
    let mut lines = reader.lines(&mut net);
    assert_eq!(lines.last().unwrap(), "caught up");
    lines.retain(|line| line.starts_with("set"));
    assert_eq!(lines, ["set key 2"]);
    assert_eq!(net.chord(ring[0]).watch_started(Some(late.watch)), Some(Ok(())));
}

#[test]
fn a_subscription_with_too_many_keys_ends_and_reports_that() {
    let mut net = Net::settled(2, 7, &ChordConfig { max_keys: Some(10), ..available() });
    let node = net.ring()[0];
    let [all, some] = ["", "key 1"].map(|prefix| Reader::new(&mut net, node, prefix));
    let _keys = net.call(node, Chord::subscribe_keys);
    net.run_for(SECOND);
    net.fill(12);
    assert!(all.lines(&mut net).last().unwrap().contains("more than 10 keys"));
    assert!(key_events(&net, node).last().unwrap().contains("more than 10 keys"));
    assert_eq!(
        some.lines(&mut net),
        ["caught up", "set key 1 1", "set key 10 10", "set key 11 11"]
    );
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn an_owner_holds_a_limited_number_of_requests_and_still_serves_all_watches() {
    let config = available();
    let mut net = Net::settled(1, 8, &config);
    let (node, mut readers) = (net.ring()[0], Vec::new());
    for client in [(); 9].map(|()| client(&mut net, &config)) {
        assert_eq!(net.chord(node).status().counts.refused, 0);
        readers.extend((0..256).map(|_| Reader::new(&mut net, client, "")));
        let refused = net.call(client, |chord, cx| chord.watch(cx, "")).unwrap();
        assert_eq!(refused, Err(ReadError::TooManyWatches { limit: 256 }));
        net.run_for(SECOND / 2);
    }
    assert!(net.chord(node).status().counts.refused > 0);
    net.set(node, "key", 1).unwrap();
    net.run_for(SECOND);
    assert!(readers.iter().all(|reader| reader.take(&mut net).len() == 2));
}

#[test]
fn sets_of_one_key_share_rounds_and_each_has_its_version_and_its_event() {
    for config in both_modes() {
        let mut net = Net::settled(3, 1, &config);
        let node = net.ring_from("key")[1];
        let reader = Reader::new(&mut net, node, "");
        assert_eq!(reader.lines(&mut net), ["caught up"]);
        let begin = net.sim.elapsed();
        net.set(node, "key", 0).unwrap();
        let (round, begin) = (net.sim.elapsed() - begin, net.sim.elapsed());
        let mut write = |value: u64| {
            let request = net.call(node, |chord, cx| match value {
                100 => chord.del(cx, "key"),
                _ => chord.set(cx, "key", &value.into()),
            });
            request.unwrap().unwrap()
        };
        for (counter, request) in (2..).zip(Vec::from_iter((1..200).map(&mut write))) {
            assert_eq!(net.acknowledged(node, request).unwrap().version.counter, counter);
        }
        assert!(net.sim.elapsed() - begin < 20 * round);
        let line =
            |value| if value == 100 { "del key".to_owned() } else { format!("set key {value}") };
        assert_eq!(reader.lines(&mut net), Vec::from_iter((0..200).map(line)));
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_watch_reports_a_write_only_when_a_disk_has_it() {
    let (mut net, members) = crate::chord::disks::ring(3, 1, &available());
    net.set(members[0], "key", 1).unwrap();
    let reader = Reader::new(&mut net, members[1], "");
    assert_eq!(reader.lines(&mut net), ["has key 1", "caught up"]);
    net.disks.values_mut().for_each(|disk| disk.is_full = true);
    assert!(net.set(members[0], "key", 2).is_err());
    net.run_for(20 * SECOND);
    let lines = reader.lines(&mut net);
    assert!(!lines.iter().any(|it| it.contains("key 2")), "{lines:?}");
    net.disks.values_mut().for_each(|disk| disk.is_full = false);
    net.run_for(20 * SECOND);
    let lines = reader.lines(&mut net);
    assert!(lines.iter().any(|it| it == "set key 2"), "{lines:?}");
}
