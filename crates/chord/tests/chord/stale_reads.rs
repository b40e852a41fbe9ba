//! Faults after which a former owner holds values that have been overwritten. No read returns them.

use rs2p_chord::ChordConfig;
use rs2p_simnet::{Crash, NodeIndex};

use crate::chord::network::{ChordNet as _, Net, SECOND, both_modes};

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn after_a_pause() {
    in_small_rings(|net, _, owner, other| {
        net.sim.pause(owner);
        net.run_for(5 * SECOND);
        net.write_all(other, KEYS, 1_000);
        net.sim.resume(owner);
        read_for_a_while(net, &[owner, other], 1_000);
    });
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn after_a_restart_from_an_old_disk() {
    in_small_rings(|net, config, owner, other| {
        let disk = net.snapshot(owner);
        // The second time, the node returns before the others have replaced it.
        for (base, downtime) in [(1_000, 5), (2_000, 0)] {
            net.write_all(other, KEYS, base);
            net.sim.crash(owner, Crash::Process);
            net.run_for(downtime * SECOND);
            net.restart(owner, config, &disk);
            read_for_a_while(net, &[owner, other], base);
            net.run_for(10 * SECOND);
        }
    });
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn while_two_neighbours_cannot_reach_each_other() {
    in_small_rings(|net, _, owner, predecessor| {
        let cut = net.sim.partition_between(&[owner], &[predecessor]);
        for base in [1_000, 2_000] {
            net.write_all(owner, KEYS, base);
            net.read_all(&[predecessor], KEYS, base);
            net.write_all(predecessor, KEYS, base + 500);
            net.read_all(&[owner], KEYS, base + 500);
            net.run_for(60 * SECOND);
        }
        assert!(net.sim.heal(cut) > 0);
        read_for_a_while(net, &[owner, predecessor], 2_500);
    });
}

/// Runs a test with the owner of a key and its predecessor.
fn in_small_rings(test: fn(&mut Net, &ChordConfig, NodeIndex, NodeIndex)) {
    for config in both_modes() {
        for (seed, members) in (0..).zip([3, 3, 3, 5, 5, 8, 8, 16]) {
            let mut net = Net::settled(members, seed, &config);
            let ring = net.ring_from("key 0");
            net.write_all(ring[2], KEYS, 0);
            test(&mut net, &config, ring[0], ring[1]);
        }
    }
}

fn read_for_a_while(net: &mut Net, readers: &[NodeIndex], base: u64) {
    for millis in [20, 200, 1_000, 2_000, 0] {
        net.read_all(readers, KEYS, base);
        net.run_for(millis * SECOND / 1_000);
    }
}

const KEYS: u64 = 30;
