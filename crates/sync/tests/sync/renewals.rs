//! New expiries for values that stay, and registrations.

use rs2p_simnet::{Crash, NodeIndex, Sim};
use rs2p_sync::KeepStep::{self, End, Renew, Resume, Take};
use rs2p_sync::{KeyHolder, SyncConfig, SyncNode, WriteOptions};
use rs2p_wire::Value;

use crate::sync::network::{SECOND, agree, call, network, networks};

const NODES: [NodeIndex; 3] = [NodeIndex(0), NodeIndex(1), NodeIndex(2)];

fn briefly() -> WriteOptions {
    WriteOptions::new().expire_after(10 * SECOND)
}

fn set(sim: &mut Sim<SyncNode>, node: NodeIndex, value: &Value, options: WriteOptions) {
    call(sim, node, |sync, cx| sync.set_with(cx, "key", value.clone(), &options)).unwrap().unwrap();
    sim.run_for(SECOND);
}

fn keep(sim: &mut Sim<SyncNode>, node: usize, value: &Value, token: u64, step: KeepStep) -> bool {
    let holder = KeyHolder { token, ttl: 10 * SECOND };
    let done = call(sim, NODES[node], |sync, cx| sync.keep(cx, "key", value, holder, step));
    sim.run_for(SECOND);
    done.unwrap().unwrap()
}

#[track_caller]
fn assert_all_have(sim: &Sim<SyncNode>, value: Option<&Value>) {
    assert!(agree(sim));
    assert_eq!(sim.machine(NODES[2]).unwrap().get("key").as_ref(), value);
}

#[test]
fn a_holder_renews_its_key_through_other_nodes_until_it_stops() {
    // A large value is not sent again.
    let values = [Value::from(1), "x".repeat(1_000).into()];
    for (mut sim, value) in networks(3, &SyncConfig::default()).into_iter().zip(values) {
        assert!(keep(&mut sim, 0, &value, 7, Take));
        sim.crash(NODES[0], Crash::Process);
        for node in [1, 1, 2, 1] {
            assert!(keep(&mut sim, node, &value, 7, Renew));
            sim.run_for(7 * SECOND);
            assert_all_have(&sim, Some(&value));
        }
        sim.run_for(5 * SECOND);
        assert!(!keep(&mut sim, 1, &value, 7, Renew));
        assert_all_have(&sim, None);
        assert!(keep(&mut sim, 1, &value, 7, Resume) && keep(&mut sim, 2, &value, 7, Renew));
        assert!(keep(&mut sim, 1, &value, 7, End));
        assert_all_have(&sim, None);
    }
}

#[test]
fn a_later_holder_takes_over_and_the_earlier_one_changes_nothing() {
    let (mut sim, value) = (network(3, &SyncConfig::default()), Value::from(1));
    assert!(keep(&mut sim, 0, &value, 7, Take) && keep(&mut sim, 1, &value, 8, Take));
    for step in [Renew, Resume, End] {
        assert!(!keep(&mut sim, 0, &value, 7, step));
    }
    set(&mut sim, NODES[1], &value, WriteOptions::new());
    assert!(!keep(&mut sim, 1, &value, 8, End));
    assert_all_have(&sim, Some(&value));
}

#[test]
fn the_end_of_a_holder_loses_against_a_successor_that_its_node_has_not_received() {
    let (mut sim, value) = (network(3, &SyncConfig::default()), Value::from(1));
    assert!(keep(&mut sim, 0, &value, 7, Take));
    let partition = sim.partition(&NODES[..1]);
    assert!(keep(&mut sim, 1, &value, 8, Take) && keep(&mut sim, 0, &value, 7, End));
    sim.heal(partition);
    for _ in 0..30 {
        assert!(keep(&mut sim, 1, &value, 8, Renew));
    }
    assert_all_have(&sim, Some(&value));
}

#[test]
fn an_expiry_is_removed_and_given() {
    let mut sim = network(3, &SyncConfig { leasing: false, ..SyncConfig::default() });
    set(&mut sim, NODES[0], &1.into(), briefly());
    for (options, left) in [(WriteOptions::new(), Some(1.into())), (briefly(), None)] {
        let changed = call(&mut sim, NODES[1], |sync, cx| sync.expire(cx, "key", &options));
        assert!(changed.unwrap().unwrap());
        sim.run_for(15 * SECOND);
        assert_all_have(&sim, left.as_ref());
    }
}

#[test]
fn a_renewal_loses_against_an_earlier_write_that_its_node_has_not_received() {
    for leasing in [true, false] {
        for written in [Value::from(2), Value::Nil] {
            let mut sim = network(3, &SyncConfig { leasing, ..SyncConfig::default() });
            assert!(keep(&mut sim, 0, &1.into(), 7, Take));
            let partition = sim.partition(&NODES[..1]);
            set(&mut sim, NODES[1], &written, WriteOptions::new().force());
            sim.run_for(SECOND);
            assert!(keep(&mut sim, 0, &1.into(), 7, Renew));
            sim.heal(partition);
            sim.run_for(30 * SECOND);
            assert_all_have(&sim, Some(&written).filter(|it| !it.is_nil()));
        }
    }
}
