//! Ranges that lose the majority of their replicas, and what happens when it returns.

use rs2p_chord::cause::ReadError;
use rs2p_chord::{ChordConfig, Partition, Table, WriteError};
use rs2p_simnet::{Crash, NodeIndex};
use rs2p_wire::Value;

use crate::chord::available;
use crate::chord::bench::{Bench, NIL, REPLICA, binary, id, list};
use crate::chord::network::{ChordNet as _, Net, SECOND, both_modes};

fn consistency() -> ChordConfig {
    ChordConfig { partition: Partition::Consistency, ..ChordConfig::default() }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn with_availability_both_sides_write_and_the_later_write_wins() {
    for (seed, (members, cut_off)) in (0..).zip([(2, 1), (3, 1), (5, 2), (8, 4)]) {
        let mut net = Net::settled(members, seed, &available());
        let ring = net.ring();
        let (one, other) = (ring[0], ring[cut_off]);
        net.write_all(one, 30, 0);
        let cut = net.sim.partition(&ring[..cut_off]);
        net.run_for(30 * SECOND);
        // Both sides write ten keys, one side ten more, and ten stay as they are.
        net.write_all(one, 20, 100);
        net.write_all(other, 10, 200);
        net.read_all(&[one], 20, 100);
        net.read_all(&[other], 10, 200);
        assert!(net.chord(ring[cut_off - 1]).status().counts.forced > 0);
        net.sim.heal(cut);
        net.wait_for_ring();
        net.run_for(30 * SECOND);
        for number in 0..30 {
            let (key, value) = (format!("key {number}"), number + [200, 100, 0][number / 10]);
            for node in [one, other] {
                assert_eq!(net.get(node, &key), Ok(Some(value.into())), "seed {seed}");
            }
            assert_eq!(net.holders(Table::HOME, &key).len(), members.min(3), "seed {seed}");
        }
        net.write_all(other, 30, 300);
        net.read_all(&ring, 30, 300);
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn with_consistency_only_the_side_with_most_replicas_serves_a_key() {
    for (seed, (members, cut_off)) in
        (0..).zip([(3, 1), (3, 2), (5, 1), (5, 2), (8, 1), (8, 4)].repeat(3))
    {
        let mut net = Net::settled(members, seed, &consistency());
        let ring = net.ring_from("key 0");
        net.write_all(ring[0], 1, 0);
        let cut = net.sim.partition(&ring[..cut_off]);
        let (majority, minority) =
            if cut_off == 1 { (ring[1], ring[0]) } else { (ring[0], ring[cut_off]) };
        for base in [100, 200] {
            assert!(matches!(net.get(minority, "key 0"), Err(ReadError::Unavailable { .. })));
            let write = net.set(minority, "key 0", 7);
            assert!(matches!(write, Err(WriteError::NotAcknowledged { .. })), "seed {seed}");
            net.write_all(majority, 1, base);
            net.read_all(&[majority], 1, base);
            net.run_for(30 * SECOND);
        }
        net.sim.heal(cut);
        // A dial that began during the partition hangs for 10 s, and the next one follows after 5 s.
        net.run_for(15 * SECOND);
        net.wait_for_ring();
        let begin = net.sim.elapsed();
        net.read_all(&ring, 1, 200);
        net.write_all(minority, 30, 300);
        assert!(net.sim.elapsed() - begin < 5 * SECOND, "seed {seed}");
        net.read_all(&ring, 30, 300);
        assert!(net.sim.all(|chord| chord.status().counts.forced == 0));
    }
}

#[test]
fn with_consistency_a_replica_whose_disk_may_be_old_does_not_complete_a_majority() {
    let mut net = Net::settled(3, 1, &consistency());
    let ring = net.ring_from("key");
    net.set(ring[0], "key", "old").unwrap();
    let old = [ring[0], ring[1]].map(|node| (node, net.snapshot(node)));
    net.set(ring[0], "key", "new").unwrap();
    net.sim.pause(ring[2]);
    for (node, disk) in &old {
        net.sim.crash(*node, Crash::Process);
        net.restart(*node, &consistency(), disk);
    }
    net.run_for(40 * SECOND);
    assert!(matches!(net.get(ring[0], "key"), Err(ReadError::Unavailable { .. })));
    net.sim.resume(ring[2]);
    net.wait_for_ring();
    assert_eq!(net.get(ring[0], "key"), Ok(Some("new".into())));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_key_that_was_deleted_while_its_owner_was_cut_off_stays_out_of_listings() {
    for config in both_modes() {
        let mut net = Net::settled(5, 3, &config);
        let ring = net.ring_from("key 0");
        net.write_all(ring[2], 2, 0);
        let cut = net.sim.partition(&ring[..1]);
        net.run_for(90 * SECOND);
        net.change(ring[2], |chord, cx| chord.del(cx, "key 0")).unwrap();
        net.sim.heal(cut);
        net.wait_for_ring();
        net.run_for(30 * SECOND);
        for node in &ring {
            assert_eq!(net.keys(*node), ["key 1"]);
            assert_eq!(net.get(*node, "key 0"), Ok(None));
        }
        net.set(ring[0], "key 0", 1).unwrap();
        assert_eq!(net.keys(ring[3]), ["key 0", "key 1"]);
    }
}

#[test]
fn with_consistency_a_replica_that_restarts_as_a_client_stays_in_its_groups() {
    let mut net = Net::settled(2, 1, &consistency());
    let ring = net.ring_from("key");
    let disk = net.snapshot(ring[1]);
    net.sim.crash(ring[1], Crash::Process);
    net.restart(ring[1], &ChordConfig { joins: false, ..consistency() }, &disk);
    net.run_for(60 * SECOND);
    assert!(net.write_all(ring[0], 20, 0).iter().all(|it| it.replicas == 2));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_single_replica_receives_what_was_written_while_it_was_paused() {
    for (seed, nodes) in (0..).zip([2, 2, 3, 5]) {
        let mut net = Net::settled(nodes, seed, &ChordConfig { replicas: 1, ..available() });
        let ring = net.ring_from("key");
        net.set(ring[1], "key", "old").unwrap();
        net.sim.pause(ring[0]);
        net.run_for(100 * SECOND);
        net.set(ring[1], "key", "new").unwrap();
        net.sim.resume(ring[0]);
        net.run_for(60 * SECOND);
        for node in ring {
            assert_eq!(net.get(node, "key"), Ok(Some("new".into())), "seed {seed}");
        }
    }
}

/// A ring with one replica and 60 keys, in which neighbours return after their ranges were taken over.
fn after_forced_claim(nodes: usize, paused: usize, seed: u64, pause: u32) -> (Net, Vec<NodeIndex>) {
    let mut net = Net::settled(nodes, seed, &ChordConfig { replicas: 1, ..available() });
    let ring = net.ring();
    net.write_all(ring[0], 60, 0);
    net.run_for(10 * SECOND);
    let paused = ring[1..=paused].to_vec();
    for node in &paused {
        net.sim.pause(*node);
    }
    net.run_for(pause * SECOND);
    assert!(net.chord(ring[0]).status().counts.forced > 0, "seed {seed}");
    for node in &paused {
        net.sim.resume(*node);
    }
    (net, paused)
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_single_replica_claims_its_range_back_after_a_forced_claim() {
    for (seed, (nodes, paused)) in (0..12).zip([(2, 1), (3, 1), (5, 2), (8, 3)].into_iter().cycle())
    {
        let (mut net, returned) = after_forced_claim(nodes, paused, seed, 100);
        let epoch = |net: &Net, node| net.chord(node).lease().unwrap().epoch;
        let forced = epoch(&net, net.ring()[0]);
        net.run_for(60 * SECOND);
        assert!(returned.iter().all(|node| epoch(&net, *node) > forced), "seed {seed}");
        let epochs = |net: &Net| Vec::from_iter(net.sim.nodes().map(|node| epoch(net, node)));
        let before = epochs(&net);
        net.run_for(60 * SECOND);
        assert_eq!(epochs(&net), before, "seed {seed}: claims do not end");
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_single_replica_hands_over_its_records_after_a_forced_claim() {
    for (seed, (nodes, paused)) in (0..9).zip([(2, 1), (3, 1), (5, 2)].into_iter().cycle()) {
        for wait in [0, 1, 90] {
            let (mut net, returned) = after_forced_claim(nodes, paused, seed, 45);
            net.run_for(wait * SECOND);
            for node in returned.into_iter().rev() {
                assert_eq!(net.unjoin(node), 0, "seed {seed}, after {wait} s");
            }
            net.expect_all(60);
        }
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn every_range_gets_one_group_again_after_a_partition() {
    for (seed, nodes) in (0..).zip([8, 12, 48]) {
        let mut net = Net::settled(nodes, seed, &available());
        let ring = net.ring();
        let epochs =
            |net: &Net| Vec::from_iter(ring.iter().map(|it| net.chord(*it).lease().unwrap().epoch));
        let cut = net.sim.partition_between(&ring[..nodes / 2], &ring[nodes / 2..]);
        net.run_for(100 * SECOND);
        let apart = epochs(&net);
        net.sim.heal(cut);
        net.run_for(90 * SECOND);
        let merged = epochs(&net);
        // The last member of each side has taken over the other side.
        let forced = |index| apart[if index < nodes / 2 { nodes - 1 } else { nodes / 2 - 1 }];
        assert!((0..nodes).all(|it| merged[it] > forced(it)), "seed {seed}: {apart:?}, {merged:?}");
        net.run_for(60 * SECOND);
        assert_eq!(epochs(&net), merged, "seed {seed}: claims do not end");
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn the_return_of_an_isolated_member_causes_claims_only_near_it() {
    let mut net = Net::settled(16, 1, &available());
    let ring = net.ring();
    net.run_for(30 * SECOND);
    let leases = |net: &Net| {
        Vec::from_iter(ring[6..12].iter().map(|it| net.chord(*it).status().counts.leases))
    };
    let (before, cut) = (leases(&net), net.sim.partition(&ring[..1]));
    net.run_for(60 * SECOND);
    let range = net.chord(ring[0]).lease().unwrap().range;
    assert_eq!(range.from, range.to);
    net.sim.heal(cut);
    net.run_for(120 * SECOND);
    assert!(net.is_one_ring());
    assert_eq!(leases(&net), before);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn replicas_that_return_during_a_forced_claim_are_asked_before_the_range_is_served() {
    for seed in 0..3 {
        let config = available();
        let mut net = Net::settled(4, seed, &config);
        let ring = net.ring();
        net.write_all(ring[0], 60, 0);
        let disks: Vec<_> = ring[1..].iter().map(|node| (*node, net.snapshot(*node))).collect();
        ring[1..].iter().for_each(|node| net.sim.crash(*node, Crash::Host));
        let is_forced = (0..600).any(|_| {
            net.run_for(SECOND / 10);
            net.chord(ring[0]).status().counts.forced > 0
        });
        assert!(is_forced, "seed {seed}");
        disks.iter().for_each(|(node, disk)| net.restart(*node, &config, disk));
        net.read_all(&[ring[0]], 60, 0);
    }
}

#[test]
fn an_owner_shows_no_range_of_which_a_replica_has_promised_a_part_to_another_node() {
    let (from, to) = (binary(id(100)), binary(id(200)));
    let watch = list![10, list![list![from.clone(), to], "", NIL, NIL, true, false]];
    let scan = |counts: bool| list![14, from.clone(), "", counts];
    for (op, answer) in [(watch, 13), (scan(false), 8), (scan(true), 17)] {
        // The replica stores the round for the whole range, or only for its first half.
        for (end, expected) in [(200, answer), (150, 3)] {
            let (mut bench, [replica]) = Bench::in_ring(consistency(), [200]);
            let client = bench.client(50);
            assert_eq!(bench.ask(client, op.clone()), NIL);
            bench.run_for(SECOND / 20);
            for round in bench.take(replica, REPLICA).iter().filter(|it| it[0] == 7.into()) {
                let stored = list![0, binary(id(end)), true, false];
                bench.send(replica, REPLICA, list![8, round[1].clone(), round[3].clone(), stored]);
            }
            assert_eq!(bench.answer(client)[0], Value::from(expected), "{op}");
        }
    }
}
