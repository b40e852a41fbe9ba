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
        worker.start("hold job 1h --once");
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
        client.hold(&format!("{key} 1h"));
        client.start("hold shared 1h --once");
    }
    let mut tokens = Vec::new();
    for _ in 0..1_000 {
        let grant = client.wait(|line| line["reply"] == "hold" || line["error"].is_string());
        let token = grant["token"].as_str().unwrap();
        tokens.push(token.parse::<u64>().unwrap());
        client.release("shared", token);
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

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_request_over_any_limit_fails_alone() {
    let node = Node::start_sync(&SERVING);
    let mut client = Client::by_url(&Http::of(&node));
    assert_eq!(client.ask("watch a")["reply"], "watch");
    let (long, many) = ("x".repeat(35 << 20), r#","a""#.repeat(500_000));
    for request in [
        format!("{{\"call\":9,\"words\":[\"set_if\",\"a\",\"{long}\",\"\"],\"bytes\":3}}\nraw"),
        format!("{{\"call\":9,\"words\":[\"set\",\"a\",\"\"],\"bytes\":{}}}\n{long}", long.len()),
        format!("{{\"words\": [\"get_many\"{many}], \"call\": 9}}"),
    ] {
        client.send(request);
        assert_eq!(failure(&client.next(9)), json!(["too_large", "none", false]));
    }
    assert_eq!(client.ask("set a small")["reply"], "set");
    assert_eq!(client.next(1)["value"], "small");
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_call_for_which_others_leave_no_memory_fails_alone() {
    let node = Node::start_sync(&SERVING);
    let start = format!("{{\"call\":9,\"words\":[{}", " ".repeat(24 << 20));
    let mut clients = [(); 4].map(|()| Client::by_url(&Http::of(&node)));
    for client in &mut clients {
        client.stream.get_mut().write_all(start.as_bytes()).unwrap();
    }
    let answers = clients.map(|mut client| {
        client.send(r#""id"]}"#);
        assert_eq!(client.ask("id")["reply"], "id");
        failure(&client.next(9))
    });
    assert!(answers.contains(&json!(["full", "none", true])), "{answers:?}");
}

#[tokio::test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
async fn a_member_of_a_ring_watches_more_prefixes_than_it_has_watches() {
    let node = Node::start_chord(&SERVING);
    let builder = rs2p_client::Client::builder().node(node.ready["http"].as_str().unwrap());
    let ring = builder.token(Http::of(&node).token).connect().await.unwrap();
    let (jobs, flat) =
        ((100..400).map(|it| format!("jobs/{it}")), (10..50).map(|it| it.to_string()));
    let check = async {
        let mut watches = Vec::new();
        for key in jobs.chain(flat) {
            watches.push((ring.watch_changes(&key).await.unwrap(), key));
        }
        ring.update(watches.iter().map(|(_, key)| (key, 1))).await.unwrap();
        for (watch, key) in &mut watches {
            assert_eq!(watch.recv().await.unwrap().key, *key);
        }
    };
    tokio::time::timeout(4 * rs2p_testkit::DEADLINE, check).await.unwrap();
}
