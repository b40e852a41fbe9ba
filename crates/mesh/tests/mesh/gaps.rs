//! A node fetches the broadcasts that it lacks, or reports them. No other node reports any.

use std::num::NonZeroU32;

use rs2p_base::{Capability, LinkConfig, LinkId};
use rs2p_mesh::{MeshConfig, MeshEvent};
use rs2p_wire::IdEncoding;

use crate::mesh::harness::{MeshNet as _, Net, Who, address, id};
use crate::mesh::{passive, seeded};

/// Nodes 1 to 4 in a line, and the link on which node 3 does not read. A queue takes about 200 messages.
fn line() -> (Net, LinkId) {
    let mut net = Net::new();
    for number in 1..=4 {
        let link = LinkConfig {
            soft_send_limit: 4 << 10,
            keepalive_interval: None,
            ..LinkConfig::default()
        };
        net.add(number, MeshConfig { link, ..passive() });
    }
    (1..4).for_each(|number| net.connect(number, number + 1));
    let link = net.link(Who::Node(2), Who::Node(3));
    net.hold(link);
    (net, link)
}

fn burst(net: &mut Net, count: u64) {
    for number in 0..count {
        let packets = ["x".repeat(1 << 10).into(), number.into()];
        assert_eq!(net.call(1, |mesh, now| mesh.broadcast(now, packets)).unwrap().skipped, 0);
        net.run_for(1);
    }
    net.run_for(100);
}

/// How many broadcasts a node has received, and how many it has reported as missed.
fn outcome(net: &mut Net, number: u8) -> (u64, u64) {
    net.events(number).iter().fold((0, 0), |(received, missed), event| match event {
        MeshEvent::Message(_) => (received + 1, missed),
        MeshEvent::Missed { count, .. } => (received, missed + count),
        _ => (received, missed),
    })
}

#[test]
fn a_slow_reader_and_the_node_behind_it_fetch_what_a_relay_has_skipped() {
    let (mut net, link) = line();
    burst(&mut net, 500);
    assert_eq!(outcome(&mut net, 2), (500, 0));
    net.release(link);
    net.run_for(20_000);
    assert!(net.mesh(2).status(net.now).counts.skipped > 0);
    assert_eq!([3, 4].map(|number| outcome(&mut net, number)), [(500, 0); 2]);
    assert_eq!([1, 2].map(|number| outcome(&mut net, number)), [(0, 0); 2]);
    assert_eq!(net.peer_numbers(3), [2, 4]);
}

#[test]
fn what_another_peer_has_delivered_is_not_missed() {
    let (mut net, link) = line();
    net.connect(1, 4);
    burst(&mut net, 300);
    net.release(link);
    net.run_for(20_000);
    assert_eq!(outcome(&mut net, 3), (300, 0));
}

#[test]
fn a_reader_that_was_disconnected_fetches_its_loss_when_it_returns() {
    let (mut net, _) = line();
    burst(&mut net, 20);
    net.run_for(15_000);
    // The fourth one has filled the queue.
    assert_eq!(net.peer_numbers(2), [1]);
    net.connect(2, 3);
    net.run_for(20_000);
    assert_eq!([3, 4].map(|number| outcome(&mut net, number)), [(20, 0); 2]);
}

#[test]
fn a_broadcast_into_a_dead_link_arrives_when_its_sender_returns() {
    let (mut net, held) = line();
    net.release(held);
    burst(&mut net, 2);
    let link = net.link(Who::Node(1), Who::Node(2));
    net.hold(link);
    burst(&mut net, 1);
    net.cut(link);
    net.run_for(1_000);
    net.connect(1, 2);
    net.run_for(20_000);
    assert_eq!([2, 3, 4].map(|number| outcome(&mut net, number)), [(3, 0); 3]);
}

#[test]
fn broadcasts_that_wait_in_a_queue_for_minutes_still_arrive() {
    let (mut net, link) = line();
    burst(&mut net, 2);
    net.run_for(70_000);
    net.release(link);
    net.run_for(20_000);
    assert_eq!(outcome(&mut net, 3), (2, 0));
}

#[test]
fn broadcasts_beyond_the_rate_of_a_peer_are_missed() {
    let mut net = Net::new();
    let broadcast_rate = NonZeroU32::new(5).unwrap();
    (1..=3).for_each(|number| net.add(number, MeshConfig { broadcast_rate, ..passive() }));
    (1..3).for_each(|number| net.connect(number, number + 1));
    burst(&mut net, 30);
    net.run_for(20_000);
    assert_eq!([2, 3].map(|number| outcome(&mut net, number)), [(10, 20); 2]);
}

