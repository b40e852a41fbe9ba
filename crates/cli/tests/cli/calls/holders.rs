//! Locks and keys of a connection, which the node or the client renews.

use std::io::Write as _;

use rs2p_testkit::{Http, until};
use serde_json::json;

use super::{Client, SERVING, failure, socket};
use crate::node::Node;

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn another_member_continues_and_releases_the_lock_of_one_that_is_killed() {
    let mut ring = Node::chord_ring_with(3, &["--partition", "consistency"]);
    let token = Client::local(&ring[2]).ask("hold job 30s")["token"].as_str().unwrap().to_owned();
    ring.pop().unwrap().kill();
    let [mut holder, mut rival] = [&ring[0], &ring[1]].map(Client::local);
    until("the renewal", || holder.ask(&format!("hold job 30s --token={token}"))["token"] == token);
    let call = holder.last;
    assert_eq!(failure(&rival.ask("hold job 30s --token=1")), json!(["conflict", "none", false]));
    assert_eq!(rival.ask("hold job 30s 0s")["kind"], "conflict");
    assert_eq!(holder.next(call)["event"], "lock_renewed");
    assert_eq!(holder.cancel(call), json!({ "call": call, "event": "end" }));
    assert_eq!(rival.ask("hold job 30s 0s")["reply"], "hold");
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_new_owner_names_the_node_of_a_holder_before_any_renewal() {
    let mut ring = Node::chord_ring_with(3, &["--memory", "--partition", "consistency"]);
    // Some of these locks belong to the member that fails, and it has taken half of them.
    let holders = Vec::from_iter((0..40).map(|key| {
        let node = &mut ring[key % 2 * 2];
        node.ask_until(&format!("lock_acquire {key} 1h"), |it| it["token"].is_string());
        node.id.clone()
    }));
    ring.pop().unwrap().kill();
    for (key, id) in holders.iter().enumerate() {
        let holder = ring[1].ask_until(&format!("lock_holder {key}"), |it| it["token"].is_string());
        assert_eq!(holder["node"], *id, "{key}");
    }
}

#[test]
fn a_release_that_the_ring_does_not_confirm_ends_with_a_warning() {
    let mut ring =
        Node::chord_ring_with(2, &["--memory", "--partition", "consistency", "--timeout", "2s"]);
    let mut client = Client::local(&ring[0]);
    until("the lock", || client.ask("hold job 1h")["reply"] == "hold");
    ring.pop().unwrap().kill();
    assert!(client.cancel(client.last)["warning"].is_string());
}

#[test]
fn any_member_renews_and_releases_an_acquired_lock() {
    let mut ring = Node::chord_ring_with(2, &["--memory"]);
    let granted = ring[0].ask_until("lock_acquire a 1h 10s", |it| it["token"].is_string());
    let token = granted["token"].as_str().unwrap();
    assert!(ring[1].ask(&format!("lock_renew a {token}"))["left_ms"].as_u64() > Some(3_000_000));
    assert_eq!(ring[1].ask(&format!("lock_release a {token}"))["reply"], "lock_release");
    assert_eq!(ring[0].ask(&format!("lock_renew a {token}"))["kind"], "conflict");
    assert_eq!(ring[0].ask("lock_acquire a 1h")["reply"], "lock_acquire");
}

#[test]
fn a_cancellation_frees_the_lock_also_if_the_connection_closes_at_once() {
    let node = Node::start_chord(&SERVING);
    for mut client in Client::both(&node) {
        assert_eq!(client.ask("hold job 1h 20s")["reply"], "hold");
        client.send(json!({ "cancel": 1 }));
    }
    assert_eq!(Client::local(&node).ask("hold job 1h 20s")["reply"], "hold");
    // That connection has closed without a cancellation.
    assert_eq!(Client::local(&node).ask("hold job 1h 200ms")["kind"], "conflict");
}

#[test]
fn a_waiter_that_has_left_does_not_keep_the_lock() {
    let mut node = Node::start_chord(&SERVING);
    let mut client = Client::local(&node);
    assert_eq!(client.ask("hold job 1h")["reply"], "hold");
    socket(&node).write_all(b"lock_acquire job 1h 1m\n").unwrap();
    Client::local(&node).start("lock_acquire job 1h 1m");
    assert_eq!(node.ask("lock_acquire job 1h 300ms")["kind"], "conflict");
    client.cancel(1);
    assert_eq!(node.ask("lock_acquire job 1h 20s")["reply"], "lock_acquire");
}

#[test]
fn a_silent_client_by_url_loses_its_lock_and_one_that_answers_keeps_it() {
    let node = Node::start_chord(&SERVING);
    let [mut silent, mut alive] = [(); 2].map(|()| Client::by_url(&Http::of(&node)));
    assert_eq!([&alive.ask("hold b 3s")["reply"], &silent.ask("hold a 3s")["reply"]], ["hold"; 2]);
    let begun = rs2p_testkit::now();
    while begun.elapsed().as_secs() < 6 {
        assert_eq!(alive.next(1)["event"], "lock_renewed");
        alive.send("");
    }
    let end = silent.wait(|line| line["event"] == "end");
    assert!(end["reason"].as_str().unwrap().contains("not answered"), "{end}");
    assert_eq!(Client::local(&node).ask("hold a 3s 20s")["reply"], "hold");
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_kept_key_outlives_its_time_and_ends_with_its_holder() {
    let (one, two) = Node::sync_pair();
    for mut nodes in [vec![one, two], Node::chord_ring_with(2, &["--memory"])] {
        let mut client = Client::local(&nodes[0]);
        assert_eq!(client.ask("keep a here 3s")["reply"], "keep");
        assert_eq!(client.ask("keep b here 3s")["reply"], "keep");
        for _ in 0..5 {
            assert_eq!(client.next(1)["event"], "key_renewed");
        }
        assert_eq!(nodes[1].ask("get a")["value"], "here");
        drop(client);

        // Its holder continues on another node, and the other key expires.
        let mut client = Client::local(&nodes[1]);
        assert_eq!(client.ask("keep a here 1h")["reply"], "keep");
        nodes[0].ask_until("get b", |it| it["value"].is_null());
        assert_eq!(nodes[0].ask("get a")["value"], "here");
        assert_eq!(client.cancel(1), json!({ "call": 1, "event": "end" }));
        nodes[0].ask_until("get a", |it| it["value"].is_null());

        assert_eq!(client.ask("keep c here 4s")["reply"], "keep");
        nodes[1].ask("set c other");
        client.wait(|line| line["event"] == "key_lost");
        assert_eq!(client.wait(|line| line["event"] == "end")["call"], 2);
        assert_eq!(nodes[1].ask("ttl c")["ttl_ms"], json!(null));

        assert_eq!(client.ask("keep c here 1h --resume")["kind"], "conflict");
        assert_eq!(client.ask("keep c other 1h --resume")["reply"], "keep");
        assert_eq!(client.ask("keep d here 1h --resume")["reply"], "keep");
    }
}

#[test]
fn a_call_with_once_ends_at_its_reply_and_leaves_the_renewals_to_its_client() {
    let node = Node::start_sync(&SERVING);
    let mut client = Client::local(&node);
    let token = client.ask("hold job 1h --once")["token"].as_str().unwrap().to_owned();
    assert!(client.ask(&format!("lock_renew job {token}"))["left_ms"].as_u64().unwrap() > 0);
    assert_eq!(client.ask("hold job 1h 0s --once")["kind"], "conflict");
    assert_eq!(client.ask(&format!("lock_release job {token}"))["reply"], "lock_release");
    // Without a renewal, the next one is granted although this connection is alive.
    assert_eq!(client.ask("hold job 1s 0s --once")["reply"], "hold");
    assert_eq!(client.ask("hold job 1s --once")["reply"], "hold");

    for (line, kind) in [
        ("keep me a 1h --renew --once", Some("conflict")),
        ("keep me a 1h --resume --once", None),
        ("keep me a 1h --renew --once", None),
        ("keep me b 1h --resume --once", Some("conflict")),
        ("keep me b 1s --once", None),
    ] {
        assert_eq!(client.ask(line)["kind"].as_str(), kind, "{line}");
    }
    until("its expiry", || client.ask("get me")["value"].is_null());
}

#[test]
fn a_watch_can_list_tags_in_place_of_values() {
    let node = Node::start_sync(&SERVING);
    let mut client = Client::local(&node);
    let etag = client.ask("set_if a json:null 1")["etag"].clone();
    let call = client.start("watch a --tags");
    assert_eq!(client.next(call)["reply"], "watch");
    assert_eq!(
        client.next(call),
        json!({ "call": call, "event": "listed", "key": "a", "etag": etag })
    );
    assert_eq!(client.next(call)["event"], "caught_up");
}
