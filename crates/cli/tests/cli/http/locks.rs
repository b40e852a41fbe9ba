//! Locks of clients without a lasting connection.

use std::io::{BufReader, Write as _};
use std::net::Shutdown;

use rs2p_testkit::{Response, until};

use super::client::start;
use crate::node::Node;

#[test]
fn a_lock_ends_unless_its_client_renews_it_and_tokens_rise() {
    let (mut node, client) = start("chord", &["--memory"]);
    let acquire = |lease| {
        until("the lock", || {
            let granted =
                client.send(&format!("POST /v1/locks/a?lease={lease}&wait=10s"), &[], b"");
            granted.json()["token"].as_str()?.parse::<u64>().ok()
        })
    };
    let (first, second) = (acquire("2s"), acquire("1h"));
    assert!(first < second);
    assert_eq!(client.get("/v1/locks/a").json()["node"], node.id);
    for line in [
        format!("lock_renew a {first}"),
        format!("lock_release a {first}"),
        "lock_acquire a 1h".into(),
    ] {
        assert_eq!(node.ask(&line)["kind"], "conflict", "{line}");
    }
    let left = node.ask(&format!("lock_renew a {second}"))["left_ms"].as_u64().unwrap();
    assert!((1..=3_600_000).contains(&left));
    assert_eq!(node.ask(&format!("lock_release a {second}"))["reply"], "lock_release");
    until("a free lock", || client.get("/v1/locks/a").status == 404);
    assert!(acquire("1h") > second);
    node.say("quit");
    assert_eq!(node.end().0.code(), Some(7), "the status of the first conflict");
}

#[test]
fn a_client_that_has_left_does_not_get_the_lock() {
    let (mut node, client) = start("chord", &["--memory"]);
    let token = acquire(&mut node);
    let mut waiter = client.connect();
    waiter.write_all(&client.request("POST /v1/locks/a?lease=1h&wait=1m", &[], b"")).unwrap();
    waiter.shutdown(Shutdown::Write).unwrap();
    Response::read(&mut BufReader::new(waiter)).unwrap().assert_error(400, "connection open");
    assert_eq!(node.ask(&format!("lock_release a {token}"))["reply"], "lock_release");
    until("a free lock", || client.get("/v1/locks/a").status == 404);
}

#[test]
fn a_grant_is_released_if_its_client_has_left_but_not_if_that_still_reads() {
    let (mut node, client) = start("chord", &["--memory"]);
    // The node finds each request together with the end of its connection.
    let send = |key: &str, is_left: bool| {
        let mut connection = client.connect();
        node.signal("SIGSTOP");
        let request = client.request(&format!("POST /v1/locks/{key}?lease=1h"), &[], b"");
        connection.write_all(&request).unwrap();
        connection.shutdown(Shutdown::Write).unwrap();
        let connection = (!is_left).then_some(connection);
        node.signal("SIGCONT");
        connection.map(|it| Response::read(&mut BufReader::new(it)).unwrap().json())
    };
    send("left", true);
    let token = send("reads", false).unwrap()["token"].as_str().unwrap().to_owned();
    assert_eq!(node.ask("lock_acquire left 1h 20s")["reply"], "lock_acquire");
    assert_eq!(node.ask(&format!("lock_renew reads {token}"))["reply"], "lock_renew");
}

#[test]
fn a_release_without_a_majority_is_no_success() {
    let mut ring =
        Node::chord_ring_with(2, &["--memory", "--partition", "consistency", "--timeout", "2s"]);
    let token = acquire(&mut ring[0]);
    ring.pop().unwrap().kill();
    assert_eq!(ring[0].ask(&format!("lock_release a {token}"))["kind"], "timeout");
}

fn acquire(node: &mut Node) -> String {
    let granted = node.ask_until("lock_acquire a 1h 10s", |it| it["token"].is_string());
    granted["token"].as_str().unwrap().to_owned()
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn concurrent_requests_do_not_exceed_the_limit_of_locks() {
    let (mut node, client) = start("chord", &["--memory"]);
    acquire(&mut node);
    for key in 1..1_020 {
        assert_eq!(node.ask(&format!("lock_acquire {key} 1h"))["reply"], "lock_acquire");
    }
    let mut connections: Vec<_> = (0..20).map(|_| client.connect()).collect();
    for (key, connection) in connections.iter_mut().enumerate() {
        let request = client.request(&format!("POST /v1/locks/x{key}?lease=1h"), &[], b"");
        connection.write_all(&request).unwrap();
    }
    let answers =
        connections.into_iter().map(|it| Response::read(&mut BufReader::new(it)).unwrap());
    assert_eq!(answers.filter(|it| it.status == 200).count(), 4);
    until("the release of the refused locks", || {
        (0..20).filter(|key| client.get(&format!("/v1/locks/x{key}")).status == 200).count() == 4
    });
}
