//! Nodes with equal limits accept each other's writes. Those with different ones report that they keep differing.

use rs2p_simnet::NodeIndex;
use rs2p_sync::SyncConfig;
use rs2p_sync::admin::DifferenceCause;

use crate::sync::bench::{Bench, Kind, TICK, records};
use crate::sync::network::{SECOND, agree, call, networks};
use crate::sync::two::Two;

fn config() -> SyncConfig {
    SyncConfig { max_bytes: Some(100_000), max_keys: Some(100), ..SyncConfig::default() }
}

/// Writes until the dictionary is full, and returns the number of new keys.
fn fill(bench: &mut Bench, name: &str, value: &str) -> usize {
    let set =
        |key: &usize| bench.call(|sync, cx| sync.set(cx, format!("{name} {key}"), value)).is_ok();
    (0..).take_while(set).count()
}

fn causes(two: &Two) -> [Vec<(DifferenceCause, bool)>; 2] {
    let causes =
        |node: &Bench| node.status().differences.iter().map(|it| (it.cause, it.is_local)).collect();
    two.nodes.each_ref().map(causes)
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn one_node_can_fill_the_dictionary_of_all_also_after_many_deletions() {
    for mut sim in networks(3, &config()) {
        for key in 0..300 {
            call(&mut sim, NodeIndex(1), |sync, cx| {
                sync.set(cx, format!("{key}"), 1)?;
                if key < 200 { sync.del(cx, format!("{key}")) } else { Ok(()) }
            })
            .unwrap()
            .unwrap();
        }
        sim.run_for(2 * SECOND);
        assert!(agree(&sim));
        let status = sim.machine(NodeIndex(2)).unwrap().status();
        assert_eq!((status.keys, status.counts.no_room), (100, 0));
    }
}

#[test]
fn two_nodes_that_each_fill_the_dictionary_receive_all_of_it() {
    for (value, is_cut_off) in [1, 5_000].into_iter().flat_map(|it| [(it, false), (it, true)]) {
        let (mut two, value) = (Two::with([config(), config()]), "x".repeat(value));
        two.talk();
        let keys = fill(&mut two.nodes[0], "a", &value) + fill(&mut two.nodes[1], "b", &value);
        if is_cut_off {
            two.reconnect();
        }
        two.settle();
        assert_eq!(two.nodes[0].sync().len(), keys);
        assert_eq!(fill(&mut two.nodes[0], "c", &value), 0, "own writes stay limited");
    }
}

#[test]
fn a_full_node_fetches_deletions_and_additions_in_any_order() {
    let mut two = Two::with([config(), config()]);
    assert_eq!(fill(&mut two.nodes[0], "old", "x"), 100);
    two.settle();
    (0..100).for_each(|key| two.nodes[0].del(&format!("old {key}")));
    assert_eq!(fill(&mut two.nodes[0], "new", "x"), 100);
    two.reconnect();
    two.talk();
    assert!(two.agree());
    assert_eq!(two.nodes[1].status().counts.no_room, 0);
}

#[test]
fn a_peer_that_announces_no_limits_gets_no_room_beyond_them() {
    let mut bench = Bench::new(config());
    let (peer, time) = (bench.join(Kind::Rs2p), bench.time(0));
    for key in 0..300 {
        bench.whisper(peer, &records(&format!("{key}"), 1, [TICK, time, 3_600]));
    }
    assert_eq!((bench.sync().len(), bench.status().counts.no_room), (100, 200));
}

#[test]
fn both_nodes_name_the_limit_that_keeps_them_apart_and_stop_fetching() {
    for (cause, small) in [
        (DifferenceCause::TooManyKeys, SyncConfig { max_keys: Some(10), ..config() }),
        (DifferenceCause::Full, SyncConfig { max_bytes: Some(5_000), ..config() }),
        (DifferenceCause::ValueTooLarge, SyncConfig { max_value: 100, ..config() }),
        (DifferenceCause::KeyTooLong, SyncConfig { max_key: 5, ..config() }),
    ] {
        let mut two = Two::with([config(), small]);
        let keys = fill(&mut two.nodes[0], "key", &"x".repeat(500));
        two.seconds(5);
        assert_eq!(causes(&two), [vec![(cause, false)], vec![(cause, true)]]);
        let rejected = two.nodes[1].status().counts.no_room;
        two.seconds(600);
        assert_eq!(two.nodes[1].status().counts.no_room, rejected, "{cause:?}");
        (0..keys).for_each(|key| two.nodes[0].del(&format!("key {key}")));
        two.seconds(150);
        let is_cured = cause != DifferenceCause::KeyTooLong;
        assert_eq!(causes(&two).map(|it| it.is_empty()), [is_cured; 2], "{cause:?}");
    }
}

#[test]
fn a_difference_without_a_known_cause_is_reported_too() {
    let mut two = Two::with([config(), SyncConfig { max_tombstones: 2, ..config() }]);
    for key in 0..5 {
        two.nodes[0].set(&format!("{key}"), 1);
        two.nodes[0].del(&format!("{key}"));
    }
    two.seconds(60);
    assert_eq!(causes(&two), [0; 2].map(|_| vec![(DifferenceCause::Unknown, false)]));
}

#[test]
fn writes_that_are_under_way_are_no_difference() {
    let mut two = Two::new();
    for second in 0..200 {
        two.nodes[second % 2].set(&format!("{second}"), 1);
        two.lose_broadcasts();
        two.seconds(1);
        assert_eq!(causes(&two), [vec![], vec![]]);
    }
}
