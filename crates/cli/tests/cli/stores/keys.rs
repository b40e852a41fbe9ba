//! A store knows the key of its network, and its data reaches no other one.

use super::machine::{Machine, Records};

fn records(pairs: &[(&str, &str)]) -> Records {
    pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).into())).collect()
}

/// A machine with the keys `work` and `friends`, whose node has run with the first one.
fn at_work(args: &[&str]) -> (Machine, String) {
    let mut machine = Machine::new(args);
    machine.run(&["network", "new", "work"]);
    machine.run(&["network", "new", "friends"]);
    start_with(&mut machine, &["--key", "work"]);
    if args[0] != "mesh" {
        machine.run(&["set", "password", "secret"]);
    }
    let id = machine.status()["id"].to_string();
    machine.stop();
    (machine, id)
}

fn start_with(machine: &mut Machine, more: &[&str]) {
    let usual = machine.args.len();
    machine.add(more);
    machine.start();
    machine.args.truncate(usual);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_named_node_of_any_kind_refuses_another_key_or_none_unless_it_adopts_the_store() {
    for command in ["sync", "chord", "seed", "mesh"] {
        let (mut machine, id) = at_work(&[command, "--name", "node"]);
        for other in [&["--key", "friends"][..], &[]] {
            let error = machine.refusal(other);
            assert!(error.contains("--key") && error.contains("--adopt-store"), "{error}");
        }
        for more in [
            &["--key", "work"][..],
            &["--key", "friends", "--adopt-store"],
            &["--key", "friends"],
            &["--adopt-store"],
            &[],
        ] {
            start_with(&mut machine, more);
            assert_eq!(machine.status()["id"].to_string(), id);
            if command != "mesh" {
                assert_eq!(machine.run(&["get", "password"]), "secret\n", "{command} {more:?}");
            }
            machine.stop();
        }
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_node_without_a_name_has_a_folder_for_each_key() {
    for command in ["sync", "chord"] {
        let (mut machine, id) = at_work(&[command]);
        for other in [&["--key", "friends"][..], &[]] {
            start_with(&mut machine, other);
            machine.await_records("another network", &Records::new());
            machine.stop();
        }
        assert!(machine.log().contains("another key"), "{}", machine.log());
        start_with(&mut machine, &["--key", "friends", "--adopt-store"]);
        machine.stop();
        assert!(machine.log().contains("add --name"), "{}", machine.log());
        start_with(&mut machine, &["--key", "work"]);
        assert_eq!(machine.status()["id"].to_string(), id);
        assert_eq!(machine.run(&["get", "password"]), "secret\n");
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_store_keeps_its_data_when_its_network_stops_or_starts_signing() {
    let mut one = Machine::new(&["sync", "--key", "key"]);
    one.run(&["network", "new", "key"]);
    let text = std::fs::read_to_string(one.path("key")).unwrap();
    let mut expected = Records::new();
    for (key, members) in [("a", ""), ("b", "members trusted"), ("c", "members sign")] {
        std::fs::write(one.path("key"), text.replace("format 2\nmembers trusted", members))
            .unwrap();
        one.start();
        one.run(&["set", key, "value"]);
        expected.extend(records(&[(key, "value")]));
        let mut new = Machine::new(&["sync", "--key", "key"]).with(&["--connect", &one.address]);
        new.fetch(&one, "key");
        new.start();
        new.await_records(key, &expected);
        one.stop();
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_network_keeps_its_latest_data_when_it_gets_a_key() {
    for (args, kind) in [
        (&["sync"][..], &[][..]),
        (&["sync"], &["--signed"]),
        (&["sync", "--no-leasing"], &["--signed"]),
        (&["chord"], &[]),
    ] {
        let mut one = Machine::new(args);
        let mut two = Machine::new(args).with(&["--connect", &one.address]);
        one.start();
        two.start();
        for key in ["kept", "changed", "deleted"] {
            one.run(&["set", key, "old"]);
        }
        two.run(&["set", "other", "old"]);
        let mut expected =
            records(&[("kept", "old"), ("changed", "old"), ("deleted", "old"), ("other", "old")]);
        [&one, &two].iter().for_each(|it| it.await_records("before", &expected));
        two.stop();
        one.run(&["set", "changed", "new"]);
        one.run(&["del", "deleted"]);
        one.stop();

        one.run(&[&["network", "new", "key"], kind].concat());
        let mut new = Machine::new(args).with(&["--connect", &one.address]);
        two.fetch(&one, "key");
        new.fetch(&one, "key");
        for machine in [&mut two, &mut one, &mut new] {
            machine.add(&["--key", "key", "--adopt-store"]);
            machine.start();
        }
        expected.extend(records(&[("changed", "new")]));
        expected.remove("deleted");
        [&one, &two, &new].iter().for_each(|it| it.await_records("with a key", &expected));
        one.run(&["set", "kept", "new"]);
        expected.extend(records(&[("kept", "new")]));
        two.await_records("a write with the key", &expected);
    }
}
