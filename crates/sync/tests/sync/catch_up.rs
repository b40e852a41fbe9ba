//! When a node that has just connected holds what the others hold.

use rs2p_base::Endpoint;
use rs2p_simnet::{Crash, Network, NodeIndex, Sim};
use rs2p_sync::{Replica, SyncConfig, SyncNode};
use rs2p_wire::IdEncoding;

use crate::sync::bench::{Bench, Kind};
use crate::sync::network::{SECOND, call, mesh_init};

fn sim(seed: u64) -> Sim<SyncNode> {
    Sim::new(seed, Network { encoded: true, ..Network::default() })
}

fn add(sim: &mut Sim<SyncNode>, seeds: &[Endpoint]) -> NodeIndex {
    sim.add(|init| {
        let mesh_init = mesh_init(init.address, init.seed, true).seeds(seeds.iter().cloned());
        SyncNode::new(mesh_init, Replica::new(SyncConfig::default()))
    })
}

fn set(sim: &mut Sim<SyncNode>, node: NodeIndex, keys: std::ops::Range<u32>) {
    for key in keys {
        call(sim, node, |sync, cx| sync.set(cx, format!("{key}"), key)).unwrap().unwrap();
    }
}

fn is_caught_up(sim: &Sim<SyncNode>, node: NodeIndex) -> bool {
    sim.machine(node).unwrap().is_caught_up()
}

