//! A node that joins beside busy writers receives the dictionary, and says so no earlier.

use std::time::Duration;

use rs2p_simnet::{Crash, Effect, Latency, Network, NodeIndex, NodeSet, Rule, Sim};
use rs2p_sync::{Replica, SendError, SyncConfig, SyncNode, WriteError};
use rs2p_wire::{SubFlag, Value};

use crate::sync::bench::{Bench, Kind, RECORDS, STATE, state};
use crate::sync::network::{SECOND, add, call, mesh_init};
use crate::sync::nonsense::ask;

/// Bytes per second.
const MBIT: u64 = 125_000;

fn config() -> SyncConfig {
    SyncConfig { leasing: false, ..SyncConfig::default() }
}

/// Servers that hold `colour`.
fn servers(seed: u64, count: u32) -> Sim<SyncNode> {
    let latency = Latency::uniform(Duration::from_millis(1), Duration::from_millis(2));
    let mut sim: Sim<SyncNode> = Sim::new(seed, Network { latency, ..Network::default() });
    sim.add(|init| {
        SyncNode::new(mesh_init(init.address, init.seed, false), Replica::new(config()))
    });
    (1..count).for_each(|_| _ = add(&mut sim, &config()));
    sim.run_for(2 * SECOND);
    call(&mut sim, NodeIndex(0), |sync, cx| sync.set(cx, "colour", "green")).unwrap().unwrap();
    sim
}

/// A new node behind a line with this bandwidth, and this latency in each direction.
fn join(sim: &mut Sim<SyncNode>, bandwidth: u64, latency: Duration) -> NodeIndex {
    let new: NodeSet = [NodeIndex(sim.nodes().count() as u32)].into_iter().collect();
    for effect in [Effect::Bandwidth(bandwidth), Effect::Delay(latency)] {
        sim.add_rule(Rule { from: new.others(), to: new.clone(), effect });
        sim.add_rule(Rule { from: new.clone(), to: new.others(), effect });
    }
    add(sim, &config())
}