#[test]
fn a_link_that_gives_way_delivers_its_queue_first() {
    let mut net = Net::new();
    (1..=2).for_each(|number| net.add(number, passive()));
    net.connect(1, 2);
    net.add(3, MeshConfig { max_outgoing: 1, ..seeded(&[2]) });
    net.run_for(500);
    let dials = net.dials.len();
    for _ in 0..500 {
        if net.dials.len() == dials {
            net.run_for(10);
        }
    }
    let link = net.link(Who::Node(2), Who::Node(3));
    net.hold(link);
    // Unlike a broadcast, a whisper has no other way.
    (0..5).for_each(|_| _ = net.call(2, |mesh, now| mesh.whisper(now, ["x".into()])).unwrap());
    net.run_for(6_100);
    assert_eq!(outcome(&mut net, 3), (0, 0));
    net.release(link);
    net.run_for(3_000);
    assert_eq!(outcome(&mut net, 3), (5, 0));
    assert!(!net.links_of(Who::Node(2)).contains(&link));
}

#[test]
fn a_loss_that_is_too_old_to_fetch_reaches_the_nodes_behind_the_reader_once() {
    for (count, pause) in [(2, 98_000), (2, 110_000), (20, 110_000)] {
        let (mut net, link) = line();
        (5..=6).for_each(|number| net.add(number, passive()));
        for (from, to) in [(4, 5), (5, 6), (6, 4)] {
            net.connect(from, to);
        }
        burst(&mut net, count);
        net.cut(link);
        net.run_for(pause);
        net.call(2, |mesh, now| mesh.connect(now, address(3)));
        net.run_for(60_000);
        assert_eq!([1, 2].map(|number| outcome(&mut net, number).1), [0; 2]);
        assert_eq!(
            [3, 4, 5, 6].map(|number| outcome(&mut net, number)),
            [(0, count); 4],
            "{pause}"
        );
    }
}

#[test]
fn a_broadcast_in_the_other_direction_outdates_no_late_one() {
    let (mut net, link) = line();
    net.add(5, passive());
    net.connect(4, 5);
    net.release(link);
    burst(&mut net, 1);
    net.hold(link);
    burst(&mut net, 2);
    net.run_for(110_000);
    net.call(5, |mesh, now| mesh.broadcast(now, ["back".into()])).unwrap();
    net.release(link);
    net.run_for(60_000);
    assert_eq!([4, 5].map(|number| outcome(&mut net, number)), [(4, 0), (3, 0)]);
}

#[test]
fn a_reader_that_returns_after_an_hour_with_other_links_has_missed_nothing() {
    let (mut net, _) = line();
    net.connect(1, 4);
    burst(&mut net, 20);
    net.run_for(3_600_000);
    assert_eq!(net.peer_numbers(2), [1]);
    net.connect(2, 3);
    net.run_for(20_000);
    assert_eq!(outcome(&mut net, 3), (20, 0));
}

#[test]
fn the_broadcasts_of_a_peer_whose_clock_is_wrong_arrive_from_the_start() {
    for seconds in [-86_400, -300, -62, 62, 300] {
        let mut net = Net::new();
        net.set_ahead(1, seconds);
        (1..=3).for_each(|number| net.add(number, passive()));
        (1..3).for_each(|number| net.connect(number, number + 1));
        burst(&mut net, 2);
        net.call(3, |mesh, now| mesh.broadcast(now, ["back".into()])).unwrap();
        net.run_for(20_000);
        assert_eq!([1, 2, 3].map(|number| outcome(&mut net, number)), [(1, 0), (3, 0), (2, 0)]);
    }
}

#[test]
fn a_loss_is_reported_whatever_the_clocks_show() {
    for seconds in [-86_400, -300, 300, 86_400] {
        let mut net = Net::new();
        net.set_ahead(1, seconds);
        (1..=2).for_each(|number| net.add(number, passive()));
        net.connect(1, 2);
        let link = net.link(Who::Node(1), Who::Node(2));
        net.cut_silently(link);
        burst(&mut net, 3);
        net.run_for(100_000);
        net.call(1, |mesh, now| mesh.connect(now, address(2)));
        net.run_for(20_000);
        assert_eq!(outcome(&mut net, 2), (0, 3), "{seconds}");
    }
}