fn len(sim: &Sim<SyncNode>, node: NodeIndex) -> usize {
    sim.machine(node).unwrap().len()
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_node_that_has_caught_up_holds_every_key_whoever_has_the_larger_id() {
    let mut orders = [0, 0];
    for (seed, keys) in (0..60).map(|seed| (seed, [1, 20, 500][seed as usize % 3])) {
        let mut sim = sim(seed);
        let first = add(&mut sim, &[]);
        assert!(is_caught_up(&sim, first), "it is the first one");
        set(&mut sim, first, 0..keys);
        let newcomers = [0; 3].map(|_| add(&mut sim, &[first.address()]));
        assert!(newcomers.iter().all(|node| !is_caught_up(&sim, *node)));
        let mut waiting = newcomers.to_vec();
        let begin = sim.elapsed();
        while !waiting.is_empty() {
            assert!(sim.elapsed() < begin + 2 * SECOND, "{waiting:?} of seed {seed}");
            sim.run_for(SECOND / 1_000);
            waiting.retain(|node| {
                let is_there = is_caught_up(&sim, *node);
                assert!(!is_there || len(&sim, *node) == keys as usize, "{node:?} of seed {seed}");
                !is_there
            });
        }
        let ids = [first, newcomers[0]].map(|node| sim.machine(node).unwrap().id());
        orders[usize::from(ids[0] < ids[1])] += 1;
        // A second comparison follows at once, and finds no difference.
        sim.run_for(SECOND / 2);
        let is_same =
            |node: &NodeIndex| sim.machine(*node).unwrap().status().same_as_peer.is_some();
        assert!(newcomers.iter().all(is_same), "seed {seed}");
    }
    assert!(orders.iter().all(|count| *count > 15), "{orders:?}");
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn writes_of_others_do_not_keep_a_node_from_catching_up() {
    for seed in 0..20 {
        let mut sim = sim(seed);
        let first = add(&mut sim, &[]);
        let other = add(&mut sim, &[first.address()]);
        set(&mut sim, first, 0..200);
        sim.run_for(2 * SECOND);
        let new = add(&mut sim, &[first.address()]);
        let mut written = 200;
        while !is_caught_up(&sim, new) {
            set(&mut sim, [first, other][written as usize % 2], written..written + 1);
            written += 1;
            sim.run_for(SECOND / 500);
            assert!(written < 1_000, "seed {seed}");
        }
        let sync = sim.machine(new).unwrap();
        assert!((0..200).all(|key| sync.contains(format!("{key}"))), "seed {seed}");
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_peer_that_vanishes_while_it_sends_is_not_waited_for() {
    for seed in 0..5 {
        let bandwidth = Some(1 << 17);
        let network = Network { bandwidth, encoded: true, ..Network::default() };
        let mut sim: Sim<SyncNode> = Sim::new(seed, network);
        let one = add(&mut sim, &[]);
        let two = add(&mut sim, &[one.address()]);
        set(&mut sim, one, 0..10_000);
        sim.run_for(10 * SECOND);
        assert_eq!(len(&sim, two), 10_000);
        let new = add(&mut sim, &[one.address(), two.address()]);
        assert!(sim.wait_for(2 * SECOND, |sim| sim.machine(new).unwrap().mesh().peer_count() == 2));
        // The records take a second on this line, and appear together at the end.
        sim.run_for(SECOND / 2);
        assert_eq!(len(&sim, new), 0, "seed {seed}");
        sim.crash(one, Crash::Process);
        assert!(!is_caught_up(&sim, new));
        assert!(sim.wait_for(10 * SECOND, |sim| is_caught_up(sim, new)), "seed {seed}");
        assert_eq!(len(&sim, new), 10_000, "seed {seed}");
    }
}

#[test]
fn a_jump_of_the_clock_does_not_end_the_wait_for_a_peer() {
    for jump in [5, 20, 1_000] {
        let mut sim = sim(1);
        let first = add(&mut sim, &[]);
        set(&mut sim, first, 0..20);
        let new = add(&mut sim, &[first.address()]);
        let step_until = |sim: &mut Sim<SyncNode>, is_done: fn(&SyncNode) -> bool| {
            assert!((0..3_000).any(|_| {
                sim.run_for(SECOND / 1_000);
                is_done(sim.machine(new).unwrap())
            }));
        };
        step_until(&mut sim, |node| node.mesh().peer_count() > 0);
        assert_eq!(len(&sim, new), 0);
        sim.set_clock(new, sim.now() + jump * SECOND);
        step_until(&mut sim, |node| node.serves());
        assert_eq!(len(&sim, new), 20, "after a jump of {jump} s");
    }
}

#[test]
fn a_node_whose_seeds_do_not_answer_is_not_caught_up() {
    let mut sim = sim(1);
    let first = add(&mut sim, &[]);
    sim.crash(first, Crash::Host);
    let alone = add(&mut sim, &[first.address()]);
    sim.run_for(60 * SECOND);
    assert!(!is_caught_up(&sim, alone));
    // The seed can have the dictionary, so another empty node is no substitute.
    let other = add(&mut sim, &[first.address(), alone.address()]);
    sim.run_for(60 * SECOND);
    assert!(!is_caught_up(&sim, alone) && !is_caught_up(&sim, other));
    sim.restart(first, |init| {
        SyncNode::new(mesh_init(init.address, init.seed, true), Replica::new(SyncConfig::default()))
    });
    assert!(sim.wait_for(60 * SECOND, |sim| is_caught_up(sim, alone) && is_caught_up(sim, other)));
}

#[test]
fn a_legacy_peer_has_sent_everything_when_it_pauses() {
    for kind in [Kind::Py2p, Kind::Js2p] {
        let (mut bench, peer) = Bench::with(kind);
        for number in 0..20 {
            bench.run_for(std::time::Duration::from_millis(100));
            assert!(!bench.sync().is_caught_up(), "after {number}");
            bench.hand_over(peer, (1, IdEncoding::Bin), 0, &format!("{number}"), 1);
        }
        bench.run_for(std::time::Duration::from_millis(301));
        assert!(bench.sync().is_caught_up());
    }
}

#[test]
fn a_legacy_peer_that_sends_nothing_has_nothing() {
    let mut bench = Bench::new(SyncConfig::default());
    bench.join_paused(Kind::Py2p);
    bench.seconds(1);
    assert!(!bench.sync().is_caught_up());
    bench.seconds(5);
    assert!(bench.sync().is_caught_up());
}

#[test]
fn an_rs2p_peer_that_sends_nothing_is_waited_for_until_it_leaves() {
    let mut bench = Bench::new(SyncConfig::default());
    let peer = bench.join_paused(Kind::Rs2p);
    bench.seconds(600);
    assert!(!bench.sync().is_caught_up());
    bench.leave(peer);
    assert!(bench.sync().is_caught_up());
}
