//! Server-sent events, and the end of a node.

use std::io::{BufReader, Write as _};

use rs2p_testkit::{Http, Response};
use serde_json::json;

use super::client::start;
use crate::node::Node;

#[test]
fn a_watch_sends_the_current_values_and_then_the_changes_of_its_prefix() {
    for layer in ["sync", "chord"] {
        let (_node, client) = start(layer, &["--memory"]);
        client.put("/v1/kv/a/1", "old");
        let mut events = client.events("/v1/watch?prefix=a/&current", &[]);
        let mut next = || {
            let event = events.next().unwrap();
            json!([event["event"], event["key"], event["value"]])
        };
        assert_eq!(next(), json!(["update", "a/1", "old"]));
        assert_eq!(next(), json!(["caught_up", null, null]));
        client.put("/v1/kv/b", "elsewhere");
        let text = "x\n\nevent: delete\rdata: {}\n\n";
        client.put("/v1/kv/a/2", text);
        assert_eq!(next(), json!(["update", "a/2", text]));
        client.send("DELETE /v1/kv/a/1", &[], b"");
        assert_eq!(next(), json!(["delete", "a/1", null]));
    }
}

#[test]
fn a_client_that_reconnects_is_sent_the_gap() {
    let (_node, client) = start("sync", &["--memory"]);
    for target in ["/v1/watch", "/v1/events"] {
        let mut events = client.events(target, &["Last-Event-ID: 0"]);
        assert_eq!(events.next().unwrap()["event"], "missed");
    }
}

#[test]
fn a_node_that_stops_ends_its_watches_and_completes_a_running_write() {
    let (mut node, client) = start("sync", &[]);
    let mut events = client.events("/v1/watch", &[]);
    let _idle = client.connect();
    let mut writer = BufReader::new(client.connect());
    let head = client.request("PUT /v1/kv/k", &["Content-Length: 1", "Expect: 100-continue"], b"");
    writer.get_mut().write_all(&head).unwrap();
    assert_eq!(Response::read(&mut writer).unwrap().status, 100);

    node.say("quit");
    assert_eq!(events.next().unwrap()["event"], "end");
    assert_eq!(events.next(), None);
    client.get("/v1/kv/k").assert_error(503, "stops");
    writer.get_mut().write_all(b"x").unwrap();
    assert_eq!(Response::read(&mut writer).unwrap().status, 200);
    assert!(node.end().0.success());
}

#[test]
fn watchers_that_share_a_prefix_each_get_all_keys_and_changes() {
    for layer in ["sync", "chord"] {
        let (_node, client) = start(layer, &["--memory"]);
        client.put("/v1/kv/a", "old");
        let mut watches = [(); 3].map(|()| client.events("/v1/watch?current", &[]));
        for watch in &mut watches {
            assert_eq!(watch.next().unwrap()["current"], true);
            assert_eq!(watch.next().unwrap()["event"], "caught_up");
        }
        let mut others = [(); 3].map(|()| client.events("/v1/watch", &[]));
        client.put("/v1/kv/a", "new");
        for watch in watches.iter_mut().chain(&mut others) {
            assert_eq!(watch.next().unwrap()["value"], "new");
        }
    }
}

#[test]
#[cfg(unix)]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_watch_reports_an_outage_and_is_caught_up_only_with_all_keys() {
    let mut ring = Node::chord_ring_with(
        2,
        &["--memory", "--http", "0", "--partition", "consistency", "--timeout", "2s"],
    );
    ring[0].ask_until("update a 1 b 1 c 1 d 1 e 1 f 1", |it| it["reply"] == "update");
    let client = Http::of(&ring[0]);
    let keys_before = |name: &str, watch: &mut rs2p_testkit::Events| {
        let events =
            std::iter::repeat_with(|| watch.next().unwrap()).take_while(|it| it["event"] != name);
        events.filter(|it| it["event"] == "update").count()
    };
    let mut early = client.events("/v1/watch?current", &[]);
    assert_eq!(keys_before("caught_up", &mut early), 6);
    ring[1].signal("SIGSTOP");
    keys_before("stale", &mut early);
    let mut late = client.events("/v1/watch?current", &[]);
    let listed = keys_before("stale", &mut late);
    ring[1].signal("SIGCONT");
    assert_eq!(listed + keys_before("caught_up", &mut late), 6);
    keys_before("resumed", &mut early);
}

