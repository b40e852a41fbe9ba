//! An import that cannot be complete writes nothing, unless it is forced.

use rs2p_testkit::feed;
use serde_json::json;

use crate::node::Node;

/// More records than one batch has.
fn records(count: usize) -> String {
    (0..count)
        .map(|it| format!("{}\n", json!({ "key": format!("key/{it}"), "value": it })))
        .collect()
}

fn import(node: &Node, flags: &[&str], input: &str) -> (i32, String) {
    let done = feed(node.command(&["import", "-"]).args(flags), input);
    (done.status.code().unwrap(), String::from_utf8(done.stderr).unwrap())
}

#[track_caller]
fn assert_writes_nothing(node: &mut Node, input: &str, cause: &str) {
    let before = node.ask("copy");
    let (status, error) = import(node, &[], input);
    assert!(status != 0 && error.contains(cause), "{cause}: {status}: {error}");
    assert!(node.ask("copy") == before && error.contains("imported 0 keys"), "{error}");
}

#[test]
fn a_file_that_is_no_export_is_named_with_the_way_to_get_one() {
    let node = Node::start_sync(&["--memory"]);
    let snapshot = [&[0; 8][..], &[4], &[0; 7], &[0xed, 0xda, 0x0c, 0xed], &[0; 4076]].concat();
    for (content, cause) in [
        (&b""[..], "is empty: check the command"),
        (b"\r\n\r\n", "is empty: check the command"),
        (&snapshot, "a snapshot of etcd"),
        (b"\x1f\x8b\x08\0\xff", "gzip -dc"),
        (b"/app/colour\ngreen\n", "--prefix -w json"),
    ] {
        std::fs::write(node.directory().join("file"), content).unwrap();
        for source in ["file", "-"] {
            let done = feed(&mut node.command(&["import", source]), content);
            let error = String::from_utf8(done.stderr).unwrap();
            assert!(done.status.code() == Some(1) && error.contains(cause), "{cause}: {error}");
        }
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_fault_in_the_last_line_of_a_pipe_stops_an_import_before_it_writes() {
    let line = |key: &str, value: &str| format!("{}\n", json!({ "key": key, "value": value }));
    for layer in ["sync", "chord"] {
        let mut node = Node::start_as(layer, &["--memory"]);
        node.ask("set own 1");
        for (last, cause) in [
            (r#"{"key":"a","val"#.to_owned(), "line 1101"),
            (r#"{"export":"begin","format":1}"#.to_owned(), "truncated"),
            (r#"{"export":"end","records":1101}"#.to_owned(), "its export had 1101"),
            (line("large", &"x".repeat(1_100_000)), "line 1101"),
            (line(&"k".repeat(70_000), "x"), "line 1101"),
        ] {
            assert_writes_nothing(&mut node, &(records(1_100) + &last), cause);
        }
        if layer == "chord" {
            let forged = line("rs2p:signed/author/name", "x");
            assert_writes_nothing(&mut node, &(records(3) + &forged), "line 4");
        }
        let edited = records(3) + r#"{"export":"end","records":4}"#;
        assert_eq!(import(&node, &["--force"], &edited).0, 0);
        assert_eq!(node.ask("len")["len"], 4);
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn an_import_that_has_no_room_writes_nothing_and_keys_that_exist_need_none() {
    // A key of a cache takes five records.
    let cache = ["chord", "--partition", "availability"];
    let ring = ["chord", "--partition", "consistency"];
    for (command, option, limit, fitting) in [
        (&["sync"][..], "--max-keys", "1050", 1_050),
        (&["sync"], "--max-bytes", "10K", 900),
        (&ring, "--max-records", "1050", 1_050),
        (&ring, "--max-bytes", "10K", 900),
        (&cache, "--max-records", "5250", 1_050),
    ] {
        let layer = command[0];
        let mut node =
            Node::start_as(layer, &[&command[1..], &["--memory", option, limit]].concat());
        node.ask_until("health", |health| health["ready"] == true);
        assert_writes_nothing(&mut node, &records(1_200), option);
        for _ in 0..2 {
            let (status, error) = import(&node, &[], &records(fitting).repeat(2));
            assert_eq!(status, 0, "{layer} {option}: {error}");
        }
        assert_eq!(node.ask("len")["len"], fitting);
        // These would fit into an empty node.
        assert_writes_nothing(&mut node, &records(400).replace("key/", "new/"), option);
    }
}

#[test]
fn the_keys_that_a_ring_of_three_has_count_against_the_room_for_an_import() {
    let mut ring = Node::chord_ring_with(3, &["--max-records", "100"]);
    assert_eq!(import(&ring[0], &[], &records(70)).0, 0);
    ring[1].ask_until("status", |it| it["chord"]["records"].as_u64() >= Some(70));
    assert_writes_nothing(&mut ring[1], &records(60).replace("key/", "new/"), "--max-records");
    let (status, error) = import(&ring[1], &[], &records(90));
    assert_eq!(status, 0, "{error}");
}

#[test]
fn the_lease_of_another_node_stops_an_import_before_it_writes() {
    let (mut owner, mut node) = Node::sync_pair();
    owner.ask("set key/2 mine");
    node.event("update");
    assert_writes_nothing(&mut node, &records(4), "leased");
    assert_eq!(import(&node, &["--force"], &records(4)).0, 0);
    assert_eq!(node.ask("get key/2")["value"], 2);
}

#[test]
fn fencing_tokens_rise_after_an_import_into_a_ring_that_has_granted_locks_before() {
    let token = |node: &mut Node, name: usize| {
        let reply = node.ask(&format!("lock_acquire job/{name} 1s 20s"));
        reply["token"].as_str().unwrap().parse::<u64>().unwrap()
    };
    let mut new = Node::chord_ring(2);
    let tried = (0..8).map(|name| token(&mut new[0], name)).max().unwrap();
    let mut old = Node::start_chord(&["--memory"]);
    let last = token(&mut old, 0);
    assert!(tried < last);
    // A ring that only has locks has an empty export.
    let export = old.command(&["export"]).output().unwrap().stdout;
    assert_eq!(import(&new[1], &[], str::from_utf8(&export).unwrap()).0, 0);
    assert!((8..16).all(|name| token(&mut new[0], name) > last));
}
