//! Nodes that dial another machine, but listen only on their own.

use rs2p_testkit::{Namespace, until};
use serde_json::Value;

use crate::node::Node;

#[test]
fn a_node_on_loopback_warns_before_and_after_its_remote_peer_ends() {
    if !Namespace::is_inside(Namespace::ONE_ADDRESS) {
        return;
    }
    for (kind, port) in [("sync", "4001"), ("mesh", "4002"), ("chord", "4003"), ("seed", "4004")] {
        let mut remote = Node::start_as(kind, &["--insecure", "--listen", REMOTE]);
        if kind == "chord" {
            remote.ask("init");
        }
        let mut node = Node::start_as(kind, &["--listen", port, "--connect", &remote.address]);
        until("the warning in the log", || node.process.errors().contains(REMEDY));
        node.ask_until("health", |health| health["ready"] == true && warnings(health) == 1);
        assert_eq!(warnings(&remote.ask("health")), 0, "{kind}");
        if ["sync", "mesh"].contains(&kind) {
            remote.kill();
            node.ask_until("status", |status| status["peers"] == 0);
            assert_eq!(warnings(&node.ask("health")), 1, "{kind}");
        }
    }
}

#[test]
fn a_kad_node_on_loopback_warns_that_it_reaches_no_other_machine() {
    if !Namespace::is_inside(Namespace::ONE_ADDRESS) {
        return;
    }
    let remote = Node::start_as("kad", &["--listen", REMOTE]);
    let node = Node::start_as("kad", &["--listen", "4005", "--join", &remote.address]);
    until("the warning", || node.process.errors().contains("reaches no other machine"));
}

#[test]
fn local_networks_advertised_nodes_and_clients_of_a_ring_do_not_warn() {
    if !Namespace::is_inside(Namespace::ONE_ADDRESS) {
        return;
    }
    for (kind, listen, option) in [
        ("sync", "127.0.0.1:0", "--listen=4001"),
        ("sync", REMOTE, "--advertise=10.9.0.1:4002"),
        ("chord", REMOTE, "--no-join"),
    ] {
        let peer = Node::start_as(kind, &["--insecure", "--listen", listen]);
        let mut node = Node::start_as(kind, &[option, "--connect", &peer.address]);
        node.ask_until("status", |status| status["peers"] == 1);
        assert_eq!(warnings(&node.ask("health")), 0, "{option}");
        assert!(!node.process.errors().contains(REMEDY), "{option}");
    }
}

fn warnings(health: &Value) -> usize {
    health["warnings"].to_string().matches(REMEDY).count()
}

/// The address of the namespace beyond loopback.
const REMOTE: &str = "10.9.0.1:0";
const REMEDY: &str = "--listen 0.0.0.0:PORT";
