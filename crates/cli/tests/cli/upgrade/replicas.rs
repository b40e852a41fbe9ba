//! A ring of both versions changes its number of replicas.

use rs2p_testkit::until;

use super::Version::{Current, Released};
use super::machine::Machine;

#[test]
#[ignore = "needs the released program: cargo xtask ci release runs it"]
fn each_version_follows_the_other_ones_change_of_the_replicas_and_stores_keep_it() {
    let args = ["chord", "--partition", "consistency"];
    let mut machines = Machine::network(&args, &[Released, Current, Released]);
    machines[0].ask(&["set", "key", "value"]);
    let has =
        |machine: &Machine, count: u64| machine.ask(&["status"])["chord"]["replication"] == count;
    for (index, count) in [(1, 4), (0, 5)] {
        machines[index].ask(&["replicas", &count.to_string()]);
        until("the new number", || machines.iter().all(|machine| has(machine, count)));
    }

    // The first one to start can have the number only from its store.
    machines.iter_mut().for_each(Machine::stop);
    for machine in &mut machines {
        machine.start(Current, &[]);
        assert!(has(machine, 5));
    }
    machines.iter().for_each(|machine| machine.await_ready(machines.len()));
    assert_eq!(machines[2].ask(&["get", "key"])["value"], "value");
}
