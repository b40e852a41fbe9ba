//! Many clients, locks and waiters at once.

use std::io::{BufRead as _, BufReader, Write as _};

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use rs2p_testkit::{Http, until};
use serde_json::json;

use super::{Client, SERVING, failure, socket};
use crate::node::Node;

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn idle_connections_and_waiters_keep_no_command_out() {
    let node = Node::start_chord(&SERVING);
    let http = Http::of(&node);
    let plain = [(); 300].map(|()| {
        let mut stream = socket(&node);
        stream.write_all(b"get a\n").unwrap();
        assert!(BufReader::new(&stream).lines().next().unwrap().unwrap().contains("value"));
        stream
    });
    let mut workers = Vec::from_iter((0..300).map(|_| Client::by_url(&http)));
    for worker in &mut workers {
        worker.start("hold job 1h");
        assert_eq!(worker.ask("incr n")["reply"], "incr");
    }
    assert_eq!(node.command(&["get", "n"]).output().unwrap().stdout, b"300\n");
    drop(plain);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn one_connection_holds_a_thousand_locks_and_waits_for_a_thousand_more() {
    let node = Node::start_chord(&SERVING);
    let mut client = Client::local(&node);
    for key in 0..1_000 {
        assert_eq!(client.ask(&format!("hold {key} 1h"))["reply"], "hold");
        client.start("hold shared 1h");
    }
    let mut tokens = Vec::new();
    for _ in 0..1_000 {
        let grant = client.wait(|line| line["reply"] == "hold" || line["error"].is_string());
        tokens.push(grant["token"].as_str().unwrap().parse::<u64>().unwrap());
        client.cancel(grant["call"].as_u64().unwrap());
    }
    assert!(tokens.is_sorted_by(|earlier, later| earlier < later));
}

#[test]
fn a_call_beyond_a_limit_is_refused_at_once() {
    let node = Node::start_sync(&["--memory", "--http-max-connections", "1"]);
    let mut client = Client::local(&node);
    for _ in 0..4 {
        assert_eq!(client.ask("watch a")["reply"], "watch");
    }
    assert_eq!(failure(&client.ask("watch a")), json!(["full", "none", true]));
    assert_eq!(client.ask("get a")["reply"], "get");
    client.cancel(1);
    assert_eq!(client.ask("watch a")["reply"], "watch");
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_connection_beyond_the_limit_is_refused_at_once() {
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
    setrlimit(Resource::RLIMIT_NOFILE, hard.min(10_240).max(soft), hard).unwrap();
    let node = Node::start_sync(&["--memory"]);
    // A machine with little memory or few descriptors has a lower limit.
    let greeted = (0..5_000).map(|_| Client::local(&node));
    let mut clients = Vec::from_iter(greeted.take_while(|it| it.hello["reply"] == "hello"));
    assert!((200..=4_096).contains(&clients.len()), "{}", clients.len());
    let refusal = Client::local(&node).hello;
    assert!(refusal["kind"] == "full" && refusal.to_string().contains("close some"), "{refusal}");
    let refusal = node.command(&["get", "--json", "a"]).output().unwrap();
    assert!(String::from_utf8_lossy(&refusal.stdout).contains(r#""kind":"full""#), "{refusal:?}");
    assert!(node.command(&["health"]).output().unwrap().status.success());
    assert_eq!(clients[0].ask("set a 1")["reply"], "set");
    clients.pop();
    until("room", || Client::local(&node).hello["reply"] == "hello");
}
