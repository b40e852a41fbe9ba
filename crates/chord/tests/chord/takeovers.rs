//! The replicas of a failed owner serve its range at once, and copy it afterwards.

use std::time::Duration;

use rs2p_chord::machines::Lease;
use rs2p_chord::{ChordConfig, Table};
use rs2p_simnet::{Crash, Effect, Latency, Network, NodeIndex, NodeSet, Rule};
use rs2p_wire::Value;

use crate::chord::available;
use crate::chord::majorities::{consistency, ring, start_with};
use crate::chord::network::{ChordNet as _, Net, SECOND, both_modes};
use crate::chord::outages::time_until;

fn local() -> Network {
    Network { latency: Latency::uniform(SECOND / 1_000, SECOND / 200), ..Network::default() }
}

/// A ring whose links need about four seconds to list the range of "key 0", and more to copy it.
fn slow_ring(nodes: usize, seed: u64, config: &ChordConfig) -> (Net, Vec<NodeIndex>) {
    let network = Network { bandwidth: Some(20_000), ..local() };
    let (mut net, ring) = ring(nodes, seed, network, config);
    let range = net.chord(ring[0]).lease().unwrap().range;
    let keys = (0..1_000_000).map(|it| it.to_string());
    let keys = keys.filter(|key| range.contains(Table::HOME.position(key.as_bytes()).point()));
    for keys in keys.take(1_200).collect::<Vec<_>>().chunks(40) {
        let set = |key| net.call(ring[0], |chord, cx| chord.set(cx, key, &Value::from(1)));
        for request in keys.iter().map(set).collect::<Vec<_>>() {
            net.written(ring[0], request.unwrap().unwrap()).unwrap();
        }
    }
    net.run_for(10 * SECOND);
    (net, ring)
}

fn restart(net: &mut Net, node: NodeIndex, config: &ChordConfig) {
    start_with(net, node, config, net.disks[&node].saved.clone(), false);
}

