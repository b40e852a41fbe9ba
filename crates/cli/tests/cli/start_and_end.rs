//! How a node starts, how it ends, and the exit statuses.

use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::process::Stdio;

use rs2p_testkit::{feed, until};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::node::{Node, output, reserved_address, rs2p};

#[test]
fn quit_ends_with_status_0() {
    Node::start(&[]).quit();
}

#[cfg(unix)]
#[test]
fn sigterm_ends_with_status_0_and_peers_hear_of_it() {
    let (mut one, two) = Node::pair();
    two.signal(nix::sys::signal::Signal::SIGTERM);
    assert_eq!(one.event("disconnect")["peer"], two.id);
    let (status, stderr) = two.end();
    assert_eq!((status.code(), stderr.as_str()), (Some(0), ""));
}

#[cfg(target_os = "linux")]
#[test]
fn the_end_of_the_terminal_ends_a_node_in_order_unless_it_was_started_with_nohup() {
    use std::process::Command;

    use nix::sys::signal::Signal;
    use tokio::signal::unix::{SignalKind, signal};

    // The tests may run under nohup themselves. Children inherit an ignored signal, but no handler.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build().unwrap();
    drop(runtime.block_on(async { signal(SignalKind::hangup()).unwrap() }));
    let (mut one, two) = Node::pair();
    two.signal(Signal::SIGHUP);
    assert_eq!(one.event("disconnect")["peer"], two.id);
    assert_eq!(two.end().0.code(), Some(0));
    let (directory, mut shell) = (TempDir::new().unwrap(), Command::new("sh"));
    shell.args(["-c", "trap '' HUP; exec \"$0\" \"$@\""]);
    let mut command = rs2p_testkit::through(shell, &rs2p(&directory, &["mesh", "--json"]));
    let mut node = rs2p_testkit::Process::with_input(&mut command);
    assert!(node.line().contains("ready"));
    node.signal(Signal::SIGHUP);
    for command in ["status", "id", "quit"] {
        node.say(command);
        assert!(node.line().starts_with(&format!("{{\"reply\":\"{command}\"")));
    }
    assert!(node.wait().success());
}

#[cfg(unix)]
#[test]
fn sigint_ends_with_status_130_and_peers_hear_of_it() {
    let (mut one, two) = Node::pair();
    two.signal(nix::sys::signal::Signal::SIGINT);
    assert_eq!(one.event("disconnect")["peer"], two.id);
    let (status, stderr) = two.end();
    assert_eq!((status.code(), stderr.as_str()), (Some(130), ""));
}

#[cfg(unix)]
#[test]
fn a_signal_ends_a_node_that_waits_for_somebody() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = silent.local_addr().unwrap().to_string();
    let at_start = Node::start(&["--connect", &address]);
    let mut in_command = Node::start(&[]);
    in_command.say(&format!("connect {address}"));
    let _held = [silent.accept().unwrap(), silent.accept().unwrap()];
    for node in [at_start, in_command] {
        node.signal(nix::sys::signal::Signal::SIGTERM);
        assert_eq!(node.end().0.code(), Some(0));
    }
}

