//! All nodes hold the same in the end.

use std::collections::BTreeSet;

use rs2p_simnet::{Effect, NodeIndex, NodeSet, Rule, Sim};
use rs2p_sync::{SyncConfig, SyncNode};

use crate::sync::network::{SECOND, add, agree, call, held, network_that, networks};

#[test]
fn what_one_sets_all_have() {
    for mut sim in networks(8, &SyncConfig::default()) {
        for number in 0..20 {
            let set = call(&mut sim, NodeIndex(number % 8), |sync, cx| {
                sync.set(cx, format!("{number}"), number)
            });
            set.unwrap().unwrap();
        }
        sim.run_for(5 * SECOND);
        assert!(agree(&sim));
        assert_eq!(held(&sim, NodeIndex(3)).len(), 20);
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn who_comes_late_gets_everything() {
    let config = SyncConfig::default();
    for mut sim in networks(4, &config) {
        for number in 0..1_000 {
            call(&mut sim, NodeIndex(number % 4), |sync, cx| {
                sync.set(cx, format!("{number}"), number)
            })
            .unwrap()
            .unwrap();
            sim.run_for(SECOND / 100);
        }
        sim.run_for(SECOND);
        let late = add(&mut sim, &config);
        sim.run_for(5 * SECOND);
        assert_eq!(sim.machine(late).unwrap().len(), 1_000);
        sim.run_for(5 * SECOND);
        assert!(agree(&sim));
        let status = sim.machine(late).unwrap().status();
        println!("{:?}", status.counts);
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn whatever_a_network_of_broken_links_loses_all_agree_soon_after() {
    for (count, leasing, signs) in
        [(3, true, false), (5, false, false), (8, true, false), (3, true, true), (4, false, true)]
    {
        let config = SyncConfig { leasing, ..SyncConfig::default() };
        let mut sim = network_that(signs, count, &config);
        let (from, to) = (NodeSet::all(), NodeSet::all());
        let breaks = sim.add_rule(Rule { from, to, effect: Effect::Break(0.2) });
        let (some, others): (Vec<_>, Vec<_>) = sim.nodes().partition(|node| node.0 < count / 2);
        let cut = sim.partition_one_way(&some, &others);
        for number in 0..300_u32 {
            let node = NodeIndex((number * 7) % count);
            let key = format!("{}", number % 60);
            call(&mut sim, node, |sync, cx| {
                // Others may have the lease, and nobody may be there.
                if number % 5 == 4 {
                    drop(sync.del(cx, &key));
                } else {
                    drop(sync.set(cx, &key, number));
                }
            });
            sim.run_for(SECOND / 10);
        }
        assert!(!agree(&sim), "nothing was lost");
        assert!(sim.remove_rule(breaks) > 0 && sim.heal(cut) > 0);
        assert!(sim.wait_for(180 * SECOND, agree), "{count} nodes do not agree");
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn comparisons_add_little_to_steady_writes_that_all_arrive() {
    let [usual, never] = [60, 100_000].map(|seconds| {
        let config = SyncConfig { compare: seconds * SECOND, ..SyncConfig::default() };
        let mut sim = network_that(false, 12, &config);
        sim.run_for(30 * SECOND);
        let fetches = |sim: &Sim<SyncNode>| -> u64 {
            sim.nodes().map(|node| sim.machine(node).unwrap().status().counts.different).sum()
        };
        let (before, fetched) = (sim.counts().bytes, fetches(&sim));
        let ends = |sim: &Sim<SyncNode>| {
            let of =
                |node| sim.machine(node).unwrap().mesh().peers().map(move |it| (node, it.link));
            BTreeSet::from_iter(sim.nodes().flat_map(of))
        };
        let (old_links, mut links) = (ends(&sim).len(), ends(&sim));
        for number in 0..1_800 {
            let (node, key) = (NodeIndex(number % 12), format!("{}", number % 600));
            call(&mut sim, node, |sync, cx| sync.set(cx, key, "x".repeat(100))).unwrap().unwrap();
            sim.run_for(SECOND / 30);
            links.extend(ends(&sim));
        }
        let bytes = sim.counts().bytes - before;
        // Each node compares at most twice in this minute, and on each new link. Both sides then fetch.
        let allowed = 12 * 2 * 2 + (links.len() - old_links) as u64;
        assert!(fetches(&sim) - fetched <= allowed, "{} fetches", fetches(&sim) - fetched);
        assert!(sim.wait_for(5 * SECOND, agree));
        bytes
    });
    println!("{usual} B, and {never} B without comparisons");
    assert!(usual > never && usual < never * 105 / 100);
}
