//! Values that expire.

use std::time::Duration;

use rs2p_base::Time;
use rs2p_chord::cause::Refusal;
use rs2p_chord::{Chord, ChordEvent, Table, WriteError, WriteOptions};
use rs2p_simnet::{Crash, NodeIndex};
use rs2p_wire::Value;

use crate::chord::network::{ChordNet as _, Net, SECOND, both_modes};

pub(crate) fn set_for(net: &mut Net, node: NodeIndex, key: &str, ttl: Duration) {
    let (value, options) = (Value::Map(Vec::new()), WriteOptions::new().expire_after(ttl));
    net.change(node, |chord, cx| chord.set_with(cx, key, &value, options)).unwrap();
}

fn expiry(net: &mut Net, node: NodeIndex, key: &str) -> Option<Time> {
    net.call(node, |chord, cx| chord.entry(cx, key)).unwrap().unwrap();
    let until = net.sim.elapsed() + 12 * SECOND;
    let entry = std::iter::from_fn(|| net.next_event(until)).find_map(|(_, event)| match event {
        ChordEvent::Entry { result, .. } => Some(result),
        _ => None,
    });
    entry.unwrap().unwrap().unwrap().expiry
}

fn copies_with_value(net: &Net, key: &str) -> usize {
    net.holders(Table::HOME, key).iter().filter(|(_, record)| record.value.is_some()).count()
}

#[test]
fn the_owner_deletes_a_value_on_time_without_a_read() {
    for config in both_modes() {
        let mut net = Net::settled(4, 1, &config);
        let client = net.ring_from("session")[3];
        set_for(&mut net, client, "session", 10 * SECOND);
        net.run_for(9 * SECOND);
        assert_eq!(copies_with_value(&net, "session"), 3);
        net.run_for(3 * SECOND / 2);
        assert_eq!(copies_with_value(&net, "session"), 0);
        assert_eq!(net.get(client, "session"), Ok(None));
        assert!(net.keys(client).is_empty());
    }
}

#[test]
fn deltas_and_swaps_keep_the_expiry_and_other_writes_end_it() {
    let mut net = Net::settled(3, 2, &both_modes()[1]);
    let node = net.ring()[0];
    let keys = ["deleted", "merged", "set", "swapped"];
    keys.iter().for_each(|key| set_for(&mut net, node, key, 20 * SECOND));
    let before = keys.map(|key| expiry(&mut net, node, key));
    assert!(before.iter().all(Option::is_some));
    net.run_for(5 * SECOND);
    net.change(node, |chord, cx| chord.del(cx, "deleted")).unwrap();
    for key in ["deleted", "merged"] {
        net.change(node, |chord, cx| chord.apply_delta(cx, key, vec![(1.into(), 2.into())]))
            .unwrap();
    }
    net.set(node, "set", 1).unwrap();
    let (old, new) = (Value::Map(Vec::new()), Value::from(1));
    net.change(node, |chord, cx| chord.compare_and_set(cx, "swapped", Some(&old), Some(&new)))
        .unwrap();
    assert_eq!(keys.map(|key| expiry(&mut net, node, key)), [None, before[1], None, before[3]]);
    net.run_for(20 * SECOND);
    assert_eq!(net.keys(node), ["deleted", "set"]);
}

#[test]
fn a_swap_keeps_the_expiry_unless_it_names_one() {
    for config in both_modes() {
        let mut net = Net::settled(3, 2, &config);
        let node = net.ring()[0];
        let (plain, brief) = (WriteOptions::new(), WriteOptions::new().expire_after(20 * SECOND));
        let mut swap = |expected: Option<u8>, value: u8, options| {
            let (expected, value) = (expected.map(Value::from), Value::from(value));
            let result = net.change(node, |chord, cx| {
                chord.compare_and_set_with(cx, "key", expected.as_ref(), &value, options)
            });
            let is_absent = net.get(node, "key") == Ok(None);
            (result.err(), !is_absent && expiry(&mut net, node, "key").is_some())
        };
        assert_eq!(swap(Some(1), 2, brief), (Some(WriteError::Conflict), false));
        assert_eq!(swap(None, 0, plain), (None, false));
        assert_eq!(swap(Some(1), 2, brief), (Some(WriteError::Conflict), false));
        assert_eq!(swap(Some(0), 1, brief), (None, true));
        assert_eq!(swap(None, 2, plain), (Some(WriteError::Conflict), true));
        assert_eq!(swap(Some(1), 2, plain), (None, true));
        assert_eq!(net.get(node, "key"), Ok(Some(2.into())));
    }
}

