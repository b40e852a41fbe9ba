//! Each fixed threshold of size or time has a test that crosses it. The swarm draws those that can be configured.
//!
//! | module | thresholds | crossed in |
//! | --- | --- | --- |
//! | `catch_up` | `PAUSE`, `BEGINS` | `catch_up` |
//! | `clock_repair`, `jumps` | `CLOCK_IS_SET`, `SEARCH`, `TOLERATED`, `HOLD` | `clock_repair`, `expiry` |
//! | `compare/answering` | `LONGEST_CHECK`, `BETWEEN_CHECKS` | here |
//! | `compare/answers` | `MAX_RECORDS`, `MAX_LOOKED_AT`; `MAX_ANSWERS` | `compare`, `whole_updates`; `nonsense` |
//! | `compare/changes` | `MAX_COPIES` | here |
//! | `compare/fetch` | `SMALL`; `QUIET`, `TIMEOUT`, `LONGEST_TURN` | `compare`; `nonsense`, `whole_updates` |
//! | `compare/fetch` | `MAX_WAITING`, `MAX_DESCRIBED`, `max_staged` of several fetches | here |
//! | `compare/history` | `STUCK`; `LONGEST_PAUSE` | `room`; here |
//! | `compare/in_flight` | `LULL`; `MAX_FETCHED` | `agreement`; here |
//! | `compare/probes` | `MAX_PROBES` | `withheld` |
//! | `compare/staged`, `horizon`, `order` | all | their unit tests, and those of `table` |
//! | `journal`, `replica/persist` | `BATCH`; `BATCH_BYTES` | `tests/large.rs`; here |
//! | `leases`, `socket/leases` | `SMALL_VALUE`; `MAX_LEASES`, `MAX_UNSAVED` | `leases`; here |
//! | `legacy/repeat` | `MAX_DELETED` | here |
//! | `messages` | `MAX_PARTS`, `MAX_KNOWN` | `nonsense` |
//! | `owner` | `MAX_LEN`; `KEPT` | `nonsense`; here |
//! | `record/proof`, `store/signing` | `MAX_SHARING`, a half of `max_bytes` | `shared_signatures` |
//! | `store` | `EVENTS_IN_STEP`, `EVENTS_AT_ONCE` | `whole_updates` |
//! | `replica/export`, `replica/withheld`, `watch` | their pages, `OFFERED_AT_ONCE`, `QUEUED_BYTES` | here |
//! | `catch_up/joining`, `socket/closing` | all | `tests/readiness.rs` |
//! | `socket/scan` | `PAGE` | `tests/dictionary.rs` |
//! | `key`, `store/memory`, `table/graves` | `LONGEST_RECORD_KEY`; `MAX_LISTED`; `BUSY` | `large_maps`; `withheld`; `large_maps` |
//! | `store/clocks` | `REDATED_WITHIN` | `wrong_clocks` |
//! | `write/batch`; `store/dates` | `FULL`, `SMALL`; `GAP`, `MAX_SPANS` | `tests/batches.rs`; `wrong_clocks` |

use std::collections::BTreeSet;

use rs2p_base::LinkId;
#[cfg(feature = "net")]
use rs2p_sync::SyncSocket;
use rs2p_sync::{Replica, SyncConfig};
#[cfg(feature = "net")]
use rs2p_testkit::DEADLINE;
use rs2p_wire::{IdEncoding, Value};
#[cfg(feature = "net")]
use tokio::time::timeout;

use crate::sync::bench::{ASK, BEGIN, Bench, HASHES, Kind, RECORDS, STATE, TICK, records, state};
use crate::sync::nonsense::ask;
use crate::sync::two::Two;

fn fill(bench: &mut Bench, keys: std::ops::Range<usize>, value: impl Into<Value>) {
    let value = value.into();
    let items = keys.map(|key| (key.to_string(), value.clone()));
    bench.call(|sync, cx| sync.update(cx, items.clone())).unwrap();
}

fn record(key: &str, value: impl Into<Value>) -> Vec<Value> {
    records(key, value, [TICK, BEGIN, 3_600])
}

/// Lets a node begin a fetch from a new peer. Returns the number of its question.
fn fetching(bench: &mut Bench) -> (LinkId, u64) {
    let peer = bench.join(Kind::Rs2p);
    bench.whisper(peer, &state(0, 1, true));
    bench.seconds(1);
    (peer, last_question(bench, peer).unwrap())
}

