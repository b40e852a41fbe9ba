//! `rs2p import` reads the stores of all releases, and `rs2p export` keeps the last file with keys.

use std::fs;

use rs2p_store::Store;
use rs2p_testkit::feed;
use serde_json::{Value, json};

use super::released::{Sample, unzip};
use crate::node::{Node, reserved_address};

fn new_ring() -> Node {
    let mut node = Node::start_chord(&["--memory"]);
    node.ask_until("health", |health| health["ready"] == true);
    node
}

/// The exit status, the reply and the errors of a command.
fn run(node: &Node, args: &[&str], input: &[u8]) -> (i32, Value, String) {
    let done = feed(node.command(args).arg("--json"), input);
    let reply = serde_json::from_slice(&done.stdout).unwrap();
    (done.status.code().unwrap(), reply, String::from_utf8(done.stderr).unwrap())
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn stores_of_each_format_fill_a_new_ring_and_stay_unchanged() {
    for name in [
        "0dac5b3/seed",
        "0dac5b3/sync-no-leasing",
        "97e3e5a/chord-key",
        "97e3e5a/sync-key",
        "0f8103c7/chord-key",
        "0f8103c7/sync-key",
        "2763b6d5/chord-backup",
        "2763b6d5/sync-torn",
        "cc0d9c19/chord-key",
        "7d46decf/chord-key",
        "7d46decf/sync-killed",
        "443efffe/chord-key",
        "443efffe/sync-killed",
    ] {
        let (sample, mut node) = (Sample::unpack(name), new_ring());
        // The rings of these releases did not record their ranges.
        let is_partial = ["0dac5b3/seed", "97e3e5a/chord-key"].contains(&name);
        let flags = if is_partial { &["--force"][..] } else { &[] };
        let (status, reply, error) =
            run(&node, &[&["import", &sample.path("store")], flags].concat(), b"");
        assert_eq!(status, 0, "{name}: {error}");
        sample.assert_data(&mut node);
        let bytes = fs::read(sample.path("store")).unwrap();
        assert!(bytes == unzip(name, "store.gz"), "{name}");
        let count = |reply: &Value| ["written", "unchanged"].map(|it| reply[it].as_u64().unwrap());
        let (status, piped, _) = run(&node, &[&["import", "-"], flags].concat(), &bytes);
        assert_eq!((status, count(&piped).iter().sum()), (0, count(&reply)[0]), "{name}");
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn the_latest_record_of_several_backups_wins_in_any_order() {
    // `member2` has missed writes and deletions. In the first ring, the others have purged the tombstones.
    for name in ["2763b6d5/chord-ring", "2763b6d5/chord-ring-killed"] {
        let sample = Sample::unpack(name);
        let (current, outdated) = (sample.path("store"), sample.path("member2"));
        fs::write(&outdated, unzip(name, "member2.gz")).unwrap();
        for [first, second] in [[&current, &outdated], [&outdated, &current]] {
            let mut node = new_ring();
            let (status, reply, error) = run(&node, &["import", first, second], b"");
            assert_eq!((status, &reply["coverage"], &*error), (0, &json!("majority"), ""));
            sample.assert_data(&mut node);
        }
        // One member is no majority, however often it is named.
        let mut node = new_ring();
        let (status, _, error) = run(&node, &["import", &outdated, &outdated], b"");
        assert!(status == 1 && error.contains("minority") && error.contains("--force"), "{error}");
        assert_eq!(node.ask("len")["len"], 0);
        let (_, reply, error) = run(&node, &["import", &outdated, &outdated, "--force"], b"");
        assert!(reply["coverage"] == "minority" && error.contains("can be missing"), "{error}");
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_store_that_cannot_be_read_completely_imports_nothing() {
    let mut node = new_ring();
    let path = |name: &str| node.directory().join(name);
    let whole = unzip("2763b6d5/chord-backup", "store.gz");
    let mut flipped = whole.clone();
    flipped[whole.windows(8).position(|bytes| bytes == b"app/0001").unwrap()] ^= 1;
    for (name, bytes) in [
        ("whole", whole.clone()),
        ("flipped", flipped),
        ("cut", whole[..whole.len() / 2].to_vec()),
        ("label", whole[..15].to_vec()),
        ("unlabelled", [&[0; 4096], &whole[4096..]].concat()),
        ("joined", whole.repeat(2)),
        ("other", unzip("7d46decf/chord-key", "store.gz")),
        ("sync", unzip("7d46decf/sync-key", "store.gz")),
        ("kad", unzip("7d46decf/kad-record", "store.gz")),
        ("export", br#"{"key":"a","value":1}"#.to_vec()),
    ] {
        fs::write(path(name), bytes).unwrap();
    }
    drop(Store::open(path("later"), "rs2p-chord 5: chord").unwrap());
    let _open = Store::open(path("open"), "rs2p-chord 4: chord").unwrap();
    for (files, expected, cause) in [
        ("flipped", 1, "damaged"),
        ("whole cut", 1, "cut: the store is damaged"),
        ("label", 1, "damaged"),
        ("unlabelled", 1, "damaged"),
        ("joined", 1, "several stores"),
        ("whole other", 1, "different rings"),
        ("whole sync", 1, "one ring"),
        ("sync sync", 1, "only the latest"),
        ("kad", 1, "only backups of"),
        ("later", 1, "later version"),
        ("open", 1, if cfg!(unix) { "running node" } else { "" }),
        ("whole export", 2, "not a backup"),
    ] {
        let args = Vec::from_iter(["import"].into_iter().chain(files.split(' ')));
        let (status, _, error) = run(&node, &args, b"");
        assert!(status == expected && error.contains(cause), "{files}: {status}: {error}");
    }
    assert_eq!(node.ask("copy")["copy"], json!({}));
}

#[test]
fn an_export_without_keys_keeps_the_last_file_that_has_some() {
    let mut node = new_ring();
    let directory = node.directory().to_owned();
    let read = |name: &str| fs::read_to_string(directory.join(name)).ok();
    for (value, kept) in [("first", "ring.kept-1"), ("second", "ring.kept-2")] {
        node.ask(&format!("set key {value}"));
        assert_eq!(run(&node, &["export", "ring"], b"").2, "");
        let last = read("ring");
        node.ask("del key");
        let (status, _, warning) = run(&node, &["export", "ring"], b"");
        assert!(status == 0 && warning.contains(kept), "{warning}");
        assert_eq!(run(&node, &["export", "ring"], b"").2, "");
        assert_eq!(read(kept), last);
        assert!(!read("ring").unwrap().contains(value));
    }
    assert!(read("ring.kept-1").unwrap().contains("first") && read("ring.kept-3").is_none());
}

#[test]
fn a_map_that_a_delta_has_begun_after_an_expiry_is_imported_from_a_backup() {
    let mut node = Node::start_sync(&[]);
    run(&node, &["set", "map", "--json-value", r#"{"old":1}"#, "--expire=1s"], b"");
    node.ask_until("get map", |reply| reply["value"].is_null());
    run(&node, &["patch", "map", r#"{"new":1}"#], b"");
    let backup = node.directory().join("backup").to_str().unwrap().to_owned();
    assert_eq!(run(&node, &["backup", &backup], b"").0, 0);

    let other = Node::start_sync(&["--memory"]);
    assert_eq!(run(&other, &["import", &backup], b"").0, 0);
    let (_, entry, _) = run(&other, &["entry", "map"], b"");
    assert_eq!((&entry["value"], &entry["expiry"]), (&json!({"new": 1}), &Value::Null));
}

#[test]
fn the_backup_of_a_node_that_has_not_received_the_dictionary_needs_force() {
    let node = Node::start_sync(&["--connect", &reserved_address().to_string()]);
    assert_eq!(run(&node, &["set", "own", "1"], b"").0, 0);
    let backup = node.directory().join("backup").to_str().unwrap().to_owned();
    assert_eq!(run(&node, &["backup", &backup], b"").0, 0);

    let other = Node::start_sync(&["--memory"]);
    let (status, reply, error) = run(&other, &["import", &backup], b"");
    assert_ne!(status, 0);
    assert!(format!("{reply}{error}").contains("keys can be missing"), "{reply} {error}");
    assert_eq!(run(&other, &["import", "--force", &backup], b"").1["written"], 1);
}
