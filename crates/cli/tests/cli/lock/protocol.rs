//! Locks on the control socket, also with clients and nodes of earlier releases.

use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::PathBuf;

use nix::sys::signal::Signal;
use rs2p_testkit::DEADLINE;
use serde_json::{Value, json};

use super::{Holder, try_lock};
use crate::node::Node;

struct Socket(BufReader<UnixStream>);

impl Socket {
    fn new(stream: UnixStream) -> Self {
        stream.set_read_timeout(Some(DEADLINE)).unwrap();
        Self(BufReader::new(stream))
    }

    fn connect(node: &Node) -> Self {
        Self::new(UnixStream::connect(path(node)).unwrap())
    }

    fn send(&mut self, line: impl std::fmt::Display) {
        self.0.get_mut().write_all(format!("{line}\n").as_bytes()).unwrap();
    }

    fn next(&mut self) -> Value {
        let mut line = String::new();
        self.0.read_line(&mut line).unwrap();
        serde_json::from_str(&line).unwrap()
    }

    fn ask(&mut self, line: &str) -> Value {
        self.send(line);
        std::iter::repeat_with(|| self.next()).find(|it| it["event"].is_null()).unwrap()
    }
}

fn path(node: &Node) -> PathBuf {
    node.directory().join(format!("rs2p/{}.sock", node.ready["name"].as_str().unwrap()))
}

/// Takes the place of a node, and returns `rs2p lock` with its connection once it has sent `hold`.
fn imitate(node: &Node) -> (Holder, Socket) {
    let listener = listen(node);
    (Holder::start(node, &[], "echo ran"), accept(&listener))
}

fn listen(node: &Node) -> UnixListener {
    std::fs::remove_file(path(node)).unwrap();
    UnixListener::bind(path(node)).unwrap()
}

fn accept(listener: &UnixListener) -> Socket {
    let mut socket = Socket::new(listener.accept().unwrap().0);
    while socket.next()[0] != "hold" {
        socket.send(json!({ "reply": "records", "layer": "sync" }));
    }
    socket
}

/// A node that leaves its socket to the test.
fn stopped_node() -> Node {
    let node = Node::start_sync(&[]);
    node.signal(Signal::SIGSTOP);
    node
}

#[test]
fn a_connection_holds_a_lock_until_unlock_and_gets_each_deadline() {
    let node = Node::start_sync(&[]);
    let mut socket = Socket::connect(&node);
    assert!(socket.ask("hold job")["error"].as_str().unwrap().starts_with("usage"));
    // Long enough for a renewal on a busy machine.
    let held = socket.ask("hold job 12s\n\n# no command");
    assert!(held["token"].is_string() && held["left_ms"].as_u64().unwrap() < 12_000, "{held}");
    let renewed = socket.next();
    assert_eq!(renewed["event"], "lock_renewed");
    assert!(renewed["until_ms"].as_u64() > held["until_ms"].as_u64(), "{held} {renewed}");
    assert!(socket.ask("get job")["error"].as_str().unwrap().contains("`unlock`"));
    let mut waiter = Socket::connect(&node);
    waiter.send("hold job 1h");
    assert!(waiter.ask("unlock")["error"].is_string());
    assert_eq!(waiter.next()["reply"], "unlock");
    assert_eq!(socket.ask("unlock")["reply"], "unlock");
    assert_eq!(socket.ask("get job")["reply"], "get");
    assert_eq!(try_lock(&node), Some(0));
}

#[test]
fn the_lock_of_a_released_client_keeps_others_out() {
    let (one, mut two) = Node::sync_pair();
    let mut released = Socket::connect(&one);
    assert_eq!(released.ask("lock job"), json!({ "reply": "lock", "key": "job" }));
    assert_eq!(try_lock(&one), Some(7));
    assert_eq!(released.ask(r#"set job 'json:{"locked":true}' 30s"#)["reply"], "set");
    two.wait("the key", |line| line["key"] == "job");
    assert_eq!(try_lock(&two), Some(7));
    assert_eq!(released.ask("del job")["reply"], "del");
    drop(released);
    assert_eq!(Holder::start(&one, &[], "true").status(), Some(0));
}

#[test]
fn a_node_of_an_earlier_release_has_to_be_restarted() {
    let node = stopped_node();
    let (holder, mut socket) = imitate(&node);
    let error = "there is no command `hold`: did you mean `help`?";
    socket.send(json!({ "error": error, "command": "hold", "status": 2 }));
    let (status, lines, errors) = holder.end();
    assert!(status == Some(2) && lines.is_empty() && errors.contains("restart it"), "{errors}");
}

#[test]
fn a_late_grant_is_a_conflict_if_the_node_takes_no_further_request() {
    let node = stopped_node();
    let (holder, mut socket) = imitate(&node);
    socket.send(json!({ "reply": "hold", "token": "1", "left_ms": 27_000, "until_ms": 1_000 }));
    assert_eq!(socket.next(), json!(["unlock"]));
    let (status, lines, _) = holder.end();
    assert_eq!((status, lines.len()), (Some(7), 0));
}

#[test]
fn a_grant_that_arrives_after_its_deadline_starts_no_command_and_is_requested_again() {
    let late = json!({ "reply": "hold", "token": "1", "left_ms": 27_000, "until_ms": 1_000 });
    let timely =
        json!({ "reply": "hold", "token": "2", "left_ms": 27_000, "until_ms": 1_u64 << 50 });
    for (grants, status, runs) in [([&late; 3], 7, 0), ([&late, &late, &timely], 0, 1)] {
        let node = stopped_node();
        let listener = listen(&node);
        let holder = Holder::start(&node, &[], "echo ran");
        for grant in grants {
            let mut socket = accept(&listener);
            socket.send(grant);
            assert_eq!(socket.next(), json!(["unlock"]));
        }
        let (actual, lines, _) = holder.end();
        assert_eq!((actual, lines.len()), (Some(status), runs));
    }
}

#[test]
fn a_waiter_that_is_terminated_gives_back_what_it_may_have_been_granted() {
    let node = stopped_node();
    let (holder, mut socket) = imitate(&node);
    holder.signal(Signal::SIGTERM);
    assert_eq!(socket.next(), json!(["unlock"]));
    drop(socket);
    assert_eq!(holder.end(), (Some(143), Vec::new(), String::new()));
}
