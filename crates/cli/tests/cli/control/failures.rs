//! Lost output, incomplete data and failed commands never look like success.

use std::io::Write as _;
use std::process::{Command, Stdio};

use serde_json::Value;

use super::run;
use crate::node::{Node, output, reserved_address};

/// The exit status and standard error of a command with this input and output.
fn feed(mut command: Command, input: &str, out: impl Into<Stdio>) -> (Option<i32>, String) {
    let mut child =
        command.stdin(Stdio::piped()).stdout(out).stderr(Stdio::piped()).spawn().unwrap();
    // The command may end without reading.
    let _ = child.stdin.take().unwrap().write_all(input.as_bytes());
    let done = child.wait_with_output().unwrap();
    (done.status.code(), String::from_utf8(done.stderr).unwrap())
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn output_that_cannot_be_written_is_a_failure() {
    let mut node = Node::start_sync(&[]);
    node.ask("set a 1");
    let commands = [
        "get a",
        "get a --json",
        "ls",
        "len",
        "status",
        "export",
        "attach",
        "doctor",
        "--help",
        "inspect key a",
        "completions fish",
        "mesh --memory",
    ];
    for line in commands {
        let command = || node.command(&Vec::from_iter(line.split(' ')));
        let full = std::fs::File::create("/dev/full").unwrap();
        let (status, error) = feed(command(), "id\nquit\n", full);
        assert!(status == Some(1) && error.contains("No space left"), "{line}: {status:?} {error}");
        // Unlike a pipe, it is closed also for children that other tests are starting.
        let (socket, _peer) = std::os::unix::net::UnixStream::pair().unwrap();
        socket.shutdown(std::net::Shutdown::Write).unwrap();
        let (status, error) = feed(command(), "id\nquit\n", std::os::fd::OwnedFd::from(socket));
        assert!(status == Some(1) && error.contains("standard output"), "{line}: {error}");
    }
}

#[test]
#[cfg(target_os = "linux")]
fn a_watch_ends_well_with_its_reader_but_not_on_a_full_disk() {
    let mut node = Node::start_sync(&[]);
    node.ask("set a 1");
    let watch = || node.command(&["watch", "--current"]);
    let (socket, _peer) = std::os::unix::net::UnixStream::pair().unwrap();
    socket.shutdown(std::net::Shutdown::Write).unwrap();
    assert_eq!(feed(watch(), "", std::os::fd::OwnedFd::from(socket)), (Some(0), String::new()));
    assert_eq!(feed(watch(), "", std::fs::File::create("/dev/full").unwrap()).0, Some(1));
}

#[test]
fn a_script_ends_with_the_status_of_its_first_failed_command() {
    let node = Node::start_sync(&[]);
    for args in [&["attach"][..], &["sync", "--memory"]] {
        let status = |script| feed(node.command(args), script, Stdio::null()).0;
        assert_eq!(status("del absent\nnonsense\nset a 1\nquit\n"), Some(4), "{args:?}");
        assert_eq!(status("get absent\nset a 1\nquit\n"), Some(0), "{args:?}");
    }
}

#[test]
fn errors_name_their_kind() {
    let mut node = Node::start_sync(&["--max-keys", "1", "--max-value", "1K"]);
    let large = format!("set a {}", "x".repeat(2_000));
    node.ask("set a 1");
    let cases = [
        ("set b 1", "full", 1),
        (&large, "too_large", 1),
        ("send hello", "no_peers", 1),
        ("renew a b c", "usage", 2),
        ("cas a 1 2", "unsupported", 2),
        ("del b", "not_found", 4),
    ];
    for (line, kind, status) in cases {
        assert_eq!(node.ask(line)["kind"], kind, "{line}");
        let words: Vec<_> = line.split(' ').collect();
        let (code, data, _) = run(&node, &[&[words[0], "--json"], &words[1..]].concat());
        let error: Value = serde_json::from_str(&data).unwrap();
        assert_eq!((code, &error["kind"]), (Some(status), &kind.into()), "{line}");
    }
    let advice = "there are 1 keys already: delete some, or raise --max-keys on all nodes";
    assert_eq!(node.ask("set b 1")["error"], advice);
    let done = output(&["get", "a", "--json"]);
    let error: Value = serde_json::from_slice(&done.stdout).unwrap();
    assert_eq!((done.status.code(), &error["kind"]), (Some(3), &"unreachable".into()));
}

#[test]
fn listings_of_a_node_that_has_not_reached_its_network_are_incomplete() {
    let mut node = Node::start_sync(&["--connect", &reserved_address().to_string()]);
    // Each connection waits for the network once, so they wait at the same time.
    let spawn = |name| node.command(&[name]).stdout(Stdio::null()).stderr(Stdio::piped()).spawn();
    let clients = ["ls", "len", "copy"].map(|name| spawn(name).unwrap());
    assert_eq!(node.ask("keys")["kind"], "incomplete");
    for client in clients {
        let done = client.wait_with_output().unwrap();
        let error = String::from_utf8(done.stderr).unwrap();
        assert!(done.status.code() == Some(1) && error.contains("may be missing"), "{error}");
    }
}
