//! New expiries for values that stay.

use rs2p_simnet::{Crash, NodeIndex, Sim};
use rs2p_sync::{SyncConfig, SyncNode, WriteError, WriteOptions};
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

fn renew(
    sim: &mut Sim<SyncNode>,
    node: NodeIndex,
    value: &Value,
    options: WriteOptions,
) -> Result<bool, WriteError> {
    call(sim, node, |sync, cx| sync.expire_if(cx, "key", value, &options)).unwrap()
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
        set(&mut sim, NODES[0], &value, briefly());
        sim.crash(NODES[0], Crash::Process);
        let refused = renew(&mut sim, NODES[1], &value, briefly());
        assert!(matches!(refused, Err(WriteError::Leased { .. })), "{refused:?}");
        for node in [1, 1, 2, 1].map(|index| NODES[index]) {
            assert!(renew(&mut sim, node, &value, briefly().force()).unwrap());
            sim.run_for(8 * SECOND);
            assert_all_have(&sim, Some(&value));
        }
        assert!(!renew(&mut sim, NODES[1], &2.into(), briefly()).unwrap());
        sim.run_for(5 * SECOND);
        assert!(!renew(&mut sim, NODES[1], &value, briefly()).unwrap());
        assert!(!renew(&mut sim, NODES[1], &Value::Nil, briefly()).unwrap());
        assert_all_have(&sim, None);
    }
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
            set(&mut sim, NODES[0], &1.into(), briefly());
            let partition = sim.partition(&NODES[..1]);
            set(&mut sim, NODES[1], &written, WriteOptions::new().force());
            sim.run_for(SECOND);
            assert!(renew(&mut sim, NODES[0], &1.into(), WriteOptions::new()).unwrap());
            sim.heal(partition);
            sim.run_for(30 * SECOND);
            assert_all_have(&sim, Some(&written).filter(|it| !it.is_nil()));
        }
    }
}
