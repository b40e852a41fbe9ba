//! Two nodes that compare their replicas, and what that costs.

use std::time::Duration;

use proptest::collection::vec;
use proptest::prelude::*;
use rs2p_mesh::MeshConfig;
use rs2p_sync::SyncConfig;
use rs2p_testkit::START;
use rs2p_wire::SubFlag;

use crate::sync::bench::{Bench, Kind, RECORDS, STATE, id};
use crate::sync::maps::{map, put};
use crate::sync::nonsense::ask;
use crate::sync::two::Two;

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_few_differences_in_a_large_table_cost_a_few_messages() {
    let mut two = Two::new();
    for number in 0..5_000 {
        two.nodes[0].set(&format!("{number}"), number);
        if number % 100 == 0 {
            two.talk();
        }
    }
    two.talk();
    assert!(two.agree());
    assert!(two.settle() < 1_000, "the same is one message and its answer");
    for (count, most) in [(1, 20_000), (10, 40_000), (100, 150_000)] {
        for number in 0..count {
            two.nodes[number % 2].set(&format!("{count} {number}"), 1);
        }
        two.lose();
        let bytes = two.settle();
        assert!(bytes < most, "{count} differences took {bytes} bytes");
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn an_empty_node_is_told_everything_and_little_else() {
    let mut two = Two::new();
    for number in 0..3_000 {
        two.nodes[1].set(&format!("{number}"), "x".repeat(100));
        if number % 100 == 0 {
            two.lose();
        }
    }
    two.lose();
    let whole = two.nodes[1].status().bytes;
    let bytes = two.settle();
    assert!(bytes < 2 * whole, "{bytes} for {whole}");
    assert_eq!(two.nodes[0].status().counts.repaired, 3_000);
}

/// Whichever of them has the larger id, and whether one or both lack something.
#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn differences_are_gone_within_a_second_after_they_connect() {
    for number in [1, 200] {
        for (here, there) in [(1, 0), (0, 1), (1, 1), (100, 100), (2_000, 1)] {
            let mut nodes = [number, 100].map(|id_of| {
                Bench::at(START, id(id_of), SyncConfig::default(), Default::default())
            });
            for (node, count) in [(0, here), (1, there)] {
                (0..count).for_each(|key| nodes[node].set(&format!("{node} {key}"), key));
            }
            let peers =
                [nodes[0].join_as(id(100), Kind::Rs2p), nodes[1].join_as(id(number), Kind::Rs2p)];
            let mut two = Two::linked(nodes, peers);
            two.talk();
            two.seconds(1);
            assert!(two.agree(), "{here} {there}");
            let counts = two.nodes.each_ref().map(|node| node.status().counts.same);
            assert!(counts.iter().all(|same| *same > 0), "both know it: {counts:?}");
        }
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_slow_reader_of_a_large_table_gets_all_of_it_and_holds_up_no_writes() {
    let mut bench = Bench::new(SyncConfig::default());
    for number in 0..1_000 {
        bench.set(&format!("{number:03}"), "x".repeat(2_000));
    }
    let slow = bench.join_paused(Kind::Rs2p);
    let mut other = Bench::at(bench.now(), id(1), SyncConfig::default(), MeshConfig::default());
    let from = other.join_as(id(100), Kind::Rs2p);
    bench.whisper(slow, &ask(1, &[(0, 0, Some(&[]))]));
    let queue = MeshConfig::default().link.soft_send_limit;
    let mut round = 0;
    loop {
        let most = queue / 4 + (64 << 10) + 4_000 + 300 * 200;
        assert!(bench.unread_bytes(slow) <= most, "{} bytes wait", bench.unread_bytes(slow));
        if round < 200 {
            bench.set(&format!("new {round}"), 1);
        }
        round += 1;
        if bench.read(slow, 1) == 0 {
            break;
        }
        for message in bench.received(slow, RECORDS) {
            other.send(from, message);
        }
    }
    assert_eq!(
        other.sync().len(),
        1_000 + other.sync().keys().iter().filter(|k| k.starts_with(b"new")).count()
    );
    assert_eq!(bench.status().exchanging, 0);
}

/// The other node holds what a former owner left an hour ago, and this one has not heard of that yet:
/// it has just joined. What its user does then ends as the user left it.
fn what_a_newcomer_does(acts: impl Fn(&mut Bench)) -> [Option<String>; 3] {
    let mut two = Two::new();
    two.nodes[1].set("k", 0);
    two.lose();
    two.nodes.iter_mut().for_each(|node| node.seconds(3_700));
    two.lose();
    two.nodes[0].set("k", 1);
    two.talk();
    acts(&mut two.nodes[0]);
    let here = two.nodes[0].value("k");
    two.talk();
    let there = two.nodes[1].value("k");
    two.settle();
    [here, there, two.nodes[0].value("k")]
}

#[test]
fn the_second_write_of_a_newcomer_counts_as_its_first_did() {
    let two = Some("2".to_owned());
    assert_eq!(what_a_newcomer_does(|node| node.set("k", 2)), [two.clone(), two.clone(), two]);
}

#[test]
fn what_a_newcomer_deletes_stays_deleted() {
    assert_eq!(what_a_newcomer_does(|node| node.del("k")), [None, None, None]);
}

#[derive(Clone, Debug)]
enum Step {
    Set(usize, u8, u8),
    Delete(usize, u8),
    Merge(usize, u8, u8),
    Lose,
    Talk,
    Wait(u64),
}

fn step() -> impl Strategy<Value = Step> {
    let (node, key) = (|| 0..2_usize, || 0..30_u8);
    prop_oneof![
        6 => (node(), key(), any::<u8>()).prop_map(|(node, key, value)| Step::Set(node, key, value)),
        2 => (node(), key()).prop_map(|(node, key)| Step::Delete(node, key)),
        2 => (node(), key(), 0..4_u8).prop_map(|(node, key, of)| Step::Merge(node, key, of)),
        3 => Just(Step::Lose),
        2 => Just(Step::Talk),
        2 => prop_oneof![0..3_u64, Just(3_601)].prop_map(Step::Wait),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]

    #[test]
    #[ignore = "heavy: cargo xtask ci heavy runs it"]
    fn two_nodes_agree_whatever_was_written_and_lost(steps in vec(step(), 1..80)) {
        let mut two = Two::new();
        for step in steps {
            match step {
                Step::Set(node, key, value) => drop(
                    two.nodes[node].call(|sync, cx| sync.set(cx, format!("{key}"), value)),
                ),
                Step::Delete(node, key) => {
                    drop(two.nodes[node].call(|sync, cx| sync.del(cx, format!("{key}"))));
                }
                Step::Merge(node, key, of) => drop(two.nodes[node].call(|sync, cx| {
                    sync.apply_delta(cx, format!("map {key}"), &[(of.into(), 1.into())])
                })),
                Step::Lose => two.lose(),
                Step::Talk => two.talk(),
                Step::Wait(seconds) => {
                    let span = Duration::from_secs(seconds);
                    two.nodes.iter_mut().for_each(|node| node.run_for(span));
                    if seconds > 60 {
                        // What they asked meanwhile is not all answered at once.
                        two.lose();
                    }
                }
            }
        }
        let bytes = two.settle();
        prop_assert!(bytes < 60_000, "{bytes}");
    }
}

#[test]
fn a_node_asks_its_other_peers_for_the_map_of_a_delta_if_the_sender_does_not_answer() {
    let mut author = Bench::at(START, id(101), SyncConfig::default(), MeshConfig::default());
    author.set("k", map(&["a"]));
    let reader = author.join(Kind::Rs2p);
    author.call(|sync, cx| put(sync, cx, "b", 1)).unwrap();
    let delta = author.received(reader, SubFlag::Delta).remove(0);

    let mut node = Bench::at(START, id(102), SyncConfig::default(), MeshConfig::default());
    let [deaf, other] = [(); 2].map(|()| node.join(Kind::Rs2p));
    node.clear();
    node.send(deaf, delta);
    let states = |node: &mut Bench, peer| node.received(peer, SubFlag::Other(STATE)).len();
    assert_eq!([deaf, other].map(|peer| states(&mut node, peer)), [1, 0]);
    node.seconds(1);
    assert_eq!(states(&mut node, other), 1);
}
