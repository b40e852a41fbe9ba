//! What a node did while it was cut off, when it meets its peers again.

use rs2p_mesh::Context;
use rs2p_sync::{Replica, WriteError, WriteOptions};
use rs2p_wire::Value;

use crate::sync::machines::{Act, HOUR, Machines};
use crate::sync::network::SECOND;

const RENEW: Act = |sync, cx| sync.renew(cx, "k", 60 * SECOND);
const STOP: Act = |sync, cx| {
    sync.release_all(cx);
    Ok(())
};
const OLD: Act = |sync, cx| sync.set_with(cx, "k", 1, &WriteOptions::new().lease(3 * HOUR));

#[test]
fn no_change_of_a_lease_brings_back_a_value_that_another_node_has_replaced() {
    let force: Act = |sync, cx| sync.set_with(cx, "k", 2, &WriteOptions::new().force());
    let delete: Act = |sync, cx| sync.set_with(cx, "k", Value::Nil, &WriteOptions::new().force());
    for mut shared in Machines::both(true) {
        shared.alone(0, OLD);
        shared.meet(&[0, 1, 2]);
        for (replace, expected) in [(force, Some("2")), (delete, None)] {
            // The owner, during its lease and after it, and another node.
            for (machine, hours, change) in
                [(0, 1, STOP), (0, 1, RENEW), (0, 4, RENEW), (2, 4, RENEW)]
            {
                let mut machines = shared.clone();
                machines.alone(1, replace);
                machines.wait(hours * HOUR);
                for change in [change, STOP, change] {
                    machines.alone(machine, change);
                }
                assert_eq!(machines.meet(&[0, 1, 2]).as_deref(), expected, "{machine} {hours}");
            }
        }
    }
}

#[test]
fn a_lease_of_another_node_does_not_bring_back_a_value_that_its_owner_has_replaced() {
    for mut machines in Machines::both(true) {
        machines.alone(0, |sync, cx| sync.set(cx, "k", 1));
        machines.meet(&[0, 1]);
        machines.alone(0, |sync, cx| sync.set(cx, "k", 2));
        machines.wait(2 * HOUR);
        machines.alone(1, RENEW);
        assert_eq!(machines.meet(&[0, 1]).as_deref(), Some("2"));
    }
}

#[test]
fn a_node_that_starts_from_a_backup_and_stops_does_not_undo_its_later_write() {
    for mut machines in Machines::both(true) {
        machines.alone(0, OLD);
        let backup = machines.disks[0].clone();
        machines.alone(0, |sync, cx| sync.set(cx, "k", 2));
        machines.meet(&[0, 1]);
        machines.disks[0] = backup;
        machines.alone(0, STOP);
        assert_eq!(machines.meet(&[0, 1]).as_deref(), Some("2"));
    }
}

#[test]
fn a_later_offline_write_or_deletion_counts_after_restarts_and_changes_of_its_lease() {
    let (set, delete): (Act, Act) = (|sync, cx| sync.set(cx, "k", 3), |sync, cx| sync.del(cx, "k"));
    let nothing: Act = |_, _| Ok(());
    for mut shared in Machines::both(true) {
        shared.alone(0, |sync, cx| sync.set(cx, "k", 1));
        shared.meet(&[0, 1]);
        shared.wait(100 * SECOND);
        shared.alone(0, |sync, cx| sync.set(cx, "k", 2));
        shared.wait(100 * SECOND);
        let cases = [(set, nothing, Some("3")), (set, STOP, Some("3")), (set, RENEW, Some("3"))];
        for (write, then, expected) in cases.into_iter().chain([(delete, STOP, None)]) {
            let mut machines = shared.clone();
            machines.alone(1, write);
            machines.wait(10 * SECOND);
            machines.alone(1, then);
            assert_eq!(machines.meet(&[0, 1]).as_deref(), expected);
        }
    }
}

fn add(sync: &mut Replica, cx: &mut Context<'_, Replica>, entry: &str) -> Result<(), WriteError> {
    sync.apply_delta(cx, "k", &[(entry.into(), 1.into())]).map(drop)
}

#[test]
fn the_entries_that_nodes_add_while_they_are_apart_all_count_and_expire() {
    let expiring: Act = |sync, cx| {
        let map = Value::Map(vec![("a".into(), 1.into())]);
        sync.set_with(cx, "k", map, &WriteOptions::new().expire_after(4 * HOUR))
    };
    for shared in [false, true].into_iter().flat_map(Machines::both) {
        for pause in [SECOND, 100 * SECOND, HOUR] {
            // The third node has never seen the map.
            let mut machines = shared.clone();
            machines.alone(0, expiring);
            machines.meet(&[0, 1]);
            machines.wait(100 * SECOND);
            let adds: [Act; 3] =
                [|s, cx| add(s, cx, "b"), |s, cx| add(s, cx, "c"), |s, cx| add(s, cx, "d")];
            for (machine, add) in adds.into_iter().enumerate() {
                machines.alone(machine, add);
                machines.wait(pause);
            }
            let case = (machines.leasing, machines.signs, pause);
            let united = machines.meet(&[0, 1, 2]);
            assert_eq!(united.unwrap(), r#"{"a": 1, "b": 1, "c": 1, "d": 1}"#, "{case:?}");
            machines.wait(5 * HOUR);
            assert_eq!(machines.meet(&[0, 1, 2]), None, "{case:?}");
        }
    }
}

#[test]
fn entries_that_a_write_has_removed_do_not_return_with_an_old_replica() {
    let empty: Act = |sync, cx| sync.set(cx, "k", Value::Map(Vec::new()));
    for shared in [false, true].into_iter().flat_map(Machines::both) {
        for remove in [empty, |sync, cx| sync.del(cx, "k")] {
            let mut machines = shared.clone();
            machines.alone(0, empty);
            machines.alone(0, |sync, cx| add(sync, cx, "a"));
            machines.disks[1] = machines.disks[0].clone();
            machines.alone(0, remove);
            machines.alone(0, |sync, cx| add(sync, cx, "b"));
            assert_eq!(machines.meet(&[0, 1]).unwrap(), r#"{"b": 1}"#);
        }
    }
}
