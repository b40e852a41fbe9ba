//! Partitions.

use rs2p_simnet::{NodeIndex, Sim};

use crate::engine::toy::Toy;
use crate::engine::{A, B, C, SECOND, dial, even, toy, toys};

/// Dials from each of the nodes to each other one: which of them succeed.
fn reach(sim: &mut Sim<Toy>) -> Vec<(NodeIndex, NodeIndex)> {
    let mut reached = Vec::new();
    for from in [A, B, C] {
        for to in [A, B, C].into_iter().filter(|to| *to != from) {
            let before = toy(sim, from).links().len();
            dial(sim, from, to);
            sim.run_for(11 * SECOND);
            if toy(sim, from).links().len() > before {
                reached.push((from, to));
            }
        }
    }
    reached
}

#[test]
fn a_partition_separates_nodes_from_all_others_until_it_heals() {
    let mut sim = toys(1, even(), 2);
    let cut = sim.partition(&[A]);
    sim.add(Toy::of);
    assert_eq!(reach(&mut sim), [(B, C), (C, B)]);
    assert_eq!(sim.heal(cut), 8, "four dials, in both directions");
    assert_eq!(reach(&mut sim).len(), 6);
}

#[test]
fn nodes_on_both_sides_of_a_partition_can_reach_a_third_one() {
    let mut sim = toys(1, even(), 3);
    let cut = sim.partition_between(&[A], &[B]);
    assert_eq!(reach(&mut sim), [(A, C), (B, C), (C, A), (C, B)]);
    assert_eq!(sim.heal(cut), 4, "two dials, in both directions");
    assert_eq!(reach(&mut sim).len(), 6);
}

#[test]
fn a_one_way_partition_blocks_messages_in_one_direction() {
    let mut sim = toys(1, even(), 2);
    let (near, far) = crate::engine::link(&mut sim, A, B);
    let cut = sim.partition_one_way(&[A], &[B]);
    crate::engine::say(&mut sim, A, near, 2);
    crate::engine::say(&mut sim, B, far, 2);
    sim.run_for(SECOND);
    assert_eq!((toy(&sim, A).numbers(), toy(&sim, B).numbers()), (vec![0, 1], vec![]));
    assert_eq!(sim.heal(cut), 2);
    sim.run_for(SECOND);
    assert_eq!(toy(&sim, B).numbers(), [0, 1]);
}
