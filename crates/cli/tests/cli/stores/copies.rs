//! Backups of a ring's members on spare machines, while that ring runs.

use std::fs;

use super::creation::machines;
use super::machine::Machine;

const MEMBER: [&str; 4] = ["chord", "--partition", "consistency", "--await-init"];

fn await_colour(machine: &Machine, colour: &str) {
    let expected = format!("{colour}\n");
    machine.until(colour, |it| it.try_run(&["get", "colour"]).stdout == expected.as_bytes());
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn copies_stay_apart_from_the_live_ring_until_one_is_connected_to_it() {
    let mut live = machines(&MEMBER);
    live.iter_mut().for_each(Machine::start);
    live[0].run(&["init", "--wait", "1m"]);
    live[0].run(&["health", "--safe", "--wait", "1m"]);
    live[0].run(&["set", "colour", "old"]);
    let mut spare = machines(&[&MEMBER[..], &["--store", "copy"]].concat());
    for (member, machine) in live.iter().zip(&spare) {
        member.run(&["backup", "copy"]);
        machine.fetch(member, "copy");
    }
    live[0].run(&["set", "colour", "green"]);
    // Its place is free for its copy.
    live[0].kill();

    // The second run no longer finds the mark of a backup.
    for run in ["first", "second"] {
        spare.iter_mut().for_each(Machine::start);
        spare[0].run(&["health", "--safe", "--wait", "1m"]);
        spare[0].run(&["set", "colour", run]);
        assert_eq!(live[1].status()["peers"], 1, "{run} run");
        await_colour(&live[1], "green");
        spare.iter_mut().for_each(Machine::stop);
    }

    let mut lone = Machine::new(&["chord", "--partition", "consistency", "--store", "copy"]);
    fs::copy(live[0].path("copy"), lone.path("copy")).unwrap();
    lone.start();
    // It is killed before it could store a list of its own.
    lone.kill();
    lone.start();
    assert!(!lone.try_run(&["health", "--wait", "5s"]).status.success());
    assert_eq!(lone.status()["peers"], 0);

    lone.run(&["connect", &live[1].address]);
    await_colour(&lone, "green");
}
