//! Parts of a network meet through their common seeds.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use rs2p_base::Output;
use rs2p_mesh::{Mesh, MeshInit};
use rs2p_simnet::{Network, NodeIndex, NodeInit, Sim, Step};

const SECOND: Duration = Duration::from_secs(1);

fn node(it: NodeInit<Mesh>, seeds: &[u32]) -> MeshInit {
    let seeds = seeds.iter().map(|seed| NodeIndex(*seed).address());
    MeshInit::new("seeds", it.address, it.seed).seeds(seeds)
}

fn start(sim: &mut Sim<Mesh>, nodes: u32, seeds: &[u32]) {
    for _ in 0..nodes {
        sim.add(|it| node(it, seeds).mesh());
        sim.run_for(10 * SECOND / nodes);
    }
    sim.run_for(30 * SECOND);
}

/// The even and the odd nodes.
fn sites(nodes: u32) -> [Vec<NodeIndex>; 2] {
    [0, 1].map(|first| (first..nodes).step_by(2).map(NodeIndex).collect())
}

fn is_whole(sim: &Sim<Mesh>) -> bool {
    sim.components().windows(2).all(|it| it[0] == it[1])
}

/// Runs for a while, and counts the dials of nodes 0 and 1.
fn dials_of_seeds(sim: &mut Sim<Mesh>, seconds: u32) -> usize {
    let dials = Arc::new(AtomicUsize::new(0));
    let counter = dials.clone();
    sim.trace(sim.nodes(), Duration::ZERO..Duration::MAX, move |record| {
        if let Step::Output(Output::Dial { to, .. }) = record.step
            && [0, 1].map(|it| NodeIndex(it).address()).contains(to)
        {
            counter.fetch_add(1, Ordering::Relaxed);
        }
    });
    sim.run_for(seconds * SECOND);
    dials.load(Ordering::Relaxed)
}

fn start_apart_and_meet(nodes: u32) {
    let mut sim = Sim::new(1, Network::default());
    let [east, west] = sites(nodes);
    let cut = sim.partition_between(&east, &west);
    start(&mut sim, nodes, &[0, 1]);
    sim.run_for(60 * SECOND);
    let apart = dials_of_seeds(&mut sim, 60);
    assert!(!is_whole(&sim));
    sim.heal(cut);
    let meeting = dials_of_seeds(&mut sim, 60);
    assert!(is_whole(&sim));
    assert!(apart <= 20 && meeting <= 20, "{apart} and {meeting} dials");
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn sites_that_start_apart_meet_within_a_minute_by_few_dials() {
    start_apart_and_meet(60);
}

#[test]
fn a_seed_that_restarts_without_any_address_is_found_again() {
    let mut sim = Sim::new(1, Network::default());
    start(&mut sim, 20, &[0]);
    sim.stop(NodeIndex(0));
    sim.run_for(300 * SECOND);
    sim.restart(NodeIndex(0), |it| node(it, &[]).mesh());
    sim.run_for(60 * SECOND);
    assert!(is_whole(&sim));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn sites_meet_although_their_seeds_are_full() {
    let mut sim = Sim::new(1, Network::default());
    let [east, west] = sites(40);
    let cut = sim.partition_between(&east, &west);
    for _ in 0..2 {
        sim.add(|it| {
            let mut init = node(it, &[]);
            init.config.max_peers = 2;
            init.mesh()
        });
    }
    start(&mut sim, 38, &[0, 1]);
    sim.run_for(120 * SECOND);
    sim.heal(cut);
    sim.run_for(60 * SECOND);
    assert!(is_whole(&sim));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_single_node_that_names_the_other_site_connects_the_two() {
    let mut sim = Sim::new(1, Network::default());
    let [east, west] = sites(31);
    let cut = sim.partition_between(&east, &west);
    for number in 0..30 {
        sim.add(|it| node(it, &[number % 2]).mesh());
    }
    start(&mut sim, 1, &[0, 1]);
    sim.run_for(120 * SECOND);
    sim.heal(cut);
    sim.run_for(60 * SECOND);
    assert!(is_whole(&sim));
}

mod long {
    use super::*;

    #[test]
    #[ignore = "slow: cargo xtask ci long runs it"]
    fn a_site_without_a_seed_returns_after_more_than_a_day() {
        let mut sim = Sim::new(1, Network::default());
        start(&mut sim, 24, &[0]);
        let [east, west] = sites(24);
        let cut = sim.partition_between(&east, &west);
        sim.run_for(25 * 3_600 * SECOND);
        sim.heal(cut);
        sim.run_for(60 * SECOND);
        assert!(is_whole(&sim));
    }
}
