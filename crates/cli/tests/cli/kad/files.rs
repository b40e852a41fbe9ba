//! Files that are shared and fetched, and commands that go on meanwhile.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::network;
use crate::node::{Node, rs2p};

/// A directory with files, one of them of several parts.
fn photos(directory: &Path) -> std::path::PathBuf {
    let photos = directory.join("photos");
    fs::create_dir_all(photos.join("sub")).unwrap();
    let long: Vec<u8> = (0..900_000_u32).flat_map(|n| n.to_le_bytes()).take(900_000).collect();
    fs::write(photos.join("long"), long).unwrap();
    fs::write(photos.join("sub/short"), "hi\n").unwrap();
    fs::write(photos.join("empty"), "").unwrap();
    photos
}

fn same(one: &Path, two: &Path) {
    for name in ["long", "sub/short", "empty"] {
        assert!(fs::read(one.join(name)).unwrap() == fs::read(two.join(name)).unwrap(), "{name}");
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_directory_is_fetched_from_others_once_its_publisher_is_gone() {
    let mut nodes = network(2);
    let directory = TempDir::new().unwrap();
    let photos = photos(directory.path());
    let path = photos.to_str().unwrap();
    let address = nodes[0].address.clone();
    let mut publisher = Node::start_as("kad", &["--join", &address, "--share", path]);
    let shared = publisher.wait("the reply", |line| line["reply"] == "share");
    let size = 900_003;
    assert_eq!((&shared["files"], &shared["size"]), (&json!(3), &json!(size)), "{shared}");
    assert_eq!((&shared["unpublished"], &shared["skipped"]), (&json!(0), &json!(0)), "{shared}");
    let hashing = publisher.wait("hashing", |line| line["doing"] == "hashing");
    assert_eq!((&hashing["event"], &hashing["command"]), (&json!("progress"), &json!("share")));
    let listed = publisher.ask("shared");
    assert_eq!(listed["files"].as_array().unwrap().len(), 3);
    assert_eq!(listed["paths"], json!([photos.canonicalize().unwrap()]));
    publisher.quit();

    let magnet = shared["magnet"].as_str().unwrap();
    let into = directory.path().join("fetched");
    fs::create_dir(&into).unwrap();
    let to = into.join("photos");
    let fetched = nodes[1].ask(&format!("fetch {magnet} {}", into.display()));
    let expected = json!({ "reply": "fetch", "path": to.to_str(), "size": size, "files": 3 });
    assert_eq!(fetched, expected);
    same(&photos, &to);
    let last = |line: &Value| line["doing"] == "fetching" && line["bytes_done"] == size;
    assert_eq!(nodes[1].wait("the last event", last)["bytes"], size);
    // It is there already.
    assert_eq!(nodes[1].ask(&format!("fetch {magnet} {}", into.display())), expected);
}

#[test]
fn what_is_shared_no_longer_is_not_listed() {
    let directory = TempDir::new().unwrap();
    let photos = photos(directory.path());
    let mut node = Node::start_as("kad", &[]);
    let shared = node.ask(&format!("share {}", photos.display()));
    assert!(shared["unpublished"].as_u64().unwrap() > 0, "alone: {shared}");
    assert_eq!(node.ask(&format!("unshare {}", photos.display()))["reply"], "unshare");
    assert_eq!(node.ask("shared"), json!({ "reply": "shared", "paths": [], "files": [] }));
}

#[test]
fn what_is_shared_is_counted_first_and_hidden_files_are_skipped() {
    let mut node = Node::start_as("kad", &[]);
    let photos = photos(node.directory());
    fs::write(photos.join(".env"), "PASSWORD=1").unwrap();
    let path = photos.display();
    let shared = node.ask(&format!("share {path}/"));
    assert_eq!((&shared["files"], &shared["skipped_by"]), (&json!(3), &json!({ "hidden": 1 })));
    let found = node.wait("the count", |line| line["event"] == "sharing");
    let expected = json!({
        "event": "sharing",
        "path": format!("{path}/"),
        "files": 3,
        "size": 900_003,
        "new": 3,
        "new_paths": ["empty", "long", Path::new("sub").join("short")],
        "skipped": 1,
        "skipped_by": { "hidden": 1 },
    });
    assert_eq!(found, expected);
    let link = node.wait("the link", |line| line["event"] == "shared");
    assert_eq!((&link["magnet"], &link["files"]), (&shared["magnet"], &json!(3)));
    assert_eq!(node.ask(&format!("share --hidden {path}"))["files"], 4);
    assert!(node.ask("share photos more")["error"].as_str().unwrap().starts_with("usage: share"));
    assert_eq!(node.ask(&format!("unshare {path}/sub/.."))["reply"], "unshare");
}

#[test]
fn the_link_is_printed_before_others_have_copies() {
    let mut nodes = network(2);
    // The only other node answers no more, so that publishing takes a while.
    nodes.remove(0).kill();
    let node = &mut nodes[0];
    let photos = photos(node.directory());
    node.say(&format!("share {}", photos.display()));
    let first = node.wait("the link", |line| line["event"] == "shared" || line["reply"] == "share");
    assert_eq!(first["event"], "shared", "{first}");
    assert!(first["magnet"].as_str().unwrap().starts_with("magnet:?"), "{first}");
}

#[test]
fn other_commands_are_answered_while_a_get_goes_on() {
    let mut nodes = network(2);
    // The only one that is known answers no more: a question to it is under way for seconds.
    nodes.remove(0).kill();
    let node = &mut nodes[0];
    node.say("get 0000000000000000000000000000000000000001");
    node.say("id");
    let first = node.wait("an answer", |line| !line["reply"].is_null() || !line["error"].is_null());
    assert_eq!(first["reply"], "id");
    node.say("cancel");
    let answers = [0, 1].map(|_| {
        node.wait("an answer", |line| !line["reply"].is_null() || !line["error"].is_null())
    });
    assert!(answers.iter().any(|it| it["cancelled"] == 1), "{answers:?}");
    let stopped = "get 0000000000000000000000000000000000000001";
    assert!(answers.iter().any(|it| it["command"] == stopped), "{answers:?}");
}

#[test]
fn a_script_learns_that_no_node_has_taken_its_value() {
    let nodes = network(1);
    for (args, is_alone) in [(&["kad"][..], true), (&["kad", "--join", &nodes[0].address], false)] {
        let (data, remarks) = crate::node::script(args, "put hello\n");
        assert_eq!(data, "aaf4c61ddcc5e8a2dabede0f3b482cd9aea9434d\n");
        assert_eq!(remarks.contains("kept here"), is_alone, "{remarks}");
    }
}

#[test]
fn a_script_needs_no_waits() {
    let mut nodes = network(1);
    let directory = TempDir::new().unwrap();
    let script = directory.path().join("script");
    fs::write(&script, "put hello\nshare script\nquit\n").unwrap();
    let done = rs2p(&directory, &["kad", "--json", "--join", &nodes[0].address])
        .stdin(fs::File::open(&script).unwrap())
        .output()
        .unwrap();
    let text = String::from_utf8(done.stdout).unwrap();
    assert!(done.status.success(), "{text}");
    let lines: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let of = |name: &str| lines.iter().find(|line| line["reply"] == name).unwrap();
    assert_eq!((&of("put")["stored"], &of("share")["files"]), (&json!(1), &json!(1)));
    // An event can follow, until the node has stopped.
    let last_reply = lines.iter().rfind(|line| line.get("event").is_none()).unwrap();
    assert_eq!(last_reply["reply"], "quit", "{text}");
    assert_eq!(nodes[0].ask("get aaf4c61ddcc5e8a2dabede0f3b482cd9aea9434d")["size"], 5);
}