#[test]
fn the_last_member_does_not_report_the_keys_of_the_others_as_absent() {
    let options =
        ["--memory", "--http=0", "--replicas=1", "--partition=availability", "--no-mirrors"];
    let mut last = Node::start_chord(&options);
    let mut other = Node::start_chord(&[&options[..], &["--connect", &last.address]].concat());
    other.ask_until("health", |it| it["ready"] == true);
    let pairs: Vec<_> = (0..40).map(|it| format!("k{it} 1")).collect();
    last.ask_until(&format!("update {}", pairs.join(" ")), |it| it["reply"] == "update");
    let client = Http::of(&last);
    let mut watch = client.events("/v1/watch?current", &[]);
    assert!(watch.any(|it| it["event"] == "caught_up"));
    other.kill();
    last.ask_until("get none", |it| it["kind"] == "incomplete");
    client.send("DELETE /v1/kv?prefix=k", &[], b"").assert_error(503, "may be missing");
    let mut late = client.events("/v1/watch?current", &[]);
    assert_eq!(late.find(|it| it["event"] != "update").unwrap()["event"], "stale");
    client.put("/v1/kv/end", "1");
    assert!(watch.take_while(|it| it["key"] != "end").all(|it| it["event"] != "delete"));
}

#[test]
#[cfg(unix)]
fn a_watch_of_a_dictionary_notices_frozen_peers_before_their_connections_end() {
    let (mut node, client) = start("sync", &["--memory"]);
    let peer = Node::start_sync(&["--memory", "--connect", &node.address]);
    node.event("connect");
    let mut watch = client.events("/v1/watch", &[]);
    peer.signal("SIGSTOP");
    assert_eq!(watch.next().unwrap()["event"], "stale");
    assert_eq!(node.ask("status")["peers"], 1);
    peer.signal("SIGCONT");
    assert_eq!(watch.next().unwrap()["event"], "resumed");
}

#[test]
fn running_and_later_watches_report_that_their_node_has_rejected_a_record() {
    let (mut node, client) = start("sync", &["--memory", "--max-value", "100"]);
    let mut peer = Node::start_sync(&["--memory", "--connect", &node.address]);
    peer.ask("set small 1");
    node.ask_until("get small", |it| it["value"] == "1");
    // From the second one on, watchers share a source.
    let open = || client.events("/v1/watch?current", &[]);
    let mut watches = [open(), open()];
    assert!(watches.iter_mut().all(|watch| watch.any(|it| it["event"] == "caught_up")));
    peer.ask(&format!("set large {}", "x".repeat(300)));
    for watch in &mut watches {
        let event = watch.next().unwrap();
        assert!(
            event["event"] == "stale" && event["reason"].to_string().contains("limit"),
            "{event}"
        );
    }
    let event = open().find(|it| it["event"] == "stale" || it["event"] == "caught_up").unwrap();
    assert!(event["incomplete"].is_string(), "{event}");
}

#[test]
fn a_token_that_is_commented_out_loses_its_watches() {
    let (file, old) = (tempfile::NamedTempFile::new().unwrap(), "old-token-0123456789");
    std::fs::write(&file, old).unwrap();
    let (_node, client) =
        start("sync", &["--memory", "--http-token", file.path().to_str().unwrap()]);
    let mut watch = client.events("/v1/watch", &[]);
    let new = "new-token-0123456789";
    std::fs::write(&file, format!("#{old}\n{new}\n{new} read-only")).unwrap();
    assert_eq!(watch.next().unwrap()["event"], "end");
    let client = client.with_token(&format!("#{old}"));
    assert_eq!(client.get("/v1/kv").status, 401);
    assert_eq!(client.with_token(new).put("/v1/kv/a", "1").status, 403);
}
