//! Payloads cross each link of one tree, whoever sends them, and whatever becomes of its nodes.

use rs2p_mesh::MeshConfig;

use crate::mesh::harness::{MeshNet as _, Net, Who, id};
use crate::mesh::{passive, seeded};

/// Nodes that are each linked to each. Node 1 is the root of their tree.
fn star(count: u8, config: &MeshConfig) -> Net {
    let mut net = Net::new();
    for number in 1..=count {
        net.add(number, config.clone());
        (1..number).for_each(|other| net.connect(number, other));
    }
    copies(&mut net, &[1], &Vec::from_iter(1..=count), 3_000);
    net
}

/// The authors send at once, and within the time each node has each broadcast once. Returns how many copies of each
/// a node has received.
fn copies(net: &mut Net, authors: &[u8], nodes: &[u8], millis: u64) -> f64 {
    let duplicates = |net: &Net| -> u64 {
        nodes.iter().map(|it| net.mesh(*it).status(net.now).counts.duplicates).sum()
    };
    let before = duplicates(net);
    for author in authors {
        net.call(*author, |mesh, now| mesh.broadcast(now, [author.to_string().into()])).unwrap();
    }
    net.run_for(millis);
    for node in nodes {
        let mut heard = Vec::from_iter(net.texts(*node).iter().map(|it| it.parse::<u8>().unwrap()));
        heard.sort_unstable();
        let others = Vec::from_iter(authors.iter().copied().filter(|it| it != node));
        assert_eq!(heard, others, "node {node}");
    }
    1.0 + (duplicates(net) - before) as f64 / (authors.len() * (nodes.len() - 1)) as f64
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn many_authors_cost_one_copy_each_also_after_all_have_answered_each_other() {
    let (mut net, all) = (Net::nodes([1]), Vec::from_iter(1..=24));
    (2..=24).for_each(|number| net.add(number, seeded(&[number - 1])));
    net.run_for(600_000);
    copies(&mut net, &all, &all, 3_000);
    let cost = |net: &mut Net| {
        let before = net.frames;
        let most = (0..20).map(|_| copies(net, &all, &all, 3_000)).fold(0.0, f64::max);
        assert!(most <= 1.3, "{most}");
        net.frames - before
    };
    let before = cost(&mut net);
    for from in 1..=24 {
        for to in 1..from {
            net.call(from, |mesh, now| mesh.send_to(now, id(to), ["hello".into()])).unwrap();
        }
        net.run_for(1_000);
    }
    all.iter().for_each(|node| _ = net.events(*node));
    assert!(net.peers(12).len() > 20);
    let after = cost(&mut net);
    // The new links are pinged.
    assert!(after < before * 11 / 10, "{before} frames, then {after}");
}

#[test]
fn a_root_that_stops_is_replaced() {
    let (mut net, rest) = (star(10, &passive()), Vec::from_iter(2..=10));
    net.stop(1);
    (0..2).for_each(|_| _ = copies(&mut net, &rest, &rest, 12_000));
    assert!(copies(&mut net, &rest, &rest, 100) <= 1.3);
}

#[test]
fn a_frozen_root_delays_a_broadcast_by_two_seconds_at_most_and_the_next_not_at_all() {
    let (mut net, rest) = (star(5, &passive()), [2, 3, 4, 5]);
    net.links_of(Who::Node(1)).into_iter().for_each(|link| net.cut_silently(link));
    copies(&mut net, &[5], &rest, 2_000);
    copies(&mut net, &[5], &rest, 100);
}

#[test]
fn the_last_words_of_an_author_survive_a_frozen_parent() {
    let mut net = star(5, &passive());
    net.links_of(Who::Node(1)).into_iter().for_each(|link| net.cut_silently(link));
    net.call(5, |mesh, now| mesh.broadcast(now, ["bye".into()])).unwrap();
    net.run_for(30);
    net.stop(5);
    net.run_for(2_000);
    assert_eq!([2, 3, 4].map(|node| net.texts(node)), [["bye"]; 3]);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_burst_larger_than_what_peers_keep_passes_a_frozen_root() {
    let mut config = passive();
    config.link.compression.clear();
    let mut net = star(4, &config);
    net.links_of(Who::Node(1)).into_iter().for_each(|link| net.cut_silently(link));
    let mut heard = 0;
    for _ in 0..500 {
        let packets = ["x".into(), vec![0_u8; 100_000].into()];
        net.call(4, |mesh, now| mesh.broadcast(now, packets)).unwrap();
        net.run_for(1);
        heard += net.texts(2).len() + net.texts(3).len();
    }
    net.run_for(5_000);
    assert_eq!(heard + net.texts(2).len() + net.texts(3).len(), 1_000);
}

#[test]
fn an_author_waits_for_the_links_that_carry_its_payloads() {
    let mut net = star(8, &passive());
    net.links_of(Who::Node(8)).into_iter().for_each(|link| net.hold(link));
    let mut send = || net.call(8, |mesh, now| mesh.broadcast(now, ["x".repeat(60_000).into()]));
    assert_eq!((0..20).take_while(|_| send().is_ok()).count(), 5);
}

#[test]
fn a_tree_costs_nothing_while_nobody_sends() {
    let mut config = passive();
    config.link.keepalive_interval = None;
    let mut net = star(5, &config);
    let before = net.frames;
    net.run_for(3_600_000);
    assert_eq!(net.frames, before);
}