#[test]
fn a_new_owner_deletes_the_values_that_it_inherits() {
    for config in both_modes() {
        let mut net = Net::settled(4, 3, &config);
        let ring = net.ring_from("session");
        set_for(&mut net, ring[3], "session", 30 * SECOND);
        net.sim.crash(ring[0], Crash::Process);
        net.run_for(20 * SECOND);
        assert!(net.get(ring[3], "session").unwrap().is_some());
        net.run_for(11 * SECOND);
        assert_eq!(copies_with_value(&net, "session"), 0);
    }
}

#[test]
fn an_expired_value_does_not_return_with_an_owner_whose_clock_is_behind() {
    let mut net = Net::settled(4, 4, &both_modes()[1]);
    let ring = net.ring_from("session");
    set_for(&mut net, ring[3], "session", 15 * SECOND);
    // The owner and two of its three witnesses.
    for node in [ring[0], ring[1], ring[2]] {
        net.sim.set_clock(node, net.sim.clock_of(node) + 16 * SECOND);
    }
    assert_eq!(net.get(ring[3], "session"), Ok(None));
    net.sim.crash(ring[0], Crash::Process);
    assert_eq!(net.get(ring[3], "session"), Ok(None));
}

#[test]
fn an_idle_member_that_was_cut_off_deletes_no_value_that_has_replaced_its_own() {
    let mut net = Net::settled(3, 5, &both_modes()[0]);
    let ring = net.ring();
    (0..20).for_each(|number| set_for(&mut net, ring[0], &format!("key {number}"), 20 * SECOND));
    let cut = net.sim.partition_between(&ring[..2], &ring[2..]);
    net.write_all(ring[0], 20, 100);
    net.run_for(30 * SECOND);
    net.sim.heal(cut);
    net.run_for(40 * SECOND);
    net.read_all(&ring, 20, 100);
}

#[test]
fn one_wrong_clock_of_three_neither_sets_nor_judges_an_expiry() {
    for (config, is_ahead) in
        both_modes().into_iter().flat_map(|it| [(it.clone(), true), (it, false)])
    {
        let mut net = Net::settled(3, 4, &config);
        let ring = net.ring_from("session");
        set_for(&mut net, ring[1], "session", 1_800 * SECOND);
        // A clock is behind if the two others jump.
        for node in if is_ahead { &ring[..1] } else { &ring[1..] } {
            net.sim.set_clock(*node, net.sim.clock_of(*node) + 3_000 * SECOND);
        }
        net.run_for(10 * SECOND);
        assert_eq!(net.get(ring[1], "session").unwrap().is_some(), is_ahead);
        set_for(&mut net, ring[1], "session", 30 * SECOND);
        net.run_for(27 * SECOND);
        assert!(net.get(ring[1], "session").unwrap().is_some());
        net.run_for(5 * SECOND);
        assert_eq!(copies_with_value(&net, "session"), 0);
    }
}

