//! Two faults at once keep a range with a sound majority out of service only briefly.

use std::time::Duration;

use rs2p_chord::{ChordConfig, NotServing};
use rs2p_simnet::{Crash, Effect, NodeIndex, NodeSet, Rule};

use crate::chord::disks;
use crate::chord::majorities::consistency;
use crate::chord::network::{Net, SECOND};

/// A consistent ring with disks. The owner of "key" comes first, then its replicas, and its successor last.
fn ring(nodes: usize, replicas: usize) -> (Net, Vec<NodeIndex>, ChordConfig) {
    let config = ChordConfig { replicas, ..consistency() };
    let (mut net, _) = disks::ring(nodes, 1, &config);
    let ring = net.ring_from("key");
    net.set(ring[0], "key", 0).unwrap();
    (net, ring, config)
}

fn restart(net: &mut Net, node: NodeIndex, config: &ChordConfig) {
    net.sim.crash(node, Crash::Process);
    net.restart(node, config, &net.disks[&node].saved.clone());
    net.call(node, |chord, _| chord.acknowledge_saved()).unwrap();
}

pub(crate) fn time_until(net: &mut Net, holds: impl Fn(&Net) -> bool) -> Duration {
    let begin = net.sim.elapsed();
    while !holds(net) {
        assert!(net.sim.elapsed() - begin < 30 * SECOND);
        net.run_for(SECOND / 200);
    }
    net.sim.elapsed() - begin
}

/// Writes for half a minute.
fn longest_write(net: &mut Net, writer: NodeIndex) -> Duration {
    let (end, mut longest) = (net.sim.elapsed() + 30 * SECOND, Duration::ZERO);
    while net.sim.elapsed() < end {
        let begin = net.sim.elapsed();
        net.set(writer, "key", 1).unwrap();
        longest = longest.max(net.sim.elapsed() - begin);
        net.run_for(SECOND / 10);
    }
    longest
}

#[test]
fn an_heir_serves_its_own_range_while_the_inherited_one_needs_a_slow_disk() {
    let (mut net, ring, _) = ring(5, 3);
    net.disks.get_mut(&ring[1]).unwrap().write_delay = 4 * SECOND;
    net.sim.crash(ring[4], Crash::Process);
    let time = longest_write(&mut net, ring[0]);
    assert!(time < 4 * SECOND, "{time:?}");
    net.disks.get_mut(&ring[1]).unwrap().write_delay = Duration::ZERO;
    time_until(&mut net, |net| net.chord(ring[0]).serves().is_ok());
}

#[test]
fn a_restarted_owner_waits_only_once_for_a_replica_that_it_cannot_dial() {
    let (mut net, ring, config) = ring(3, 3);
    net.sim.crash(ring[1], Crash::Host);
    net.run_for(10 * SECOND);
    restart(&mut net, ring[0], &config);
    time_until(&mut net, |net| net.chord(ring[0]).ring().is_some());
    let time = time_until(&mut net, |net| net.chord(ring[0]).lease().is_some());
    assert!(time < 3 * SECOND, "{time:?}");
}

#[test]
fn an_owner_makes_way_if_its_majority_includes_a_replica_that_has_restarted() {
    let (mut net, ring, config) = ring(5, 5);
    let _cut = net.sim.partition_between(&ring[..1], &ring[2..4]);
    longest_write(&mut net, ring[0]);
    restart(&mut net, ring[4], &config);
    net.call(ring[0], |chord, cx| chord.set(cx, "key", &2.into()).unwrap());
    let time = time_until(&mut net, |net| net.chord(ring[0]).ring().is_none());
    assert!(time < 2 * SECOND, "{time:?}");
}

#[test]
fn a_lease_that_took_long_serves_before_its_replicas_change_again() {
    let (mut net, ring, _) = ring(7, 5);
    net.disks.get_mut(&ring[1]).unwrap().write_delay = SECOND * 3 / 5;
    net.sim.crash(ring[2], Crash::Process);
    time_until(&mut net, |net| net.chord(ring[0]).lease().is_none());
    let outage = time_until(&mut net, |net| net.chord(ring[0]).lease().is_some());
    net.sim.crash(ring[1], Crash::Process);
    let served = time_until(&mut net, |net| net.chord(ring[0]).lease().is_none());
    assert!(served + SECOND / 4 >= outage, "{served:?} after {outage:?}");
}

#[test]
fn an_owner_is_not_ready_while_its_rounds_queue_up() {
    let (mut net, ring, _) = ring(2, 2);
    let (from, to) = (NodeSet::from_iter([ring[0]]), NodeSet::all());
    // Each round completes a second after the one before it.
    for delay in 0..12 {
        let effect = Effect::Delay(SECOND * delay / 2);
        let rule = net.sim.add_rule(Rule { from: from.clone(), to: to.clone(), effect });
        net.call(ring[0], |chord, cx| chord.get(cx, "key").unwrap());
        net.run_for(SECOND / 2);
        net.sim.remove_rule(rule);
    }
    time_until(&mut net, |net| net.chord(ring[0]).serves() == Err(NotServing::Stalled));
}

#[test]
fn an_overloaded_owner_withdraws_although_its_timers_wait_behind_messages() {
    let (mut net, ring, _) = ring(3, 3);
    net.sim.slow_down(ring[0], SECOND / 10);
    for _ in 0..200 {
        net.call(ring[1], |chord, cx| chord.get(cx, "key").unwrap());
    }
    let time = time_until(&mut net, |net| net.chord(ring[0]).ring().is_none());
    assert!(time < 4 * SECOND, "{time:?}");
}

#[test]
fn a_proposal_that_was_given_up_needs_no_majority() {
    let (mut net, ring, _) = ring(4, 3);
    // The owner proposes the nodes 0, 1 and 3, and the slow disks of the last two delay that.
    let cut = net.sim.partition(&ring[2..3]);
    for node in [ring[1], ring[3]] {
        net.disks.get_mut(&node).unwrap().write_delay = SECOND / 2;
    }
    time_until(&mut net, |net| net.chord(ring[0]).lease().is_none());
    net.run_for(SECOND * 4 / 5);
    assert_eq!(net.chord(ring[0]).lease(), None);
    net.sim.crash(ring[1], Crash::Process);
    net.sim.crash(ring[3], Crash::Process);
    net.sim.heal(cut);
    net.set(ring[0], "key", 1).unwrap();
}

#[test]
fn a_member_without_a_lease_admits_a_replica_that_it_waits_for() {
    let (mut net, ring, config) = ring(5, 5);
    for node in &ring[2..] {
        net.sim.crash(*node, Crash::Process);
    }
    restart(&mut net, ring[0], &config);
    time_until(&mut net, |net| net.chord(ring[0]).ring().is_some());
    net.run_for(SECOND);
    restart(&mut net, ring[4], &config);
    let time = time_until(&mut net, |net| net.chord(ring[4]).ring().is_some());
    assert!(time < SECOND, "{time:?}");
}

#[test]
fn a_restarted_owner_does_not_wait_for_the_lease_of_its_last_run() {
    let config = ChordConfig::default();
    let (mut net, _) = disks::ring(3, 1, &config);
    let ring = net.ring_from("key");
    net.set(ring[0], "key", 1).unwrap();
    restart(&mut net, ring[0], &config);
    time_until(&mut net, |net| net.chord(ring[0]).ring().is_some());
    let time = time_until(&mut net, |net| net.chord(ring[0]).lease().is_some());
    assert!(time < SECOND * 3 / 2, "{time:?}");
}
