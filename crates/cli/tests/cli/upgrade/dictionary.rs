//! The two versions share no dictionary, so its upgrade is a partition that ends with the last node.

use std::fs;

use rs2p_testkit::{Process, run, until};
use serde_json::{Value, json};

use super::Version::{Current, Released};
use super::machine::{Machine, ask};

#[test]
#[ignore = "needs the released program: cargo xtask ci release runs it"]
fn a_released_node_stays_a_peer_and_the_refusal_of_its_dictionary_is_reported() {
    let mut machines = Machine::network(&["sync"], &[Released; 2]);
    machines[0].ask(&["set", "colour", "green"]);
    upgrade(&mut machines[0]);
    machines.iter().for_each(|machine| machine.await_ready(2));
    let difference = until("the refusal", || {
        let difference = machines[0].ask(&["status"])["sync"]["differences"][0].take();
        Some(difference).filter(Value::is_object)
    });
    assert_eq!(difference["peer"], machines[1].ready()["id"]);
    assert_eq!(difference["cause"], "older_release");
    let what = difference["what"].as_str().unwrap();
    for command in ["status", "health", "doctor"] {
        let report = machines[0].command(Current, &[command]).output().unwrap().stdout;
        let report = String::from_utf8(report).unwrap();
        let report = Vec::from_iter(report.split_whitespace()).join(" ");
        assert!(report.contains(what), "{command}: {report}");
    }
    until("the log", || ["0.1", "export"].iter().all(|it| machines[0].log().contains(it)));

    for (sender, receiver) in [(0, 1), (1, 0)] {
        machines[sender].ask(&["set", &format!("of {sender}"), "1"]);
        machines[sender].ask(&["send", "hello"]);
        assert_eq!(machines[receiver].event("message")["packets"][0], "hello");
        assert!(machines[receiver].ask(&["get", &format!("of {sender}")])["value"].is_null());
    }
    assert_eq!(machines[0].ask(&["get", "colour"])["value"], "green");
}

#[test]
#[ignore = "needs the released program: cargo xtask ci release runs it"]
fn each_key_has_its_later_write_when_all_nodes_are_upgraded() {
    for (key, args) in [
        (&[][..], &["sync"][..]),
        (&["--signed"], &["sync"]),
        (&[], &["sync", "--no-leasing"]),
        (&["--signed"], &["sync", "--no-leasing"]),
    ] {
        let mut machines = Machine::network_with_key(key, args, &[Released; 3]);
        let write = |machine: &Machine, words: &[&str]| {
            machine.ask(&[words, if args.len() == 1 { &["--force"] } else { &[] }].concat());
        };
        machines[1].ask(&["update", "stays", "1", "old deletes", "1", "new deletes", "1"]);
        machines[1].ask(&["patch", "map", r#"{"stays":1,"old removes":1,"new removes":1}"#]);
        let mut expected = machines[1].ask(&["copy"])["copy"].take();
        await_copies(&machines, &expected);

        upgrade(&mut machines[0]);
        machines.iter().for_each(|machine| machine.await_ready(3));
        let (new, old) = (&machines[0], &machines[2]);
        for (earlier, later, name) in [(old, new, "new wins"), (new, old, "old wins")] {
            write(earlier, &["set", name, "earlier"]);
            write(earlier, &["patch", "map", &json!({ name: "earlier" }).to_string()]);
            await_next_second(earlier, name);
            write(later, &["set", name, "later"]);
            write(later, &["patch", "map", &json!({ name: "later" }).to_string()]);
        }
        for (machine, side) in [(new, "new"), (old, "old")] {
            write(machine, &["del", &format!("{side} deletes")]);
            let delta = json!({ format!("{side} removes"): null, format!("{side} adds"): 1 });
            write(machine, &["patch", "map", &delta.to_string()]);
        }
        for machine in &mut machines[1..] {
            upgrade(machine);
        }
        expected = json!({
            "stays": "1", "new wins": "later", "old wins": "later",
            "map": {
                "stays": 1, "new wins": "later", "old wins": "later", "new adds": 1, "old adds": 1,
            },
        });
        await_copies(&machines, &expected);
        for machine in &machines {
            until("no difference", || machine.ask(&["status"])["sync"]["differences"] == json!([]));
        }
    }
}

#[test]
#[ignore = "needs the released program: cargo xtask ci release runs it"]
fn a_node_without_a_store_calls_no_key_absent_until_it_imports_an_export_of_the_others() {
    let mut machines = Machine::network(&["sync", "--memory"], &[Released; 2]);
    machines[1].ask(&["set", "colour", "green"]);
    upgrade(&mut machines[0]);
    until("the reason", || {
        let health = machines[0].ask(&["health"]);
        let is_named = health["ready"] == false && health.to_string().contains("rs2p import");
        is_named.then_some(()).ok_or(health)
    });
    for args in [&["get", "colour"][..], &["ls"], &["export"]] {
        let (status, _, errors) = Process::start(&mut machines[0].command(Current, args)).end();
        assert!(status == Some(1) && errors.contains("0.1"), "{args:?}: {errors}");
    }

    let export = machines[1].home().join("export").to_str().unwrap().to_owned();
    run(&mut machines[1].command(Released, &["export", &export]));
    run(&mut machines[0].command(Current, &["import", &export]));
    machines[0].await_ready(2);
    upgrade(&mut machines[1]);
    await_copies(&machines, &json!({ "colour": "green" }));
}

#[test]
#[ignore = "needs the released program: cargo xtask ci release runs it"]
fn a_network_goes_back_by_export_and_import() {
    let mut machines = Machine::network(&["sync"], &[Released; 2]);
    machines[0].ask(&["set", "earlier", "1"]);
    machines.iter_mut().for_each(upgrade);
    machines[1].ask(&["set", "later", "2", "--expire=1h"]);
    machines[1].ask(&["patch", "map", r#"{"a":1}"#]);
    let expected = json!({ "earlier": "1", "later": "2", "map": { "a": 1 } });
    await_copies(&machines, &expected);

    run(&mut machines[0].command(Current, &["export", "export"]));
    machines.iter_mut().for_each(Machine::stop);
    for machine in &mut machines {
        let folder = machine.home().join("rs2p/sync");
        let store = fs::read(folder.join("sync")).unwrap();
        let mut old = machine.command(Released, &["sync", "--key", "key"]);
        let (status, _, errors) = Process::start(&mut old).end();
        assert!(status == Some(1) && errors.contains("newer"), "{errors}");
        assert!(fs::read(folder.join("sync")).unwrap() == store);
        fs::rename(folder, machine.home().join("upgraded")).unwrap();
        machine.start(Released, &[]);
    }
    machines.iter().for_each(|machine| machine.await_ready(2));
    run(&mut machines[0].command(Released, &["import", "export"]));
    await_copies(&machines, &expected);
    assert!(machines[1].ask(&["ttl", "later"])["ttl_ms"].is_u64());
}

fn upgrade(machine: &mut Machine) {
    machine.stop();
    machine.start(Current, &[]);
}

/// The released program dates its writes in whole seconds.
fn await_next_second(machine: &Machine, key: &str) {
    let written = machine.ask(&["entry", key])["timestamp"].as_u64().unwrap();
    until("a later second", || std::time::UNIX_EPOCH.elapsed().unwrap().as_secs() > written + 1);
}

pub(super) fn await_copies(machines: &[Machine], expected: &Value) {
    for machine in machines {
        until("all values", || {
            let found = ask(&machine.socket(), &["copy"])?["copy"].take();
            (found == *expected).then_some(()).ok_or(format!("{found} is not {expected}"))
        });
    }
}
