//! Commands to a node that runs: `rs2p get` and the others.

mod failures;
#[cfg(unix)]
mod reach;
mod transfer;
mod values;

use std::fs;
use std::process::{Output, Stdio};

use rs2p_testkit::{Process, until};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::node::{Node, output, reserved_address};

/// Runs a command of the same user: its exit status and what it prints.
fn run(node: &Node, args: &[&str]) -> (Option<i32>, String, String) {
    let Output { status, stdout, stderr } =
        node.command(args).stdin(Stdio::null()).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (status.code(), text(stdout), text(stderr))
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_script_reads_and_writes_the_keys_of_a_running_node() {
    let node = Node::start_sync(&[]);
    let ok = |data: &str| (Some(0), data.to_owned(), String::new());
    assert_eq!(run(&node, &["set", "colour", "green"]), ok(""));
    assert_eq!(run(&node, &["get", "colour"]), ok("green\n"));
    assert_eq!(run(&node, &["set", "list", "--json-value", "[1]", "--lease", "10m"]), ok(""));
    assert_eq!(run(&node, &["ls"]), ok("colour\nlist\n"));
    assert_eq!(run(&node, &["ls", "co"]), ok("colour\n"));
    assert_eq!(run(&node, &["get", "--json", "list"]).1, {
        json!({ "reply": "get", "key": "list", "value": [1] }).to_string() + "\n"
    });
    assert_eq!(run(&node, &["get", "-q", "list"]), ok(""));
    assert_eq!(run(&node, &["del", "list"]), ok(""));
    let (status, data, error) = run(&node, &["get", "list"]);
    assert_eq!((status, &*data), (Some(4), ""));
    assert!(error.contains("no such key"), "{error}");
    assert_eq!(run(&node, &["del", "list"]).0, Some(4));
    assert_eq!(run(&node, &["get", "-q", "list"]), (Some(4), String::new(), String::new()));
    assert!(run(&node, &["status"]).1.contains(&node.id));
    assert_eq!(run(&node, &["share", "."]).0, Some(2), "this layer has no such command");
}

#[test]
fn the_commands_of_the_prompt_are_subcommands() {
    let node = Node::start_sync(&[]);
    let data = |args: &[&str]| {
        let (status, data, error) = run(&node, args);
        assert_eq!(status, Some(0), "{args:?}: {error}");
        data
    };
    fs::write(node.directory().join("file"), "two").unwrap();
    data(&["update", "a", "--json-value", "{}", "b", "--file", "file"]);
    data(&["delta", "a", "{\"x\":1}"]);
    data(&["renew", "a", "10m"]);
    data(&["release", "a"]);
    assert_eq!(data(&["len"]), "2\n");
    assert_eq!(data(&["id"]).trim(), node.id);
    assert_eq!(data(&["pop", "b"]), "two\n");
    let entry: Value = serde_json::from_str(&data(&["entry", "a", "--json"])).unwrap();
    assert_eq!(entry["value"], json!({ "x": 1 }));
    let (status, _, error) = run(&node, &["unjoin"]);
    assert!(status == Some(2) && error.contains("`rs2p chord`"), "{error}");
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn any_file_comes_back_byte_by_byte() {
    let node = Node::start_sync(&[]);
    let files = [&b"\xff\x00binary\n"[..], b"text\n", b"two\nlines\n", b"json:[1]\n", b"\n"];
    let directory = TempDir::new().unwrap();
    for (number, bytes) in files.into_iter().enumerate() {
        let path = directory.path().join(number.to_string());
        fs::write(&path, bytes).unwrap();
        let key = format!("file {number}");
        assert_eq!(run(&node, &["set", &key, "--file", path.to_str().unwrap()]).0, Some(0));
        let got = node.command(&["get", &key]).output().unwrap();
        assert_eq!(got.stdout, bytes);
        let input = fs::File::open(&path).unwrap();
        assert!(
            node.command(&["set", "-q", "input", "--file", "-"])
                .stdin(input)
                .status()
                .unwrap()
                .success()
        );
        assert_eq!(node.command(&["get", "input"]).output().unwrap().stdout, bytes);
    }
}

#[test]
fn another_nodes_lease_is_status_7() {
    let one = Node::start_sync(&[]);
    let mut two = Node::start_sync(&["--connect", &one.address]);
    assert_eq!(run(&one, &["set", "colour", "green"]).0, Some(0));
    two.wait("the key", |line| line["key"] == "colour");
    let (status, _, error) = run(&two, &["set", "colour", "red"]);
    assert_eq!(status, Some(7), "{error}");
    assert!(error.contains(&one.id), "{error}");
}

#[test]
fn without_a_node_the_error_says_how_to_start_one() {
    for args in
        [&["get", "a"][..], &["status"], &["attach"], &["stop"], &["lock", "a", "--", "true"]]
    {
        let done = output(args);
        let error = String::from_utf8(done.stderr).unwrap();
        assert_eq!(done.status.code(), Some(3), "{args:?}: {error}");
        assert!(error.contains("rs2p sync"), "{error}");
    }
    let done = output(&["get", "-n", "home", "a"]);
    let error = String::from_utf8(done.stderr).unwrap();
    assert!(done.status.code() == Some(3) && error.contains("--name home"), "{error}");
}

#[test]
fn of_several_nodes_a_name_chooses_one() {
    let one = Node::start_sync(&["--name", "home"]);
    let two = one.start_beside(&["sync", "--connect", &one.address]);
    let (status, _, error) = run(&one, &["status"]);
    assert!(status == Some(2) && error.contains("home, sync") && error.contains("-n"), "{error}");
    assert!(run(&one, &["-n", "home", "status"]).1.contains(&one.id));
    assert!(run(&one, &["status", "-n", "sync"]).1.contains(&two.id));
    let done = one.command(&["status"]).env("RS2P_NODE", "home").output().unwrap();
    assert!(String::from_utf8(done.stdout).unwrap().contains(&one.id));
    let done = one.command(&["set", "a", "1"]).env("RS2P_NODE", "home").output().unwrap();
    assert!(done.status.success(), "{done:?}");
    let taken = one.command(&["sync", "--name", "home"]).stdin(Stdio::null()).output().unwrap();
    assert_eq!(taken.status.code(), Some(1));
    assert!(String::from_utf8(taken.stderr).unwrap().contains("is running already"));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn identity_and_data_outlive_kill_9_without_any_option() {
    let keeper = Node::start(&[]);
    let mut one = keeper.start_beside(&["sync"]);
    let mut two = keeper.start_beside(&["sync", "--connect", &one.address]);
    assert_ne!(one.id, two.id);
    one.ask("set colour green");
    two.ask("set shape round");
    let ids = [one.id.clone(), two.id.clone()];
    let address = one.address.clone();
    one.kill();
    two.kill();
    let mut one = keeper.start_beside(&["sync"]);
    let mut two = keeper.start_beside(&["sync", "--connect", &address]);
    assert_eq!([one.id.clone(), two.id.clone()], ids);
    assert_eq!(one.ask("set colour blue")["reply"], "set", "its lease is its own still");
    assert_eq!(two.ask("get shape")["value"], "round");
    let mesh = keeper.start_beside(&["mesh", "--subnet", "chat"]);
    let id = mesh.id.clone();
    mesh.quit();
    assert_eq!(keeper.start_beside(&["mesh", "--subnet", "chat"]).id, id);
    let mut fleeting = keeper.start_beside(&["sync", "--memory", "--subnet", "fleeting"]);
    fleeting.ask("set a 1");
    let id = fleeting.id.clone();
    fleeting.quit();
    let mut fleeting = keeper.start_beside(&["sync", "--memory", "--subnet", "fleeting"]);
    assert_ne!(fleeting.id, id);
    assert_eq!(fleeting.ask("len")["len"], 0);
}

#[test]
fn watch_prints_the_changes_of_keys_that_begin_so() {
    let node = Node::start_sync(&[]);
    let mut watch = Process::start(&mut node.command(&["watch", "config/"]));
    // It watches once the first change is seen.
    let mut rounds = 0..;
    let first = until("the first change", || {
        run(&node, &["set", "config/round", &rounds.next().unwrap().to_string()]);
        watch.line_within(std::time::Duration::from_millis(50))
    });
    assert!(first.starts_with("set\tconfig/round\t"));
    run(&node, &["set", "other", "x"]);
    run(&node, &["set", "config/a", "two words"]);
    run(&node, &["del", "config/a"]);
    let next = || std::iter::repeat_with(|| watch.line()).find(|it| !it.contains("round")).unwrap();
    assert_eq!(next(), "set\tconfig/a\ttwo words");
    assert_eq!(next(), "del\tconfig/a");
    assert_eq!(run(&node, &["stop"]).0, Some(0));
    assert_eq!(watch.wait().code(), Some(3), "the node has ended");
    assert_eq!(node.end().0.code(), Some(0));
}

#[test]
fn a_file_is_shared_and_fetched_by_commands() {
    let one = Node::start_as("kad", &[]);
    let two = Node::start_as("kad", &["--join", &one.address]);
    let directory = TempDir::new().unwrap();
    fs::write(directory.path().join("song"), "la la").unwrap();
    let shared = rs2p_in(&one, &directory, &["share", "-n", "kad", "song"]);
    let link = String::from_utf8(shared.stdout).unwrap();
    assert!(link.starts_with("magnet:"), "{link}");
    let fetched = rs2p_in(&two, &directory, &["fetch", link.trim(), "copy"]);
    assert!(fetched.status.success(), "{fetched:?}");
    assert_eq!(fs::read(directory.path().join("copy")).unwrap(), b"la la");
}

/// Runs a command in another working directory.
fn rs2p_in(node: &Node, directory: &TempDir, args: &[&str]) -> Output {
    node.command(args).current_dir(directory).output().unwrap()
}

#[test]
fn a_client_speaks_json_lines_over_the_socket() {
    #[cfg(unix)]
    {
        use std::io::{BufRead as _, BufReader, Write as _};
        use std::os::unix::fs::PermissionsExt as _;
        use std::os::unix::net::UnixStream;
        let mut node = Node::start_sync(&[]);
        let path = node.directory().join("rs2p/sync.sock");
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        let mut stream = UnixStream::connect(&path).unwrap();
        stream
            .write_all(b"set a 1\n[\"set\",\"b\",\"two\\nlines\"]\nget b\nnonsense\nwatch\n")
            .unwrap();
        let mut lines = BufReader::new(stream.try_clone().unwrap()).lines();
        let mut next = || serde_json::from_str::<Value>(&lines.next().unwrap().unwrap()).unwrap();
        assert_eq!(next(), json!({ "reply": "set", "key": "a" }));
        assert_eq!(next()["key"], "b");
        assert_eq!(next()["value"], "two\nlines");
        assert_eq!(next()["command"], "nonsense");
        assert_eq!(next(), json!({ "reply": "watch" }));
        node.ask("set c 3");
        // Events of the earlier writes may still be on their way.
        while next()["key"] != "c" {}
        // The end of a client is not the end of the node.
        stream.write_all(b"quit\n").unwrap();
        assert_eq!(next(), json!({ "reply": "quit" }));
        assert_eq!(node.ask("len")["len"], 3);
        let left = crate::node::rs2p(&TempDir::new().unwrap(), &["status"]).output().unwrap();
        assert_eq!(left.status.code(), Some(3), "other users have nodes of their own");
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn nodes_that_name_each_other_form_a_network_whoever_starts_first() {
    let ports = [(); 3].map(|()| reserved_address().to_string());
    for layer in ["mesh", "sync", "chord"] {
        let start = |own: usize| {
            let mut args = vec!["--listen", &*ports[own]];
            for other in (0..3).filter(|it| *it != own) {
                args.extend(["--connect", &*ports[other]]);
            }
            Node::start_as(layer, &args)
        };
        let mut nodes = [start(0), start(1), start(2)];
        for node in &mut nodes {
            node.ask_until("peers", |it| it["peers"].as_array().unwrap().len() >= 2);
        }
    }
}

#[test]
#[cfg(unix)]
fn a_high_exit_status_under_a_lock_is_no_signal() {
    let node = Node::start_chord(&["--memory"]);
    let script = "(while kill -0 $$; do sleep 0.1; done; sleep 0.5; echo survived) & exit 255";
    let (status, output, _) = run(&node, &["lock", "a", "--", "sh", "-c", script]);
    assert_eq!((status, &*output), (Some(255), "survived\n"));
}