fn time_to_write(net: &mut Net, node: NodeIndex) -> Duration {
    let begin = net.sim.elapsed();
    net.set(node, "key 0", 7).unwrap();
    net.sim.elapsed() - begin
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_takeover_neither_lists_nor_copies_the_range_before_it_serves() {
    for (seed, nodes) in (0..).zip([3, 5]) {
        let (mut net, ring) = slow_ring(nodes, seed, &consistency());
        net.sim.crash(ring[0], Crash::Process);
        let time = time_to_write(&mut net, ring[2]);
        assert!(time < 2 * SECOND, "seed {seed}: {time:?}");
        let copies = |net: &Net| net.chord(ring[1]).status().replicas.len();
        assert!(nodes == 3 || copies(&net) == 2, "the new replica lacks the records");
        net.run_for(ChordConfig::default().replace_after + 60 * SECOND);
        assert!(nodes == 3 || copies(&net) == 3, "seed {seed}");
        assert_eq!(net.holders(Table::HOME, "key 0").len(), 3.min(nodes - 1));
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn the_heir_of_a_member_that_has_withdrawn_serves_before_it_copies_the_range() {
    let (mut net, ring) = slow_ring(6, 1, &ChordConfig { replicas: 5, ..consistency() });
    // The owner still votes for its heir.
    let _cut = net.sim.partition_between(&ring[..1], &ring[2..5]);
    time_until(&mut net, |net| net.chord(ring[0]).ring().is_none());
    let time = time_to_write(&mut net, ring[1]);
    assert!(time < 2 * SECOND, "{time:?}");
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn any_member_has_a_reply_within_two_seconds_of_a_freeze_or_a_crash() {
    let cases = [(3, 1), (3, 2), (5, 1), (5, 3), (5, 4), (8, 5)];
    for config in both_modes() {
        for crash in [None, Some(Crash::Process), Some(Crash::Host)] {
            for (seed, (nodes, client)) in (0..).zip(cases) {
                let (mut net, ring) = ring(nodes, seed, local(), &config);
                net.run_for(SECOND + seed as u32 * SECOND / 20);
                // The owner has a whole lease.
                net.set(ring[0], "key 0", 6).unwrap();
                match crash {
                    Some(crash) => net.sim.crash(ring[0], crash),
                    None => assert!(net.sim.pause(ring[0])),
                }
                let time = time_to_write(&mut net, ring[client]);
                println!("{:?}, {crash:?}, {nodes} members: {time:?}", config.partition);
                assert!(time < 2 * SECOND, "seed {seed}: {time:?}");
                if crash.is_none() {
                    net.sim.resume(ring[0]);
                    assert_eq!(net.get(ring[0], "key 0"), Ok(Some(7.into())));
                }
            }
        }
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_takeover_outlasts_the_lease_of_the_owner_even_if_clocks_jump() {
    for seed in 0..6 {
        let (mut net, ring) = ring(3, seed, local(), &available());
        net.run_for(SECOND + seed as u32 * SECOND / 20);
        let begin = net.sim.elapsed();
        net.set(ring[0], "key 0", 6).unwrap();
        // The others notice this at once, and cannot tell it from links that were reset.
        net.sim.crash(ring[0], Crash::Process);
        for node in &ring[1..] {
            net.sim.set_clock(*node, net.sim.clock_of(*node) + 5 * SECOND);
        }
        net.set(ring[1], "key 0", 7).unwrap();
        let time = net.sim.elapsed() - begin;
        assert!(time > Lease::DURATION, "seed {seed}: {time:?}");
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn an_heir_serves_its_own_range_while_the_lease_of_the_failed_owner_expires() {
    for (seed, nodes) in (0..).zip([3, 4, 5]) {
        let (mut net, ring) = ring(nodes, seed, local(), &available());
        let own = net.chord(ring[1]).lease().unwrap().range;
        let mut keys = (0..1_000_000).map(|it| it.to_string());
        let key = keys.find(|it| own.contains(Table::HOME.position(it.as_bytes()).point()));
        let key = key.unwrap();
        net.set(ring[0], "key 0", 6).unwrap();
        net.sim.crash(ring[0], Crash::Process);
        let end = net.sim.elapsed() + 3 * SECOND;
        while net.sim.elapsed() < end {
            let begin = net.sim.elapsed();
            net.set(ring[1], &key, 7).unwrap();
            let time = net.sim.elapsed() - begin;
            // Of three members, the failed one is also a replica of the heir, for which a round waits 0.5 s.
            assert!(time < if nodes == 3 { SECOND * 3 / 5 } else { SECOND / 4 }, "{time:?}");
            net.run_for(SECOND / 20);
        }
        assert_ne!(net.chord(ring[1]).lease().unwrap().range, own, "it has not taken over");
    }
}

#[test]
fn an_heir_waits_for_no_lease_that_its_owner_has_given_up() {
    let (mut net, ring) = ring(4, 1, local(), &available());
    net.disks.get_mut(&ring[0]).unwrap().is_full = true;
    let home = Table::HOME.position(b"key 0").point();
    let serves =
        |net: &Net, node| net.chord(node).lease().is_some_and(|it| it.range.contains(home));
    while serves(&net, ring[0]) {
        assert!(net.sim.elapsed() < 120 * SECOND);
        net.call(ring[0], |chord, cx| chord.set(cx, "key 0", &7.into()).unwrap());
        net.run_for(SECOND / 20);
    }
    let time = time_until(&mut net, |net| serves(net, ring[1]));
    assert!(time < Lease::DURATION / 2, "{time:?}");
}

#[test]
fn nor_for_one_that_a_claim_of_its_owner_has_ended() {
    let config = ChordConfig { replicas: 5, ..available() };
    let (mut net, ring) = ring(5, 1, local(), &config);
    let disk = net.disks.get_mut(&ring[0]).unwrap();
    (disk.is_full, disk.write_delay) = (true, SECOND * 7 / 10);
    net.sim.crash(ring[2], Crash::Process);
    let home = Table::HOME.position(b"key 0").point();
    let serves =
        |net: &Net, node| net.chord(node).lease().is_some_and(|it| it.range.contains(home));
    while serves(&net, ring[0]) {
        assert!(net.sim.elapsed() < 120 * SECOND);
        net.call(ring[0], |chord, cx| chord.get(cx, "key 0").unwrap());
        net.call(ring[0], |chord, cx| chord.set(cx, "key 0", &7.into()).unwrap());
        net.run_for(SECOND / 20);
    }
    assert!(net.chord(ring[0]).ring().is_some(), "it has withdrawn before its claim");
    time_until(&mut net, |net| net.chord(ring[0]).ring().is_none());
    let time = time_until(&mut net, |net| serves(net, ring[1]));
    assert!(time < Lease::DURATION / 4, "{time:?}");
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn an_owner_that_crashes_whenever_it_has_a_lease_delays_writes_only_briefly() {
    for config in both_modes() {
        let (mut net, ring) = ring(4, 1, local(), &config);
        for value in 1..6 {
            let is_stored = |net: &Net| {
                let record = net.chord(ring[1]).record(Table::HOME, "key 0").unwrap();
                record.value.as_ref().unwrap().to_value() == value.into()
            };
            let (begin, mut set) = (net.sim.elapsed(), None);
            while !is_stored(&net) {
                assert!(net.sim.elapsed() - begin < 3 * SECOND, "write {value}");
                net.sim.crash(ring[0], Crash::Process);
                restart(&mut net, ring[0], &config);
                set =
                    set.or_else(|| net.call(ring[2], |it, cx| it.set(cx, "key 0", &value.into())));
                time_until(&mut net, |net| net.chord(ring[0]).lease().is_some());
            }
            net.written(ring[2], set.unwrap().unwrap()).unwrap();
        }
    }
}

#[test]
fn a_second_restart_waits_for_the_heir_also_if_that_has_not_noticed_the_first() {
    let (mut net, ring) = ring(3, 1, local(), &consistency());
    let home = Table::HOME.position(b"key 0").point();
    // The owner finds its place through another member.
    let cut = net.sim.partition_between(&ring[..1], &ring[1..2]);
    net.sim.crash(ring[0], Crash::Host);
    restart(&mut net, ring[0], &consistency());
    net.run_for(SECOND / 5);
    net.sim.heal(cut);
    time_until(&mut net, |net| net.chord(ring[0]).lease().is_some());
    net.sim.crash(ring[0], Crash::Host);
    restart(&mut net, ring[0], &consistency());
    time_until(&mut net, |net| net.chord(ring[0]).ring().is_some());
    assert!(net.chord(ring[1]).lease().is_some_and(|it| it.range.contains(home)));
}

#[test]
fn a_predecessor_serves_the_range_of_a_new_member_that_waits_for_a_dial() {
    let (mut net, ring) = ring(3, 1, local(), &consistency());
    net.sim.crash(ring[0], Crash::Process);
    net.run_for(5 * SECOND);
    let _cut = net.sim.partition_between(&ring[..1], &ring[2..]);
    restart(&mut net, ring[0], &consistency());
    while net.chord(ring[0]).lease().is_none() {
        let time = time_to_write(&mut net, ring[1]);
        assert!(time < SECOND && net.sim.elapsed() < 120 * SECOND, "{time:?}");
        net.run_for(SECOND / 10);
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn an_heir_with_a_slow_disk_leaves_both_ranges_to_the_next_one() {
    for config in both_modes() {
        let (mut net, ring) = ring(6, 1, local(), &ChordConfig { replicas: 5, ..config });
        net.disks.get_mut(&ring[1]).unwrap().write_delay = 4 * SECOND;
        net.set(ring[0], "key 0", 6).unwrap();
        net.run_for(2 * SECOND);
        net.sim.crash(ring[0], Crash::Process);
        let time = time_to_write(&mut net, ring[3]);
        assert!(time < SECOND * 5 / 2, "{time:?}");
    }
}

#[test]
fn a_replica_that_catches_up_while_the_heir_waits_for_a_lease_is_not_left_behind() {
    let (mut net, ring) = ring(4, 1, local(), &available());
    net.disks.get_mut(&ring[3]).unwrap().write_delay = SECOND / 5;
    net.set(ring[0], "key 0", 6).unwrap();
    net.sim.crash(ring[0], Crash::Process);
    let home = Table::HOME.position(b"key 0").point();
    time_until(&mut net, |net| {
        net.chord(ring[1]).lease().is_some_and(|it| it.range.contains(home))
    });
    assert_eq!(net.chord(ring[1]).status().replicas.len(), 3);
}

#[test]
fn a_forced_takeover_waits_for_no_lease_that_has_expired() {
    let (mut net, ring) = ring(5, 1, local(), &available());
    net.set(ring[0], "key 0", 6).unwrap();
    for node in [ring[0], ring[2]] {
        net.sim.crash(node, Crash::Host);
    }
    let write = net.call(ring[1], |chord, cx| chord.set(cx, "key 0", &7.into())).unwrap().unwrap();
    let has_forced = |net: &Net| net.chord(ring[1]).status().counts.forced > 0;
    time_until(&mut net, has_forced);
    let home = Table::HOME.position(b"key 0").point();
    let serves = |net: &Net| net.chord(ring[1]).lease().is_some_and(|it| it.range.contains(home));
    let time = time_until(&mut net, serves);
    assert!(time < Lease::DURATION / 2, "{time:?}");
    net.written(ring[1], write).unwrap();
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_node_suspects_a_peer_that_does_not_hear_it_although_that_peer_pings_it() {
    for seed in 0..4 {
        let (mut net, ring) = ring(4, seed, local(), &consistency());
        let (from, to) = (NodeSet::from_iter([ring[3]]), NodeSet::from_iter([ring[0]]));
        net.sim.add_rule(Rule { from, to, effect: Effect::Block });
        net.call(ring[3], |chord, cx| chord.get(cx, "key 0").unwrap());
        let time = time_until(&mut net, |net| net.chord(ring[3]).status().suspect_peers > 0);
        assert!(time < SECOND * 9 / 4, "seed {seed}: {time:?}");
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_takeover_finds_the_writes_that_only_one_survivor_has() {
    for (seed, (nodes, cut_off)) in (0..).zip([(3, 1), (3, 2), (5, 1), (5, 2)].repeat(2)) {
        let (mut net, ring) = ring(nodes, seed, Network::default(), &consistency());
        let cut = net.sim.partition_between(&[ring[0]], &[ring[cut_off]]);
        let request = net.call(ring[0], |chord, cx| chord.set(cx, "key 0", &7.into()));
        net.written(ring[0], request.unwrap().unwrap()).unwrap();
        net.sim.crash(ring[0], Crash::Host);
        net.sim.heal(cut);
        assert_eq!(net.get(ring[1], "key 0"), Ok(Some(7.into())), "seed {seed}");
        // The claim has left the write on a majority.
        net.run_for(SECOND);
        let holders = net.holders(Table::HOME, "key 0");
        let has_write = |node| holders.iter().any(|it| it.0 == node && it.1.version.counter == 2);
        assert!(has_write(ring[1]) && has_write(ring[2]), "seed {seed}");
    }
}
