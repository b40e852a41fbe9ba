//! The lists of simulated members, under faults.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use rs2p_mesh::admin::Verdict;
use rs2p_mesh::{MainFlag, Time, Value};
use rs2p_simnet::{Crash, NodeIndex};

use super::network::{List, Network, id};

#[test]
fn joins_changes_and_leaves_reach_all_without_a_timeout() {
    let mut net = Network::mesh(1, 8);
    net.add();
    net.run(2);
    net.assert_lists(0..9);
    (1..=100).for_each(|value| net.set(7, value));
    net.with(8, List::leave);
    net.run(1);
    net.assert_lists(0..8);
    net.run(30);
    net.assert_lists(0..8);
    net.set(8, 1);
    net.run(1);
    net.assert_lists(0..9);
    net.assert_undisturbed(0..7);
}

#[test]
fn crashed_and_frozen_members_time_out_and_a_resumed_one_returns() {
    let mut net = Network::mesh(2, 9);
    net.sim.crash(NodeIndex(8), Crash::Process);
    net.run(4);
    net.assert_lists(0..8);
    net.sim.crash(NodeIndex(7), Crash::Host);
    net.run(8);
    net.assert_lists(0..7);
    for seconds in [8, 150] {
        net.sim.pause(NodeIndex(6));
        net.run(seconds);
        net.assert_lists(0..6);
        net.sim.resume(NodeIndex(6));
        net.run(20);
        net.assert_lists(0..7);
    }
    net.assert_undisturbed(0..6);
}

#[test]
fn a_short_pause_and_a_step_of_the_clock_cause_no_event() {
    let mut net = Network::mesh(3, 8);
    net.sim.pause(NodeIndex(1));
    net.run(4);
    net.sim.resume(NodeIndex(1));
    net.run(10);
    net.sim.set_clock(NodeIndex(2), net.sim.now() + Duration::from_secs(25));
    net.run(30);
    net.assert_undisturbed(0..8);
}

#[test]
fn a_restart_under_the_same_id_replaces_the_metadata_whatever_the_clock() {
    let mut net = Network::mesh(4, 8);
    for (value, skew) in [(1, 0), (2, 3_000), (3, -3_000)] {
        net.sim.crash(NodeIndex(7), Crash::Process);
        let clock = Time::from_secs(net.sim.now().as_secs().saturating_add_signed(skew));
        net.sim.set_clock(NodeIndex(7), clock);
        net.restart(7, value);
        net.run(25);
        net.assert_lists(0..8);
    }
    net.assert_undisturbed(0..7);
}

#[test]
fn members_behind_nodes_without_the_protocol_join_and_time_out() {
    let mut net = Network::chain("m--m-m");
    net.sim.crash(NodeIndex(5), Crash::Host);
    net.run(10);
    net.assert_lists([0, 3]);
    net.assert_undisturbed([0, 3]);
}

#[test]
fn a_partition_between_no_partners_is_noticed_and_heals() {
    let mut net = Network::chain("mm--mm");
    let cut = net.sim.partition(&[0, 1, 2].map(NodeIndex));
    net.run(28);
    net.assert_lists([0, 1]);
    net.assert_lists([4, 5]);
    net.set(0, 1);
    net.run(600);
    net.sim.heal(cut);
    net.connect(2, 3);
    net.run(25);
    net.assert_lists([0, 1, 4, 5]);
}

#[test]
fn a_change_and_a_leave_that_a_relay_drops_are_repaired() {
    let mut net = Network::chain("mmmm");
    net.with(1, |_, cx| cx.mesh().classify_messages(|_| Verdict::Ignore));
    net.set(2, 1);
    net.with(3, List::leave);
    net.run(1);
    net.with(1, |_, cx| cx.mesh().classify_messages(|_| Verdict::Accept));
    net.run(28);
    net.assert_lists(0..3);
}

#[test]
fn false_calls_remove_nobody_and_cause_four_answers_per_second() {
    let mut net = Network::chain("mmm");
    let [number, answers] = [0, 0].map(|it| Arc::new(AtomicU64::new(it)));
    let (latest, count) = (number.clone(), answers.clone());
    net.with(0, |_, cx| {
        cx.mesh().classify_messages(move |message| {
            if message.sender_id() == Some(id(2)) {
                latest.store(message.packets()[2].as_u64().unwrap(), Ordering::Relaxed);
                count.fetch_add(1, Ordering::Relaxed);
            }
            Verdict::Accept
        });
    });
    for _ in 0..500 {
        let called =
            [&id(2).to_bytes()[..], &number.load(Ordering::Relaxed).to_be_bytes()].concat();
        net.with(0, |_, cx| _ = cx.broadcast([1.into(), Value::Binary(called)]).unwrap());
        net.sim.run_for(Duration::from_millis(10));
        net.assert_lists(0..3);
    }
    assert!((15..=21).contains(&answers.load(Ordering::Relaxed)), "{answers:?}");
    net.run(10);
    net.assert_undisturbed(0..3);
}

#[test]
fn an_idle_network_sends_about_one_broadcast_per_second_while_it_replaces_links() {
    let mut net = Network::mesh(5, 12);
    let (broadcasts, links) = (Arc::new(AtomicU64::new(0)), net.sim.counts().links);
    let count = broadcasts.clone();
    net.with(3, |_, cx| {
        cx.mesh().classify_messages(move |message| {
            count.fetch_add((message.kind() == MainFlag::Broadcast).into(), Ordering::Relaxed);
            Verdict::Accept
        });
    });
    net.run(100);
    assert!(net.sim.counts().links > links + 12);
    assert!((60..=120).contains(&broadcasts.load(Ordering::Relaxed)), "{broadcasts:?}");
    net.assert_undisturbed(0..12);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_crash_of_30_percent_removes_exactly_those() {
    for seed in 1..=10 {
        let mut net = Network::mesh(seed, 30);
        let how = if seed % 2 == 0 { Crash::Host } else { Crash::Process };
        (0..9).for_each(|index| net.sim.crash(NodeIndex(index), how));
        net.run(18);
        // A member whose peers have all lost power is cut off until its links time out.
        let has_peer = |index: &u32| net.sim.neighbours(NodeIndex(*index)).any(|peer| peer.0 >= 9);
        let connected = Vec::from_iter((9..30).filter(has_peer));
        net.assert_lists(connected.clone());
        if connected.len() < 21 {
            net.run(90);
            net.assert_lists(9..30);
        }
        net.assert_undisturbed(connected);
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn each_side_of_a_partition_lists_itself_and_all_after_the_healing() {
    for (seed, seconds) in (1..).zip([2, 5, 7, 10, 14, 20, 45, 70, 130, 1_000]) {
        let mut net = Network::mesh(seed, 12);
        let border = [6, 11][seed as usize % 2];
        let cut = net.sim.partition(&Vec::from_iter((0..border).map(NodeIndex)));
        net.set(0, 1);
        net.set(11, 2);
        net.run(seconds);
        if seconds >= 20 {
            net.assert_lists(0..border);
            net.assert_lists(border..12);
        }
        net.sim.heal(cut);
        // The mesh needs up to a minute to connect the sides.
        net.run(seconds.min(60) + 10);
        net.assert_lists(0..12);
    }
}
