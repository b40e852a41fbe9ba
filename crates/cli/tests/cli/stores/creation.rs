//! `rs2p init`, and members with `--await-init` that lose their disks.

use std::fs;

use serde_json::{Value, json};

use super::machine::Machine;

const MEMBER: [&str; 4] = ["chord", "--partition", "consistency", "--await-init"];

/// Three machines with the same options, which are not started yet.
pub(super) fn machines(options: &[&str]) -> [Machine; 3] {
    let mut machines = [(); 3].map(|()| Machine::new(options));
    let list = machines.each_ref().map(|machine| machine.address.as_str()).join(",");
    for machine in &mut machines {
        machine.add(&["--connect", &list]);
    }
    machines
}

fn failure(machine: &Machine, command: &[&str]) -> String {
    let done = machine.try_run(command);
    let text = String::from_utf8([done.stdout, done.stderr].concat()).unwrap();
    assert_eq!(done.status.code(), Some(1), "{command:?}: {text}");
    text
}

fn init(machine: &Machine) -> Value {
    serde_json::from_str(&machine.run(&["init", "--wait", "1m", "--json"])).unwrap()
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_ring_is_created_once_and_new_disks_begin_no_other() {
    let mut all = machines(&MEMBER);
    let third = all[2].address.clone();
    all[..2].iter_mut().for_each(Machine::start);
    assert!(failure(&all[0], &["init"]).contains(&format!("no answer from {third},")));
    assert!(failure(&all[1], &["health"]).contains(&format!("no answer from {third}")));

    all[2].start();
    all[0]
        .until("the advice", |first| failure(first, &["health"]).contains("run `rs2p init` once"));
    assert_eq!(init(&all[1]), json!({ "reply": "init", "created": true }));
    all[0].run(&["health", "--safe", "--wait", "1m"]);
    all[0].run(&["set", "colour", "green"]);
    assert_eq!(init(&all[2]), json!({ "reply": "init", "created": false }));
    all[2].until("the third copy", |third| third.status()["chord"]["records"] == 1);

    all.iter_mut().for_each(Machine::kill);
    for machine in &mut all[..2] {
        fs::remove_dir_all(machine.path("rs2p")).unwrap();
        machine.start();
    }
    // Without the option, they would have begun a ring by the end of this wait.
    failure(&all[0], &["init", "--wait", "6s"]);
    assert_eq!(all[1].status()["chord"]["ring_id"], Value::Null);

    all[2].start();
    assert_eq!(init(&all[0])["created"], false);
    all[2].run(&["recover", "--accept-loss"]);
    all[0].run(&["health", "--safe", "--wait", "1m"]);
    assert_eq!(all[0].run(&["get", "colour"]).trim(), "green");
}

#[test]
fn options_that_contradict_the_wait_are_refused() {
    let machine = Machine::new(&[]);
    for (options, named) in [
        (&["chord", "--await-init", "--partition=availability"][..], "--partition"),
        (&[&MEMBER[..], &["--create"]].concat(), "--create"),
    ] {
        let done = machine.try_run(options);
        let error = String::from_utf8_lossy(&done.stderr);
        assert!(done.status.code() == Some(2) && error.contains(named), "{error}");
    }
}