fn serves(sim: &Sim<SyncNode>, node: NodeIndex) -> bool {
    let sync = sim.machine(node).unwrap();
    assert!(!sync.serves() || sync.contains("colour"), "it serves without the dictionary");
    sync.serves()
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_node_joins_beside_a_busy_map() {
    for (seed, (bandwidth, millis)) in (0..).zip([(MBIT, 300), (MBIT, 1), (10 * MBIT, 20)]) {
        let mut sim = servers(seed, 3);
        for job in 0..900 {
            // A third of the jobs is still there.
            let added = [(format!("job {job}").into(), "x".repeat(1_000).into())];
            let removed = [format!("job {}", job - 300).into()];
            call(&mut sim, NodeIndex(0), |sync, cx| sync.patch(cx, "jobs", &added, &removed))
                .unwrap()
                .unwrap();
            sim.run_for(SECOND / 100);
        }
        let (before, new) =
            (sim.counts().bytes, join(&mut sim, bandwidth, millis * SECOND / 1_000));
        let jobs = |sim: &Sim<SyncNode>, node| sim.machine(node).unwrap().get("jobs");
        let mut is_ready = false;
        for beat in 0..200_u32 {
            let entry = [(format!("beat {beat}").into(), beat.into())];
            // A full queue refuses a write.
            _ = call(&mut sim, NodeIndex(beat % 3), |sync, cx| sync.patch(cx, "jobs", &entry, &[]));
            sim.run_for(SECOND / 5);
            is_ready |= serves(&sim, new);
            assert!(is_ready || beat < 125, "seed {seed}: not ready after 25 s");
        }
        assert!(sim.machine(new).unwrap().is_caught_up(), "seed {seed}");
        let bytes = sim.counts().bytes - before;
        assert!(bytes < 25 << 20, "seed {seed}: {bytes} bytes");
        assert!(sim.wait_for(10 * SECOND, |sim| jobs(sim, new) == jobs(sim, NodeIndex(0))));
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_node_joins_while_updates_take_most_of_its_line_and_sees_each_one_whole() {
    let mut sim = servers(1, 1);
    let update = |sim: &mut Sim<SyncNode>, group: u32, version: u32| {
        let value = format!("{version:08}").repeat(1_000);
        let items = [0, 1].map(|half| (format!("{group} {half}"), value.clone()));
        call(sim, NodeIndex(0), |sync, cx| sync.update(cx, items)).unwrap().is_ok()
    };
    assert!((0..40).all(|group| update(&mut sim, group, 0)));
    let new = join(&mut sim, MBIT, Duration::from_millis(100));
    let is_ready = (1..450).any(|version| {
        assert!(update(&mut sim, version % 40, version));
        sim.run_for(SECOND / 5);
        let sync = sim.machine(new).unwrap();
        let half = |group, half| sync.get(format!("{group} {half}"));
        assert!((0..40).all(|group| half(group, 0) == half(group, 1)));
        serves(&sim, new)
    });
    assert!(is_ready);
    assert_eq!(sim.machine(new).unwrap().len(), 81);
}

#[test]
fn a_message_that_takes_long_ends_neither_the_dictionary_nor_the_link() {
    let mut sim = servers(1, 3);
    let large = Value::Binary(vec![7; 1_000_000]);
    call(&mut sim, NodeIndex(0), |sync, cx| sync.set(cx, "large", large)).unwrap().unwrap();
    sim.run_for(SECOND);
    let new = join(&mut sim, MBIT, Duration::from_millis(300));
    let seconds = (0..15).find(|second| {
        for server in (0..3).map(NodeIndex) {
            call(&mut sim, server, |sync, cx| sync.set(cx, "busy", *second)).unwrap().unwrap();
        }
        sim.run_for(SECOND);
        serves(&sim, new)
    });
    assert!(seconds > Some(8), "{seconds:?}");
    assert_eq!(sim.machine(new).unwrap().len(), 3);
}

#[test]
fn new_nodes_that_lose_their_source_do_not_take_each_other_for_the_network() {
    let mut sim = servers(1, 1);
    let large = Value::Binary(vec![7; 1_000_000]);
    call(&mut sim, NodeIndex(0), |sync, cx| sync.set(cx, "large", large)).unwrap().unwrap();
    let new = [0; 2].map(|_| join(&mut sim, MBIT, Duration::from_millis(10)));
    sim.run_for(4 * SECOND);
    assert_eq!(sim.machine(new[0]).unwrap().mesh().peer_count(), 2);
    sim.crash(NodeIndex(0), Crash::Process);
    assert!(!sim.wait_for(300 * SECOND, |sim| new.iter().any(|node| serves(sim, *node))));
}

#[test]
fn a_key_that_changes_with_each_message_is_sent_twice() {
    let mut bench = Bench::new(SyncConfig::default());
    let value = |version: u8| Value::Binary(vec![version; 70_000]);
    bench.set("busy", value(0));
    let peer = bench.join(Kind::Rs2p);
    bench.whisper(peer, &state(0, 1, true));
    bench.clear();
    bench.pause(peer);
    bench.whisper(peer, &ask(1, &[(0, 0, Some(&[]))]));
    for version in 1..10 {
        bench.set("busy", value(version));
        bench.read(peer, 2);
    }
    while bench.read(peer, 1) > 0 {}
    assert_eq!(bench.received(peer, RECORDS).len(), 2);
    assert_eq!(bench.payloads(peer, STATE).pop().unwrap()[0], 1.into());
}

#[test]
fn a_writer_does_not_wait_for_dead_peers_whose_queues_relays_have_filled() {
    let mut node = Bench::new(config());
    let [sound, dead @ ..] = [(); 3].map(|()| node.join(Kind::Rs2p));
    for peer in dead {
        node.pause(peer);
    }
    for number in 0..40 {
        let key = Value::Binary(number.to_string().into());
        let store = [SubFlag::Store.into(), key, "x".repeat(10_000).into()];
        node.write_by(sound, 9, 0, &store, [crate::sync::bench::TICK, 0]);
    }
    let refused = node.call(|sync, cx| sync.set(cx, "own", 1));
    assert!(matches!(refused, Err(WriteError::Send(SendError::QueueFull(_)))), "{refused:?}");
    node.seconds(2);
    node.set("own", 1);
    assert!(dead.iter().all(|peer| node.close_reason(*peer).is_some()));
}
