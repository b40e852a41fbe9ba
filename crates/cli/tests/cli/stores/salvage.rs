//! `rs2p salvage` turns a damaged store into a file for `rs2p import`.

use std::fs;

use serde_json::json;

use super::machine::Machine;

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn the_records_of_a_damaged_dictionary_reach_a_new_one() {
    write_damage_salvage_import("sync");
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn the_records_of_a_damaged_ring_reach_a_new_one() {
    write_damage_salvage_import("chord");
}

fn write_damage_salvage_import(layer: &str) {
    let start = || {
        let mut machine = Machine::new(&[layer, "--store", "store"]);
        machine.start();
        machine.until("an export", |it| it.export().is_some());
        machine
    };
    let mut old = start();
    let line = |number: usize| {
        let value = format!("<{number}>").repeat([1, 100, 3_000][number % 3]);
        json!({ "key": format!("k{number}"), "value": value }).to_string() + "\n"
    };
    fs::write(old.path("records"), (0..60).map(line).collect::<String>()).unwrap();
    old.run(&["import", "records"]);
    old.run(&["set", "k1", "later"]);
    fs::write(old.path("records"), r#"{"key":"k3","value":3,"expires":9000000000}"#).unwrap();
    old.run(&["import", "records"]);
    // A dictionary saves each delta in a row of its own.
    old.run(&["set", "map", "--json-value", r#"{"a":1}"#]);
    old.run(&["delta", "map", r#"{"b":2}"#]);
    if layer == "chord" {
        old.run(&["lock_acquire", "job", "1m"]);
    }
    // A grant does not wait for the disk, but a deletion does.
    old.run(&["del", "k2"]);
    let (expected, export) = (old.export().unwrap(), old.run(&["export"]));
    // A kill during a write would leave the end of the log unmarked. A copy is what a kill at its moment leaves.
    old.until("a moment between two writes", |old| {
        fs::copy(old.path("store"), old.path("copy")).unwrap();
        old.try_run(&["salvage", "copy"]).status.success()
    });
    old.kill();
    fs::rename(old.path("copy"), old.path("store")).unwrap();
    let sorted = |text: &str| std::collections::BTreeSet::from_iter(text.lines().map(String::from));
    assert_eq!(sorted(&old.run(&["salvage", "store"])), sorted(&export));

    // The header of the database.
    let mut bytes = fs::read(old.path("store")).unwrap();
    bytes[65 * 4096..][..4096].fill(0);
    fs::write(old.path("store"), &bytes).unwrap();
    assert!(old.refusal(&[]).contains("rs2p salvage"));
    let done = old.try_run(&["salvage", "store.damaged-1"]);
    let error = String::from_utf8(done.stderr).unwrap();
    assert_eq!(done.status.code(), Some(1), "{error}");
    assert!(error.contains("incomplete") && error.contains("unconfirmed: \"k0\""), "{error}");
    assert!(fs::read(old.path("store.damaged-1")).unwrap() == bytes);

    bytes[..4096].fill(0);
    fs::write(old.path("unlabelled"), &bytes).unwrap();
    assert!(old.try_run(&["salvage", "unlabelled"]).stdout == done.stdout);

    let new = start();
    fs::write(new.path("salvaged"), done.stdout).unwrap();
    new.run(&["import", "salvaged"]);
    assert_eq!(new.export().unwrap(), expected);
}