#[cfg(unix)]
#[test]
fn the_end_of_input_leaves_the_node_running() {
    let mut one = Node::start(&[]);
    one.say("id");
    one.process.child.stdin = None;
    assert_eq!(one.wait("the reply", |line| line["reply"] == "id")["id"], one.id);
    let mut two = Node::start(&["--connect", &one.address]);
    assert_eq!(one.event("connect")["peer"], two.id);
    assert_eq!(two.ask("send hello")["reply"], "send");
    assert_eq!(one.event("message")["packets"], json!(["hello"]));
    one.signal(nix::sys::signal::Signal::SIGTERM);
    assert_eq!(one.end().0.code(), Some(0));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_script_whose_events_are_read_after_quit_gets_all_or_fails() {
    const KEYS: usize = 8_000;
    let directory = TempDir::new().unwrap();
    let mut script = rs2p(&directory, &["chord", "--memory", "--name", "slow"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let run = |args: &[&str]| rs2p(&directory, args).output().unwrap().status.success();
    let mut input = script.stdin.take().unwrap();
    until("the node", || run(&["-n", "slow", "health"]));
    input.write_all(b"watch\nset watching 1\n").unwrap();
    until("the watch", || run(&["-n", "slow", "get", "watching"]));
    // More than the pipe and the queues hold.
    let line = |number| format!("{}\n", json!({"key": format!("{number:0100}"), "value": 1}));
    let file = directory.path().join("keys");
    std::fs::write(&file, (0..KEYS).map(line).collect::<String>()).unwrap();
    let is_imported = run(&["-n", "slow", "import", file.to_str().unwrap()]);
    input.write_all(b"quit\n").unwrap();
    let done = script.wait_with_output().unwrap();
    assert!(is_imported);
    let events = String::from_utf8(done.stderr).unwrap();
    let is_whole = events.matches("is a new key").count() > KEYS;
    assert_eq!(done.status.success(), is_whole, "{:?}", events.lines().last());
}

#[test]
fn a_script_needs_no_waits() {
    let mut one = Node::start(&[]);
    let directory = TempDir::new().unwrap();
    let mut script = rs2p(&directory, &["mesh", "--connect", &one.address]);
    let done = feed(&mut script, "send hello\nquit\n");
    assert!(done.status.success());
    assert_eq!(one.event("message")["packets"], json!(["hello"]));
    let text = String::from_utf8(done.stdout).unwrap();
    assert_eq!(text, "", "a remark is no data");
}

#[test]
fn a_port_in_use_is_told_with_what_to_do() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let failed = output(&["mesh", "--listen", &address]);
    assert_eq!(failed.status.code(), Some(1));
    let error = String::from_utf8(failed.stderr).unwrap();
    assert!(error.contains(&address) && error.contains("port is in use"), "{error}");
    assert!(error.contains("--listen"), "{error}");
}

#[test]
fn an_address_of_another_machine_is_told_with_what_to_do() {
    // Of documentation (RFC 5737): no machine has it.
    let failed = output(&["mesh", "--insecure", "--listen", "192.0.2.1:0"]);
    assert_eq!(failed.status.code(), Some(1));
    let error = String::from_utf8(failed.stderr).unwrap();
    assert!(error.contains("no address of this machine"), "{error}");
}

#[test]
fn with_fail_fast_a_node_that_reaches_nobody_ends_with_status_3() {
    let free = || reserved_address().to_string();
    let (one, two) = (free(), free());
    let failed = output(&["mesh", "--fail-fast", "--json", "--connect", &one, "--connect", &two]);
    assert_eq!(failed.status.code(), Some(3));
    let error = String::from_utf8(failed.stderr).unwrap();
    assert!(error.starts_with("error: none of 2 nodes was reached"), "{error}");
    let lines: Vec<Value> = String::from_utf8(failed.stdout)
        .unwrap()
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    for address in [one, two] {
        let command = format!("--connect {address}");
        assert!(lines.iter().any(|line| line["command"] == command), "{command}: {lines:?}");
    }
}

#[test]
fn one_node_reached_is_enough() {
    let one = Node::start(&[]);
    let free = reserved_address().to_string();
    let mut two = Node::start(&["--connect", &free, "--connect", &one.address]);
    assert_eq!(two.event("connect")["peer"], one.id);
    assert_eq!(two.event("unreachable")["command"], format!("--connect {free}"));
    two.quit();
}

#[test]
fn a_node_does_not_call_its_own_address_unreachable() {
    let (home, own) = (TempDir::new().unwrap(), reserved_address().to_string());
    let args = ["mesh", "--json", "--listen", &own, "--connect", &own];
    let done = feed(&mut rs2p(&home, &args), "peers\nquit\n");
    let printed = String::from_utf8_lossy(&done.stdout);
    assert!(
        printed.contains(r#""reply":"peers""#) && !printed.contains("unreachable"),
        "{printed}"
    );
}

#[test]
fn a_peer_that_has_dialled_in_and_left_at_once_counts_as_reached() {
    let mut one = Node::start(&["--connect", &reserved_address().to_string()]);
    one.event("unreachable");
    let two = Node::start(&["--connect", &one.address]);
    one.event("connect");
    two.kill();
    one.event("disconnect");
    one.say("quit");
    let (status, errors) = one.end();
    assert_eq!(status.code(), Some(0), "{errors}");
}

#[test]
fn a_node_of_another_network_means_status_8() {
    let one = Node::start(&["--subnet", "friends"]);
    let failed = output(&["mesh", "--connect", &one.address]);
    assert_eq!(failed.status.code(), Some(8));
    let error = String::from_utf8(failed.stderr).unwrap();
    assert!(error.contains(&one.address) && error.contains("another network"), "{error}");
    assert!(error.contains("--subnet"), "{error}");
}

#[test]
fn somebody_who_speaks_another_protocol_is_told_so() {
    let web = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = web.local_addr().unwrap().to_string();
    // It answers as often as it is dialled, until the test's process ends.
    std::thread::spawn(move || {
        for link in web.incoming() {
            let mut link = link.unwrap();
            let _ = link.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n");
            let _ = link.read_to_end(&mut Vec::new());
        }
    });
    let failed = output(&["mesh", "--fail-fast", "--connect", &address]);
    assert_eq!(failed.status.code(), Some(3));
    let error = String::from_utf8(failed.stderr).unwrap();
    assert!(error.contains("it speaks HTTP"), "{error}");
}

#[test]
fn a_node_whose_output_nobody_reads_ends_with_status_1() {
    let mut node = Node::start(&[]);
    node.process.lines = None;
    // The driver's reader goes with the first line that nobody takes, the pipe with the reader.
    node.say("id");
    let input = node.process.child.stdin.as_mut().unwrap();
    until("the end of the node", || input.write_all(b"id\n").is_err());
    let (status, error) = node.end();
    assert_eq!(status.code(), Some(1));
    assert!(error.contains("nobody reads standard output"), "{error}");
}

#[test]
fn a_node_tells_when_it_has_lost_all_others_and_when_one_is_back() {
    let (one, mut two) = Node::pair();
    one.kill();
    assert_eq!(two.event("isolated"), json!({ "event": "isolated" }));
    assert!(two.ask("status")["isolated_since"].is_u64());
    let three = Node::start(&["--connect", &two.address]);
    assert!(two.event("reconnected")["after"].is_u64());
    assert!(two.ask("status")["isolated_since"].is_null());
    three.quit();
}

#[test]
fn a_host_name_that_cannot_be_resolved_is_reported() {
    let mut node = Node::start(&["--connect", "no-such-host.invalid:80"]);
    let problem = node.event("network");
    assert_eq!(
        (&problem["fault"], &problem["host"]),
        (&json!("name"), &json!("no-such-host.invalid"))
    );
    assert!(problem["problem"].is_string());
}

#[test]
fn an_unusable_folder_is_to_be_repaired_and_not_to_be_given_up() {
    let home = tempfile::TempDir::new().unwrap();
    std::fs::create_dir_all(home.path().join("rs2p/ring/lock")).unwrap();
    let done = super::node::rs2p(&home, &["chord", "--name", "ring"]).output().unwrap();
    let errors = String::from_utf8_lossy(&done.stderr);
    assert!(!done.status.success() && errors.contains("Check the owner"), "{errors}");
}
