//! How an owner sends rounds to its replicas, message by message.

use std::time::Duration;

use rs2p_base::LinkId;
use rs2p_chord::{ChordConfig, Partition};
use rs2p_simnet::Crash;
use rs2p_wire::Value;

use crate::chord::available;
use crate::chord::bench::{Bench, REPLICA, agreement, list};
use crate::chord::network::{ChordNet as _, Net, SECOND};

/// The owner of almost the whole ring, and its replicas.
fn owner(config: ChordConfig) -> (Bench, [LinkId; 2]) {
    Bench::in_ring(ChordConfig { partition: Partition::Consistency, ..config }, [98, 99])
}

/// The rounds with records among some messages.
fn writes(messages: &[Value]) -> Vec<Value> {
    messages.iter().filter(|it| it[0] == 7.into() && it[4][0] != list![]).cloned().collect()
}

/// Sets a key, which one replica acknowledges.
fn set_with(bench: &mut Bench, replica: LinkId, key: &str, value: impl Into<Value>) {
    let write = bench.set(key, value);
    bench.run_for(Duration::from_millis(25));
    while bench.agree(replica) {}
    assert_eq!(bench.write_of(write), Some(Ok(None)));
}

#[test]
fn with_consistency_a_majority_completes_a_round_and_the_other_replica_follows() {
    let (mut bench, [fast, slow]) = owner(available());
    set_with(&mut bench, fast, "key", 0);
    bench.clear();
    for value in 1..=3 {
        let (write, read) = (bench.set("key", value), bench.get("key"));
        while bench.agree(fast) {}
        assert_eq!(bench.write_of(write), Some(Ok(None)));
        assert_eq!(bench.read_of(read), Some(Ok(Some(value.into()))));
    }
    assert_eq!(bench.take(slow, REPLICA), []);
    bench.run_for(Duration::from_millis(25));
    let messages = bench.take(slow, REPLICA);
    assert_eq!((messages.len(), writes(&messages).len()), (3, 3), "the reads are not sent");
    assert_eq!(messages[1][4][2].as_u64(), messages[0][1].as_u64().map(|it| it + 1));
    set_with(&mut bench, slow, "key", 4);
}

#[test]
fn writes_share_a_round_while_another_is_in_flight() {
    let (mut bench, [replica]) = Bench::in_ring(available(), [99]);
    (0..20).for_each(|value| _ = bench.set(&format!("key {value}"), value));
    assert_eq!(writes(&bench.take(replica, REPLICA)).len(), 1);
    bench.run_for(Duration::from_millis(10));
    assert_eq!(writes(&bench.take(replica, REPLICA)).len(), 1);
}

#[test]
fn a_round_is_sent_again_only_after_a_poll_has_shown_that_it_was_dropped() {
    let (mut bench, [fast, slow]) = owner(available());
    set_with(&mut bench, fast, "key", 1);
    bench.run_for(Duration::from_millis(1_300));
    let messages = bench.take(slow, REPLICA);
    assert_eq!(writes(&messages).len(), 1);
    let polls: Vec<_> = messages.iter().filter(|it| it[0] == 20.into()).collect();
    assert_eq!(polls.len(), 4, "one with each tick but the first");
    for poll in polls {
        bench.send(slow, REPLICA, list![21, poll[1].clone(), poll[2].clone()]);
    }
    assert_eq!(writes(&bench.take(slow, REPLICA)), writes(&messages));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_replica_that_has_missed_more_than_the_backlog_is_brought_back_by_a_claim() {
    for (count, is_claimed) in [(10, false), (20, true)] {
        let (mut bench, [fast, silent]) = owner(available());
        set_with(&mut bench, fast, "key", 0);
        bench.run_for(Duration::from_millis(500));
        (0..count).for_each(|_| set_with(&mut bench, fast, "key", "x".repeat(1_000_000)));
        let last = writes(&bench.take(silent, REPLICA)).pop().unwrap();
        bench.send(silent, REPLICA, agreement(&last).unwrap());
        assert_eq!(bench.take(silent, REPLICA).iter().any(|it| it[0] == 0.into()), is_claimed);
    }
}

#[test]
fn a_tombstone_stays_until_every_replica_has_it() {
    let stabilise = Duration::from_millis(100);
    let config = ChordConfig { stabilise, tombstone_age: stabilise, ..available() };
    let (mut bench, [fast, slow]) = owner(config);
    set_with(&mut bench, fast, "key", 1);
    bench.call(|chord, cx| chord.del(cx, "key")).unwrap();
    for (replicas, tombstones) in [(&[fast][..], 1), (&[fast, slow], 0)] {
        for _ in 0..10 {
            while replicas.iter().any(|peer| bench.agree(*peer)) {}
            bench.run_for(stabilise);
        }
        assert_eq!(bench.chord().status().tombstones.min(1), tombstones);
    }
}

#[test]
fn the_age_of_a_tombstone_survives_restarts() {
    let config = ChordConfig { tombstone_age: 100 * SECOND, ..available() };
    let mut net = Net::settled(1, 1, &config);
    let node = net.ring()[0];
    net.set(node, "key", 1).unwrap();
    net.change(node, |chord, cx| chord.del(cx, "key")).unwrap();
    for is_kept in [true, true, false] {
        let disk = net.snapshot(node);
        net.sim.crash(node, Crash::Process);
        net.restart(node, &config, &disk);
        net.run_for(45 * SECOND);
        assert_eq!(net.chord(node).status().tombstones > 0, is_kept);
    }
}
