//! A node says what it publishes, and keeps it through stops and backups.

use std::fs;
use std::path::Path;
use std::process::Stdio;

use serde_json::json;
use tempfile::TempDir;

use super::network;
use crate::node::{Node, rs2p};

/// Runs a node with a script, and returns its standard output and standard error.
fn run(directory: &TempDir, args: &[&str], script: &str) -> (String, String) {
    let path = directory.path().join("script");
    fs::write(&path, format!("{script}quit\n")).unwrap();
    let mut command = rs2p(directory, &[&["kad"], args].concat());
    let done = command.stdin(fs::File::open(path).unwrap()).output().unwrap();
    assert!(done.status.success(), "{done:?}");
    (String::from_utf8(done.stdout).unwrap(), String::from_utf8(done.stderr).unwrap())
}

fn write(directory: &Path, name: &str) {
    fs::create_dir_all(directory.join(name).parent().unwrap()).unwrap();
    fs::write(directory.join(name), name).unwrap();
}

#[test]
fn every_start_says_that_the_node_is_public_and_lists_earlier_shares() {
    let directory = TempDir::new().unwrap();
    write(directory.path(), "for_first/contract");
    let (_, first) = run(&directory, &[], "share for_first\n");
    assert!(first.contains("is public") && first.contains("+ contract"), "{first}");
    assert!(!first.contains("still shared"), "{first}");
    for args in [&[][..], &["-q"]] {
        let (data, remarks) = run(&directory, args, "");
        assert!(
            remarks.contains("is public") && remarks.contains("for_first: 1 file"),
            "{remarks}"
        );
        assert_eq!(data, "");
    }
    let (lines, _) = run(&directory, &["-q", "--json"], "");
    let ready: serde_json::Value = serde_json::from_str(lines.lines().next().unwrap()).unwrap();
    assert_eq!((&ready["public"], &ready["shares"][0]["files"]), (&json!(true), &json!(1)));
    assert!(ready["shares"][0]["path"].as_str().unwrap().ends_with("for_first"), "{ready}");
}

#[test]
fn a_new_file_in_a_shared_directory_is_named_before_it_is_published() {
    let directory = TempDir::new().unwrap();
    write(directory.path(), "photos/cat");
    write(directory.path(), "other");
    run(&directory, &[], "share photos\n");
    write(directory.path(), "photos/passport");
    let (listed, _) = run(&directory, &[], "share other\nwait\nunshare other\nshared\n");
    assert!(listed.contains("cat") && !listed.contains("passport"), "{listed}");
    let (_, remarks) = run(&directory, &["-q", "--share", "photos"], "");
    assert!(remarks.contains("+ passport") && !remarks.contains("+ cat"), "{remarks}");
}

#[test]
fn unshare_names_what_stays_public_in_the_directory() {
    let directory = TempDir::new().unwrap();
    write(directory.path(), "photos/cat");
    let script = "share photos\nwait\nshare photos/cat\nwait\nunshare photos\n";
    let (_, remarks) = run(&directory, &[], script);
    assert!(remarks.contains("cat was shared by itself"), "{remarks}");
}

#[test]
fn a_share_from_another_process_names_its_files() {
    let node = Node::start_as("kad", &[]);
    write(node.directory(), "photos/cat");
    let done = node.command(&["share", "-n", "kad", "photos"]).output().unwrap();
    assert!(String::from_utf8(done.stdout).unwrap().starts_with("magnet:"));
    let remarks = String::from_utf8(done.stderr).unwrap();
    assert!(remarks.contains("+ cat"), "{remarks}");
}

#[test]
fn a_configured_key_stops_the_node_until_the_user_accepts_a_public_one() {
    let directory = TempDir::new().unwrap();
    let file = directory.path().join("node.toml");
    fs::write(&file, "key = 'friends.key'\n").unwrap();
    let args = ["--config", "node.toml"];
    let mut command = rs2p(&directory, &[&["kad"], &args[..]].concat());
    let done = command.stdin(Stdio::null()).output().unwrap();
    let error = String::from_utf8(done.stderr).unwrap();
    assert_eq!(done.status.code(), Some(2));
    assert!(
        error.starts_with("error: node.toml:1: ") && error.contains("public = true"),
        "{error}"
    );
    fs::write(&file, "key = 'friends.key'\n[kad]\npublic = true\n").unwrap();
    run(&directory, &args, "");
}

#[test]
fn a_stopped_node_and_its_backup_have_its_id_values_shares_and_contacts() {
    let mut others = network(1);
    let directory = TempDir::new().unwrap();
    write(directory.path(), "photos/cat");
    let at = |name: &str| directory.path().join(name).to_str().unwrap().to_owned();
    let mut node = Node::start_as("kad", &["--store", &at("store"), "--join", &others[0].address]);
    let own = node.ask("put mine");
    node.ask(&format!("share '{}'", at("photos")));
    let foreign = others[0].ask("put theirs");
    assert_eq!(foreign["stored"], 1);
    let before = node.ask("status");
    assert!(before["store_bytes"].as_u64().unwrap() > 0, "{before}");
    let backup = node.ask(&format!("backup '{}'", at("copy")));
    let size = fs::metadata(at("copy")).unwrap().len();
    assert_eq!(backup, json!({ "reply": "backup", "path": at("copy"), "size": size }));
    assert!(node.ask(&format!("backup '{}'", at("copy")))["error"].is_string());
    assert!(node.command(&["stop"]).status().unwrap().success());
    assert!(node.end().0.success());

    for file in ["store", "copy"] {
        let mut node = Node::start_as("kad", &["--store", &at(file)]);
        node.event("joined");
        let after = node.ask("status");
        for field in ["id", "own_values", "foreign_values", "shared_files", "contacts"] {
            assert_eq!(after[field], before[field], "{file}: {field}");
        }
        for (put, size) in [(&own, 4), (&foreign, 6)] {
            assert_eq!(node.ask(&format!("get {}", put["key"].as_str().unwrap()))["size"], size);
        }
        node.ask("quit");
        assert!(node.end().0.success());
    }
}

#[test]
fn a_node_without_a_store_has_no_size_and_no_backup() {
    let mut node = Node::start_as("kad", &["--memory"]);
    assert!(node.ask("status")["store_bytes"].is_null());
    assert!(node.ask("backup copy")["error"].as_str().unwrap().contains("no store"));
}
