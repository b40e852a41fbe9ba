//! A node opens the store that its user means, or does not start, and the data of a trial stays at home.

use std::fs;
use std::rc::Rc;

use rs2p_testkit::feed;
use tempfile::TempDir;

use crate::node::{Node, rs2p};

/// The exit status, the data and the errors of a node that runs a script.
fn run(home: &TempDir, args: &[&str], script: &str) -> (i32, String, String) {
    let done = feed(&mut rs2p(home, args), format!("{script}quit\n"));
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (done.status.code().unwrap(), text(done.stdout), text(done.stderr))
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn the_keys_of_a_trial_reach_no_network_that_the_node_joins_later() {
    for (layer, has_key) in [("sync", false), ("sync", true), ("chord", false), ("chord", true)] {
        let home = TempDir::new().unwrap();
        assert_eq!(run(&home, &["network", "new", "key"], "").0, 0);
        let key = home.path().join("key").display().to_string();
        let key = if has_key { vec!["--key", &key] } else { Vec::new() };
        let mut team = Node::start_as(layer, &key);
        team.ask("set colour team");
        assert_eq!(run(&home, &[layer], "set colour trial\nset diary private\n").0, 0);

        let joining = [&[layer, "--connect", &team.address], &key[..]].concat();
        let (status, data, log) = run(&home, &joining, "get colour\nget diary\n");
        assert_eq!((status, &*data), (0, "team\n"), "{log}");
        let folder = home.path().join("rs2p").join(layer);
        assert!(log.contains(&format!("stays in {}.", folder.display())), "{log}");
        assert_eq!(team.ask("copy")["copy"], serde_json::json!({ "colour": "team" }));
        assert_eq!(run(&home, &[layer], "get diary\n").1, "private\n");
    }
}

#[test]
fn the_shares_of_a_kad_trial_reach_no_network_that_the_node_joins_later() {
    let (home, public) = (Rc::new(TempDir::new().unwrap()), Node::start_as("kad", &["--memory"]));
    fs::write(home.path().join("diary"), "private").unwrap();
    run(&home, &["kad"], "share diary\nwait\n");
    let joined = Node::run_in(home.clone(), &["kad", "--join", &public.address]);
    assert_eq!(
        (&joined.ready["name"], &joined.ready["shares"]),
        (&"kad-2".into(), &serde_json::json!([]))
    );
    assert_eq!(Node::run_in(home, &["kad"]).ready["shares"].as_array().unwrap().len(), 1);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_node_that_has_had_a_peer_keeps_its_folder_when_it_first_dials_one() {
    for (layer, write) in [("sync", "set colour green"), ("kad", "put green")] {
        let home = Rc::new(TempDir::new().unwrap());
        let mut first = Node::run_in(home.clone(), &[layer]);
        let mut second = Node::start_as(layer, &["--connect", &first.address]);
        second.event(if layer == "kad" { "joined" } else { "connect" });
        second.ask(write);
        first.event(if layer == "kad" { "stored" } else { "update" });
        let id = first.id.clone();
        first.quit();
        assert_eq!(Node::run_in(home, &[layer, "--connect", &second.address]).id, id, "{layer}");
    }
}

#[test]
fn a_store_with_data_gets_its_first_key_only_if_it_is_adopted() {
    for node in [&["sync"][..], &["sync", "--name", "a"], &["sync", "--store", "file"]] {
        let home = TempDir::new().unwrap();
        run(&home, &["network", "new", "key"], "");
        run(&home, node, "set colour green\n");
        let keyed =
            |more: &[&str]| run(&home, &[node, &["--key", "key"], more].concat(), "get colour\n");
        let (status, _, error) = keyed(&[]);
        assert!(status == 1 && error.contains("--adopt-store"), "{node:?}: {error}");
        assert_eq!(run(&home, node, "get colour\n").1, "green\n");
        assert_eq!([keyed(&["--adopt-store"]).1, keyed(&[]).1], ["green\n"; 2]);
    }
}

#[test]
fn an_empty_store_takes_its_first_key() {
    let home = TempDir::new().unwrap();
    run(&home, &["network", "new", "key"], "");
    let id = run(&home, &["sync", "--name", "a"], "id\n").1;
    assert_eq!(run(&home, &["sync", "--name", "a", "--key", "key"], "id\n").1, id);
}

#[test]
fn a_named_node_does_not_start_with_options_that_select_another_store() {
    let home = TempDir::new().unwrap();
    run(&home, &["sync", "--name", "a"], "set colour green\n");
    let store = home.path().join("rs2p").join("a").join("sync").display().to_string();
    for other in [&["sync", "--no-leasing"][..], &["chord"], &["seed"], &["kad"], &["mesh"]] {
        let (status, _, error) = run(&home, &[other, &["--name", "a"]].concat(), "");
        assert!(status == 1 && error.contains(&store), "{other:?}: {error}");
    }
    assert_eq!(run(&home, &["sync", "--name", "a"], "get colour\n").1, "green\n");
}

#[test]
fn a_node_without_a_name_reports_the_folder_that_no_leasing_leaves_behind() {
    let home = TempDir::new().unwrap();
    run(&home, &["sync"], "set colour green\n");
    let (_, _, log) = run(&home, &["sync", "--no-leasing"], "");
    let folder = home.path().join("rs2p").join("sync");
    assert!(log.contains(&format!("stays in {}\n", folder.display())), "{log}");
}

#[test]
fn a_node_without_a_folder_starts_only_with_memory() {
    let home = TempDir::new().unwrap();
    let file = home.path().join("file");
    fs::write(&file, "").unwrap();
    let start = |args: &[&str]| feed(rs2p(&home, args).env("XDG_DATA_HOME", &file), "quit\n");
    for layer in ["sync", "chord", "seed", "kad", "mesh"] {
        let done = start(&[layer]);
        let error = String::from_utf8(done.stderr).unwrap();
        assert!(done.status.code() == Some(1) && error.contains("XDG_DATA_HOME"), "{error}");
        assert!(start(&[layer, "--memory"]).status.success(), "{layer}");
    }
}
