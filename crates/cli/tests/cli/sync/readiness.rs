//! A node waits for its network once, and says when it may lack data.

use std::fs;
use std::rc::Rc;
use std::time::{Duration, Instant};

use rs2p_testkit::{Http, Process, feed, run};
use tempfile::TempDir;

use crate::node::{Node, reserved_address, rs2p};

/// No command is so slow on a busy machine, and each wait for a peer is longer.
const PROMPT: Duration = Duration::from_secs(4);

#[expect(clippy::disallowed_methods, reason = "a wait shows only in the time")]
fn assert_prompt(what: &str, act: impl FnOnce()) {
    let begun = Instant::now();
    act();
    assert!(begun.elapsed() < PROMPT, "{what}: {:?}", begun.elapsed());
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_node_that_has_served_waits_for_no_peer_that_is_connected_and_stalled() {
    let (first, mut other) = (Node::start_sync(&[]), Node::start_sync(&[]));
    let mut node = Node::start_sync(&["--connect", &first.address, "--http", "127.0.0.1:0"]);
    node.ask("set colour green");
    // It has so much to send that it stalls in the middle.
    for key in 0..100 {
        other.ask(&format!("set {key} {}", "x".repeat(500_000)));
    }
    other.say(&format!("connect {}", node.address));
    node.wait("the peer", |line| line["event"] == "connect" && line["peer"] == other.id);
    other.signal("SIGSTOP");
    first.signal("SIGSTOP");
    assert!(node.ask("len")["len"].as_u64() < Some(101));

    for line in [
        "get colour",
        "set size 2",
        "setdefault shape round",
        "ls",
        "len",
        "entries",
        "export copy.jsonl",
        "import copy.jsonl",
        "backup copy.store",
        "health",
    ] {
        assert_prompt(line, || drop(run(&mut node.command(&Vec::from_iter(line.split(' '))))));
    }
    let http = Http::of(&node);
    for (target, status) in
        [("/v1/kv/colour", 200), ("/v1/kv/no", 404), ("/v1/kv", 200), ("/readyz", 200)]
    {
        assert_prompt(target, || assert_eq!(http.get(target).status, status, "{target}"));
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_node_that_restarts_offline_waits_only_once() {
    let (home, peer) = (Rc::new(TempDir::new().unwrap()), Node::start_sync(&[]));
    let args = ["sync", "--name", "laptop", "--http", "0", "--connect", &peer.address.clone()];
    let mut node = Node::run_in(home.clone(), &args);
    node.ask("set colour green");
    node.quit();
    peer.kill();
    let mut node = Node::run_in(home, &args);
    assert_eq!(node.ask("get colour")["value"], "green");
    for args in [&["get", "colour"][..], &["set", "colour", "red"]] {
        assert_prompt(args[0], || drop(run(&mut node.command(args))));
    }
    assert_prompt("HTTP", || assert_eq!(Http::of(&node).get("/v1/kv/colour").text(), "red"));
}

#[test]
fn a_node_whose_store_was_damaged_calls_no_key_absent_until_an_import_fills_it() {
    let (home, args) = (Rc::new(TempDir::new().unwrap()), ["sync", "--name", "n", "--http", "0"]);
    let mut node = Node::run_in(home.clone(), &args);
    for key in 0..100 {
        node.ask(&format!("set {key} {}", "v".repeat(200)));
    }
    run(&mut node.command(&["export", "export"]));
    node.quit();
    let path = home.path().join("rs2p/n/sync");
    let mut store = fs::read(&path).unwrap();
    store.iter_mut().skip(4_096).step_by(512).for_each(|byte| *byte ^= 0xff);
    fs::write(&path, store).unwrap();
    assert_eq!(Process::start(&mut rs2p(&home, &args)).end().0, Some(1));

    // A further restart changes nothing.
    Node::run_in(home.clone(), &args).quit();
    let mut node = Node::run_in(home.clone(), &args);
    for line in
        ["get 1", "get_many 1", "entry 1", "ttl 1", "pop 1", "del 1", "ls", "len", "export_page"]
    {
        let answer = node.ask(line);
        assert!(
            answer["kind"] == "incomplete" && answer.to_string().contains("damaged"),
            "{answer}"
        );
    }
    Http::of(&node).get("/v1/kv/1").assert_error(503, "damaged");
    let health = node.ask("health");
    assert!(health["ready"] == false && health.to_string().contains("rs2p import"), "{health}");

    run(&mut node.command(&["import", "export"]));
    assert_eq!(node.ask("len")["len"], 100);
    assert_eq!(node.ask("get absent")["reply"], "get");
    assert_eq!(node.ask("health")["ready"], true);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_node_in_memory_fails_at_its_end_if_no_peer_has_its_writes() {
    const LOSS: &str = "no peer";
    let (home, nobody) = (TempDir::new().unwrap(), reserved_address().to_string());
    let script =
        feed(&mut rs2p(&home, &["sync", "--memory", "--connect", &nobody]), "set a 1\nquit\n");
    let errors = String::from_utf8(script.stderr).unwrap();
    assert!(!script.status.success() && errors.contains(LOSS), "{errors}");

    for (is_shared, is_signalled) in [(true, true), (false, true), (false, false)] {
        let mut peer = Node::start_sync(&[]);
        let mut node = Node::start_sync(&["--memory", "--connect", &peer.address]);
        node.ask("len");
        if !is_shared {
            peer.process.kill();
            node.event("disconnect");
        }
        assert_eq!(node.ask("set a 1")["reply"], "set");
        if is_signalled {
            node.signal("SIGTERM");
        } else {
            let (status, _, errors) = Process::start(&mut node.command(&["stop"])).end();
            assert!(status == Some(1) && errors.contains(LOSS), "{errors}");
        }
        let (status, log) = node.end();
        assert_eq!((status.success(), log.contains(LOSS)), (is_shared, !is_shared), "{log}");
        if is_shared {
            assert_eq!(peer.ask("get a")["value"], "1");
        }
    }
}

#[test]
fn a_default_loses_to_an_earlier_write_of_another_node() {
    let (mut server, mut laptop) = (Node::start_sync(&[]), Node::start_sync(&[]));
    server.ask("set limit 500");
    assert_eq!(laptop.ask("setdefault limit 10")["value"], "10");
    laptop.ask(&format!("connect {}", server.address));
    laptop.ask_until("get limit", |reply| reply["value"] == "500");
    assert_eq!(server.ask("setdefault limit 10")["value"], "500");
}

#[test]
fn empty_nodes_call_no_key_absent_while_a_seed_has_never_answered() {
    let silent = reserved_address().to_string();
    let one = Node::start_sync(&["--connect", &silent]);
    let two = Node::start_sync(&["--connect", &silent, "--connect", &one.address]);
    for node in [&one, &two] {
        let done = feed(&mut node.command(&["get", "colour"]), "");
        let error = String::from_utf8_lossy(&done.stderr);
        assert!(error.contains("has never answered"), "{error}");
    }
}