/// Without the empty ones, which ask whether a silent peer is still there.
fn last_question(bench: &mut Bench, peer: LinkId) -> Option<u64> {
    bench.payloads(peer, ASK).iter().rfind(|question| question.len() > 1)?[0].as_u64()
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_fetch_with_more_parts_than_any_tree_has_is_not_complete() {
    // Parts that differ wait for a question. Empty ones are only counted.
    for (hash, messages) in [(1, 17), (0, 1_025)] {
        let mut bench = Bench::new(SyncConfig::default());
        let (peer, number) = fetching(&mut bench);
        let part = [&[0; 9][..], &[hash; 256]].concat();
        for _ in 0..messages {
            bench.whisper(peer, &[HASHES.into(), Value::Binary(part.repeat(256))]);
        }
        bench.whisper(peer, &state(number, 1, true));
        assert!(!bench.sync().serves() && bench.payloads(peer, ASK).is_empty());
        bench.seconds(2);
        let number = last_question(&mut bench, peer).unwrap();
        bench.whisper(peer, &state(number, 1, true));
        assert!(bench.sync().serves());
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_long_answer_is_applied_and_announced() {
    let mut bench = Bench::new(SyncConfig::default());
    let (peer, number) = fetching(&mut bench);
    let other = bench.join(Kind::Rs2p);
    for key in 0..4_200_u32 {
        // Each has its own owner.
        let mut record = record(&key.to_string(), 1);
        record[1] = Value::Array(vec![Value::Binary(format!("node {key}").into())]);
        bench.whisper(peer, &record);
    }
    bench.clear();
    bench.whisper(peer, &state(number, 1, true));
    for key in [0, 4_199] {
        let owner = bench.sync().entry(key.to_string()).unwrap().meta.owner;
        assert_eq!(owner.to_string(), format!("node {key}"));
    }
    bench.seconds(1);
    assert!(!bench.received(other, STATE).is_empty());
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn slow_fetches_that_do_not_fit_together_do_not_displace_each_other_for_ever() {
    const KEYS: usize = 250;
    let config = SyncConfig {
        max_keys: Some(KEYS),
        max_bytes: Some(2 << 20),
        max_tombstones: 0,
        max_tombstone_bytes: 0,
        ..SyncConfig::default()
    };
    let mut bench = Bench::new(config);
    // For each peer, the question that it answers, and the next key.
    let mut peers = [0; 4].map(|_| fetching(&mut bench)).map(|(peer, number)| (peer, number, 0));
    let is_ready = (0..5 * KEYS).any(|_| {
        for (peer, number, key) in &mut peers {
            if let Some(again) = last_question(&mut bench, *peer) {
                (*number, *key) = (again, 0);
            }
            match *key {
                KEYS => bench.whisper(*peer, &state(*number, 1, true)),
                _ => bench.whisper(*peer, &record(&key.to_string(), "x".repeat(8_000))),
            }
            *key = (*key + 1).min(KEYS);
        }
        bench.seconds(6);
        bench.sync().serves()
    });
    assert!(is_ready);
    assert_eq!(bench.sync().len(), KEYS);
}

#[test]
fn a_node_that_has_rejected_records_fetches_them_again_after_an_hour() {
    let mut bench = Bench::new(SyncConfig { max_value: 10, ..SyncConfig::default() });
    let (peer, number) = fetching(&mut bench);
    bench.whisper(peer, &record("large", "x".repeat(100)));
    bench.whisper(peer, &state(number, 1, true));
    bench.seconds(3_590);
    assert_eq!(last_question(&mut bench, peer), None);
    bench.seconds(20);
    assert!(last_question(&mut bench, peer).is_some());
}

#[test]
fn a_peer_with_a_later_horizon_delays_others_for_half_a_minute_in_ten() {
    let mut bench = Bench::new(SyncConfig::default());
    bench.set("key", 1);
    let other = bench.join(Kind::Rs2p);
    for (pause, delay) in [(0, 30), (500, 0), (100, 30)] {
        bench.seconds(pause);
        let (peer, mut state) = (bench.join(Kind::Rs2p), state(0, 1, true));
        let horizon = [(BEGIN - 10).to_be_bytes(), [0; 8]].concat();
        state[11] = Value::Binary(horizon);
        bench.whisper(peer, &state);
        bench.whisper(other, &ask(1, &[(0, 0, Some(&[]))]));
        let is_answered = |_: &u64| {
            let is_answered = !bench.received(other, RECORDS).is_empty();
            bench.seconds(1);
            is_answered
        };
        assert_eq!((0..60).find(is_answered), Some(delay));
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn pages_end_at_their_count_or_their_size_and_leave_out_nothing() {
    for (keys, size, expected) in [(1_100, 1, [1_024, 76]), (4, 100_000, [3, 1])] {
        let mut bench = Bench::new(SyncConfig::default());
        fill(&mut bench, 0..keys, "x".repeat(size));
        let first = bench.sync().page(None);
        let second = bench.sync().page(first.next.as_deref());
        assert_eq!(([first.entries.len(), second.entries.len()], &second.next), (expected, &None));
        let all = first.entries.iter().chain(&second.entries).map(|(key, _)| key);
        assert_eq!(BTreeSet::from_iter(all).len(), keys);
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn many_withheld_records_are_offered_in_several_calls() {
    let config = SyncConfig { max_tombstones: 0, ..SyncConfig::default() };
    let mut two = Two::with([config.clone(), config]);
    fill(&mut two.nodes[0], 0..300, 1);
    two.talk();
    two.seconds(5);
    fill(&mut two.nodes[0], 0..300, Value::Nil);
    two.reconnect();
    two.seconds(10);
    let offered = [0; 3].map(|_| two.nodes[1].call(Replica::offer_withheld).unwrap());
    assert_eq!(offered, [256, 44, 0]);
    two.settle();
    assert_eq!(two.nodes[0].sync().len(), 300);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_legacy_peer_brings_back_no_key_after_many_deletions() {
    let (mut bench, py) = Bench::with(Kind::Py2p);
    for key in (0..4_200).map(|key| key.to_string()) {
        bench.set(&key, 1);
        bench.del(&key);
        bench.clear();
    }
    for key in ["0", "4199"] {
        bench.hand_over(py, (100, IdEncoding::Bin), 0, key, 1);
    }
    assert_eq!(bench.sync().len(), 0);
}

#[cfg(feature = "net")]
#[tokio::test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
async fn megabytes_of_values_are_saved_watched_and_released_in_parts() {
    const KEYS: usize = 8_000;
    let folder = tempfile::tempdir().unwrap();
    let start = |name: &str| SyncSocket::builder().store(folder.path().join(name)).start();
    let (one, two) = (SyncSocket::builder().start().await.unwrap(), start("two").await.unwrap());
    let mut lagging = one.watch("").unwrap();
    for first in (0..KEYS).step_by(100) {
        let items = (first..first + 100).map(|key| (key.to_string(), "x".repeat(1_200)));
        one.update(items).await.unwrap();
    }
    for watch in [&mut lagging, &mut one.watch("").unwrap()] {
        let mut seen = BTreeSet::new();
        while seen.len() < KEYS {
            let change = timeout(DEADLINE, watch.recv()).await.unwrap().unwrap();
            assert!(seen.insert(change.key));
        }
    }
    two.connect(one.address().unwrap()).await.unwrap();
    timeout(DEADLINE, two.ready()).await.unwrap().unwrap();
    one.release_all().await;
    let now = one.network_time().unwrap();
    let is_free = |sync: &Replica, key: usize| {
        sync.entry(key.to_string()).is_some_and(|entry| entry.meta.lease_end <= Some(now))
    };
    let are_free = |sync: &Replica| (0..KEYS).rev().all(|key| is_free(sync, key)).then_some(());
    timeout(DEADLINE, two.wait_for(are_free)).await.unwrap().unwrap();
    for node in [one, two] {
        // `close` waits only some seconds for a busy disk.
        node.save().await.unwrap();
        node.close().await.unwrap();
    }
    let two = start("two").await.unwrap();
    two.joined().await.unwrap();
    assert_eq!(two.len(), Ok(KEYS));
}

mod long {
    use super::*;

    #[test]
    #[ignore = "slow: cargo xtask ci long runs it"]
    fn more_changes_than_a_node_copies_reach_a_fetching_peer_together() {
        const CHANGED: usize = 132_000;
        let mut two = Two::new();
        fill(&mut two.nodes[0], 0..100, 0);
        two.talk();
        two.nodes[0].set("missed", 1);
        two.reconnect();
        let mut is_changed = false;
        two.talk_and(|two| {
            // The first node has answered the first question of the second one.
            if two.last == Some(HASHES) && !std::mem::replace(&mut is_changed, true) {
                for first in (0..CHANGED).step_by(4_000) {
                    fill(&mut two.nodes[0], first..first + 4_000, 1);
                    two.lose_broadcasts();
                }
            }
            assert!([100, 101, CHANGED + 1].contains(&two.nodes[1].sync().len()));
        });
        assert_eq!(two.nodes[1].sync().len(), CHANGED + 1);
    }
}
