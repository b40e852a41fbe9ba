//! Limits that refuse peers: their options, the log and `status`.

use serde_json::Value;

use super::node::Node;

/// Checks that the status and the log of a node report one limit, with its remedy. Returns the report.
fn reports(mut node: Node, limit: &str, remedy: &str) -> Value {
    let status = node.ask_until("status", |status| status["limits"][0]["limit"] == limit);
    let report = &status["limits"][0];
    assert!(report["what"].as_str().unwrap().contains(remedy), "{status}");
    assert!(status["problems"].to_string().contains(remedy), "{status}");
    node.ask("quit");
    let (_, log) = node.end();
    assert_eq!(log.matches(remedy).count(), 1, "{log}");
    report.clone()
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn every_node_over_tcp_reports_that_it_has_too_many_peers() {
    for layer in ["mesh", "sync", "chord", "seed"] {
        let mut node = Node::start_as(layer, &["--memory", "--max-peers", "1"]);
        let _first = Node::start_as(layer, &["--memory", "--connect", &node.address]);
        node.event("connect");
        let _second = Node::start_as(layer, &["--memory", "--connect", &node.address]);
        reports(node, "max_peers", "raise --max-peers (in Rust: `MeshConfig::max_peers`)");
    }
}

#[test]
fn a_kad_node_reports_that_it_is_full() {
    let node = Node::start_as("kad", &["--memory", "--capacity", "3"]);
    let mut other = Node::start_as("kad", &["--memory", "--join", &node.address]);
    other.event("joined");
    other.ask("put something");
    assert_eq!(reports(node, "capacity", "raise --capacity")["addr"], other.address);
}

/// Like web pages, the clients cannot be dialled.
#[cfg(target_os = "linux")]
#[test]
fn clients_behind_one_proxy_are_only_limited_without_a_key() {
    use rs2p_testkit::Namespace;
    if !Namespace::is_inside(Namespace::ONE_ADDRESS) {
        return;
    }
    let hub = |options: &[&str]| {
        let own = ["--memory", "--websocket", "10.9.0.1:0", "--max-links-per-address", "1"];
        Node::start_sync(&[&own, options].concat())
    };
    let client = |hub: &Node, options: &[&str]| {
        let own = ["--memory", "--transport", "ws", "--advertise", "127.0.0.1:1", "--connect"];
        Node::start_sync(&[&own[..], &[hub.ready["websocket"].as_str().unwrap()], options].concat())
    };

    let keys = super::key_files::Keys::new();
    let key = keys.path("key");
    let mut node = hub(&["--key", &key, "--max-keys", "3"]);
    let mut members = Vec::new();
    for number in 0..3 {
        members.push(client(&node, &["--key", &key]));
        members[number].event("connect");
        // Each has a share of the dictionary of its own.
        members[number].ask(&format!("set key{number} value"));
        node.ask_until("status", |status| status["sync"]["keys"] == number + 1);
    }
    let status = node.ask("status");
    assert_eq!((&status["peers"], &status["limits"]), (&3.into(), &serde_json::json!([])));

    let mut node = hub(&["--insecure", "--transport", "ws"]);
    let _first = client(&node, &[]);
    node.event("connect");
    let _second = client(&node, &[]);
    let report = reports(node, "max_links_per_address", "raise --max-links-per-address");
    assert!(report["addr"].as_str().unwrap().starts_with("10.9.0.1:"), "{report}");
}