#[test]
fn a_replica_that_has_withdrawn_still_has_the_third_clock() {
    let (mut net, _) = crate::chord::disks::ring(3, 4, &both_modes()[1]);
    let ring = net.ring_from("session");
    net.disks.get_mut(&ring[2]).unwrap().is_full = true;
    net.write_all(ring[1], 10, 0);
    net.run_for(10 * SECOND);
    assert_eq!(net.chord(ring[2]).ring(), None);
    net.sim.set_clock(ring[0], net.sim.clock_of(ring[0]) + 3_000 * SECOND);
    set_for(&mut net, ring[0], "session", 5 * SECOND);
    net.run_for(25 * SECOND);
    assert_eq!(net.get(ring[1], "session"), Ok(None));
}

#[test]
fn the_wrong_clock_of_a_failed_witness_sets_no_expiry() {
    let mut net = Net::settled(2, 4, &both_modes()[0]);
    let ring = net.ring_from("session");
    net.sim.set_clock(ring[1], net.sim.clock_of(ring[1]) + 3_000 * SECOND);
    set_for(&mut net, ring[0], "session", 5 * SECOND);
    net.sim.crash(ring[1], Crash::Host);
    net.run_for(SECOND);
    set_for(&mut net, ring[0], "session", 5 * SECOND);
    net.run_for(25 * SECOND);
    assert_eq!(net.get(ring[0], "session"), Ok(None));
}

#[test]
fn a_pause_of_a_lone_owner_shortens_no_time_to_live() {
    for pause in [12, 60] {
        let mut net = Net::settled(2, 4, &both_modes()[0]);
        let ring = net.ring_from("session");
        set_for(&mut net, ring[0], "session", SECOND);
        net.call(ring[1], Chord::unjoin).unwrap();
        net.run_for(5 * SECOND);
        net.sim.pause(ring[0]);
        net.run_for(pause * SECOND);
        net.sim.resume(ring[0]);
        net.run_for(SECOND);
        set_for(&mut net, ring[0], "session", 30 * SECOND);
        net.call(ring[1], Chord::join).unwrap().unwrap();
        net.run_for(29 * SECOND);
        assert_eq!(copies_with_value(&net, "session"), 2, "{pause}");
        net.run_for(2 * SECOND);
        assert_eq!(copies_with_value(&net, "session"), 0, "{pause}");
    }
}

#[test]
fn operations_never_see_a_value_whose_time_has_passed() {
    let mut net = Net::settled(1, 5, &both_modes()[0]);
    let node = net.ring()[0];
    let (value, past) = (Value::from(1), WriteOptions::new().expire_at(Time::from_secs(1)));
    net.call(node, |chord, cx| chord.set_with(cx, "old", &value, past)).unwrap().unwrap();
    assert_eq!(net.get(node, "old"), Ok(None));
    // The timer has passed that time by now, and has to come back for it.
    set_for(&mut net, node, "brief", SECOND);
    net.run_for(2 * SECOND);
    net.change(node, |chord, cx| chord.set_with(cx, "older", &value, past)).unwrap();
    net.run_for(7 * SECOND);
    assert!(net.keys(node).is_empty());
}

#[test]
fn an_expiry_survives_a_restart() {
    let config = &both_modes()[0];
    let mut net = Net::settled(1, 6, config);
    let node = net.ring()[0];
    set_for(&mut net, node, "short", 10 * SECOND);
    set_for(&mut net, node, "long", 1_000 * SECOND);
    let (before, disk) = (expiry(&mut net, node, "long"), net.snapshot(node));
    net.sim.crash(node, Crash::Process);
    net.run_for(20 * SECOND);
    net.restart(node, config, &disk);
    net.run_for(20 * SECOND);
    assert_eq!(net.keys(node), ["long"]);
    assert_eq!(expiry(&mut net, node, "long"), before);
}

#[test]
fn a_signed_key_cannot_expire() {
    let mut net = Net::settled(1, 7, &both_modes()[0]);
    let (node, options) = (net.ring()[0], WriteOptions::new().expire_after(SECOND));
    let set = net.call(node, |chord, cx| chord.set_with(cx, "rs2p:signed/a/b", &1.into(), options));
    assert_eq!(set.unwrap(), Err(WriteError::Refused(Refusal::Invalid)));
}
