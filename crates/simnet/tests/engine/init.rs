//! What a node gets when it starts, and which nodes are asked for.

use std::collections::BTreeSet;

use rs2p_simnet::{Crash, NodeIndex, Sim};

use crate::engine::toy::Toy;
use crate::engine::{A, B, SECOND, even, toy, toys};

#[test]
fn a_node_gets_the_time_and_seeds_from_among_the_earlier_nodes() {
    let mut sim: Sim<Toy> = Sim::new(1, even());
    let mut all = BTreeSet::new();
    for count in 0..40 {
        let mut seeds = Vec::new();
        let now = sim.now();
        let node = sim.add(|init| {
            assert_eq!((init.now, init.lives, init.former.is_none()), (now, 0, true));
            assert_eq!(init.first, (count > 0).then(|| A.address()));
            assert_eq!(
                init.seeds(5),
                init.others(5).into_iter().map(NodeIndex::address).collect::<Vec<_>>()
            );
            assert_eq!(init.others(1_000).len(), count);
            seeds = init.others(5);
            Toy::of(init)
        });
        assert_eq!(seeds.iter().collect::<BTreeSet<_>>().len(), count.min(5), "each once");
        assert!(seeds.iter().all(|seed| *seed < node));
        all.extend(seeds);
        sim.run_for(SECOND);
    }
    assert!(all.len() > 25, "not always the same ones: {all:?}");
}

#[test]
fn a_node_that_restarts_gets_its_state_and_the_time_of_its_own_clock() {
    let mut sim = toys(1, even(), 4);
    sim.crash(B, Crash::Process);
    sim.set_clock(B, sim.now() + 5 * SECOND);
    let now = sim.now();
    let mut others = Vec::new();
    sim.restart(B, |init| {
        assert_eq!((init.now, init.lives, init.former.is_some()), (now + 5 * SECOND, 1, true));
        others = init.others(1_000);
        Toy::of(init)
    });
    others.sort_unstable();
    assert_eq!(others, [0, 2, 3].map(NodeIndex));
}

#[test]
fn all_nodes_means_those_that_are_up() {
    let mut sim = toys(1, even(), 3);
    let is_alone = |toy: &Toy| toy.links().is_empty();
    assert!(sim.all(is_alone));
    crate::engine::link(&mut sim, A, B);
    assert!(!sim.all(is_alone));
    sim.crash(A, Crash::Process);
    assert!(sim.wait_for(SECOND, |sim| sim.all(is_alone)));
    assert_eq!(toy(&sim, B).ends().len(), 1);
    for node in sim.nodes() {
        sim.crash(node, Crash::Process);
    }
    assert!(!sim.all(|_| true), "no node is left of which it could be true");
}