#[test]
fn a_replay_reaches_neither_an_earlier_receiver_nor_a_newcomer() {
    for (wait, knows_trees) in [(1_000, false), (1_000, true), (600_000, false), (600_000, true)] {
        let mut net = Net::new();
        (1..=2).for_each(|number| net.add(number, passive()));
        net.connect(1, 2);
        burst(&mut net, 1);
        let Some(MeshEvent::Message(original)) = net.events(2).pop() else { panic!() };
        net.run_for(wait);
        net.add(3, passive());
        net.connect(3, 2);
        for (replayer, node) in [(8, 2), (9, 3)] {
            net.add_old(replayer, IdEncoding::Bin);
            if knows_trees {
                net.old_mut(replayer).run_rs2p(&[
                    Capability::RS2P,
                    Capability::NOTICES,
                    Capability::TREE,
                ]);
            }
            net.dial_by_old(replayer, node);
            net.run_for(1_000);
            net.say(replayer, original.message());
        }
        net.run_for(20_000);
        assert_eq!([2, 3].map(|number| outcome(&mut net, number)), [(0, 0); 2]);
    }
}

#[test]
fn nodes_that_start_together_expect_nothing_earlier_also_of_hundreds_of_authors() {
    let mut net = Net::new();
    net.add(2, passive());
    for _ in 0..300 {
        net.add(1, passive());
        net.connect(1, 2);
        burst(&mut net, 1);
        net.stop(1);
        net.run_for(100);
    }
    for number in 3..=5 {
        net.add(number, passive());
        net.call(number, |mesh, now| mesh.connect(now, address(number - 1)));
        net.run_for(1);
    }
    net.run_for(20_000);
    assert_eq!([3, 4, 5].map(|number| outcome(&mut net, number)), [(0, 0); 3]);
}

#[test]
fn a_slow_queue_is_not_mistaken_for_a_clock_that_is_behind() {
    let (mut net, link) = line();
    net.call(2, |mesh, now| mesh.send_to(now, id(3), ["x".into()])).unwrap();
    burst(&mut net, 2);
    net.run_for(70_000);
    net.release(link);
    net.run_for(20_000);
    assert_eq!(outcome(&mut net, 3), (3, 0));
}

#[test]
fn a_partition_of_any_length_ends_in_delivery_or_a_report_although_the_author_has_gone() {
    for (seconds, expected) in [(1, (5, 0)), (50, (5, 0)), (70, (0, 5)), (86_400, (0, 5))] {
        let (mut net, link) = line();
        net.add(5, passive());
        net.connect(5, 2);
        net.cut(link);
        burst(&mut net, 5);
        net.stop(1);
        net.run_for(1_000 * seconds);
        net.connect(2, 4);
        net.run_for(20_000);
        assert_eq!([3, 4].map(|number| outcome(&mut net, number)), [expected; 2], "{seconds} s");
    }
}

#[test]
fn a_newcomer_expects_what_its_first_peer_lacks_and_so_repairs_the_parts_that_it_joins() {
    let (mut net, link) = line();
    net.cut(link);
    burst(&mut net, 5);
    net.add(5, passive());
    net.connect(5, 4);
    net.connect(5, 1);
    net.run_for(20_000);
    assert_eq!([3, 4, 5].map(|number| outcome(&mut net, number)), [(5, 0); 3]);
    burst(&mut net, 1);
    net.run_for(20_000);
    assert_eq!([3, 4, 5].map(|number| outcome(&mut net, number)), [(1, 0); 3]);
}

#[test]
fn an_author_that_restarts_under_its_id_causes_no_report() {
    let (mut net, link) = line();
    net.release(link);
    burst(&mut net, 3);
    net.stop(1);
    net.add(1, passive());
    net.connect(1, 2);
    burst(&mut net, 2);
    net.run_for(20_000);
    assert_eq!([1, 2, 4].map(|number| outcome(&mut net, number)), [(0, 0), (5, 0), (5, 0)]);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_node_keeps_32_mebibytes_for_a_peer_that_returns_and_the_rest_is_reported() {
    let mut net = Net::new();
    (1..=3).for_each(|number| net.add(number, passive()));
    (2..=3).for_each(|number| net.connect(1, number));
    net.cut_silently(net.link(Who::Node(1), Who::Node(3)));
    net.call(3, |mesh, now| mesh.release(now, id(1)));
    net.call(1, |mesh, now| mesh.release(now, id(3)));
    for _ in 0..40 {
        net.call(1, |mesh, now| mesh.broadcast(now, [vec![7_u8; 1 << 20].into()])).unwrap();
        net.run_for(500);
    }
    net.connect(3, 1);
    net.run_for(40_000);
    assert_eq!(outcome(&mut net, 3), (32, 8));
}
