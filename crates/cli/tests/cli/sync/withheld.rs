//! What the operator of a node sees and does, after it has missed deletions that its peers have forgotten.

use std::time::Duration;

use rs2p_sync::{Replica, SyncConfig, SyncSocket, Value};
use serde_json::json;
use tempfile::TempDir;
use tokio::runtime::Runtime;

use crate::node::Node;

/// A peer that remembers no deletion, and a process that has missed those of two keys and of an entry.
struct Stale {
    node: Node,
    peer: SyncSocket,
    runtime: Runtime,
    _directory: TempDir,
}

impl Stale {
    fn new() -> Self {
        let (runtime, directory) = (Runtime::new().unwrap(), TempDir::new().unwrap());
        let config = SyncConfig { max_tombstones: 0, ..SyncConfig::default() };
        let peer = SyncSocket::builder().subnet("stale").sync_config(config);
        let peer = runtime.block_on(peer.start()).unwrap();
        let entries = ["ada", "eve"].map(|name| (name.into(), 1.into()));
        runtime.block_on(peer.apply_delta("map", entries)).unwrap();
        runtime.block_on(peer.update([("a", 1), ("b", 2), ("kept", 3)])).unwrap();
        let (store, address) =
            (directory.path().join("store"), peer.address().unwrap().to_string());
        let args = ["--subnet", "stale", "--store", store.to_str().unwrap(), "--connect", &address];
        let start = || Node::start_sync(&[&args[..], &["--name", "stale"]].concat());
        let mut node = start();
        node.ask_until("len", |reply| reply["len"] == 4);
        node.quit();
        for key in ["a", "b"] {
            runtime.block_on(peer.del(key)).unwrap();
        }
        runtime.block_on(peer.patch("map", [], [Value::from("eve")])).unwrap();
        let mut node = start();
        node.ask_until("status", |status| status["sync"]["withheld"] == 3);
        Self { node, peer, runtime, _directory: directory }
    }

    /// The exit status and the output of a command.
    fn run(&self, args: &[&str]) -> (Option<i32>, String) {
        let output = self.node.command(args).output().unwrap();
        (output.status.code(), String::from_utf8(output.stdout).unwrap())
    }

    fn await_peer(&self, is_reached: impl Fn(&Replica) -> bool) {
        let wait = self.peer.wait_for(|replica| is_reached(replica).then_some(()));
        let wait = async { tokio::time::timeout(Duration::from_secs(60), wait).await };
        self.runtime.block_on(wait).unwrap().unwrap();
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn status_doctor_and_the_log_name_withheld_keys_until_they_are_dropped() {
    let mut stale = Stale::new();
    let sync = &stale.node.ask("status")["sync"];
    assert_eq!(
        (&sync["withheld"], &sync["differences"][0]["cause"]),
        (&3.into(), &"withheld".into())
    );
    assert!(stale.run(&["status"]).1.contains("rs2p withheld drop"));
    let (status, report) = stale.run(&["doctor"]);
    assert!(status == Some(1) && report.contains("rs2p withheld offer"), "{report}");
    assert_eq!(
        stale.node.ask("withheld")["items"],
        json!([["a", 1], ["b", 2], ["map", { "eve": 1 }]])
    );
    assert!(stale.run(&["withheld"]).1.contains(r#"{"eve":1}"#));
    assert_eq!(stale.node.ask("copy")["copy"], json!({ "kept": 3, "map": { "ada": 1 } }));
    assert_eq!(stale.run(&["withheld", "keep"]).0, Some(2));

    assert_eq!(stale.run(&["withheld", "drop"]).0, Some(0));
    assert_eq!(stale.run(&["ls"]).1, "kept\nmap\n");
    assert!(!stale.run(&["doctor"]).1.contains("withh"));
    assert_eq!(stale.peer.keys().unwrap(), ["kept", "map"]);
    stale.node.say("quit");
    let (_, log) = stale.node.end();
    assert!(log.contains("has missed deletions"), "{log}");
}

#[test]
fn offered_keys_return_on_the_peers() {
    let mut stale = Stale::new();
    assert!(stale.node.ask("get a")["value"].is_null());
    assert_eq!(stale.node.ask("withheld offer")["offered"], 3);
    stale.await_peer(|replica| replica.len() == 4);
    assert_eq!(stale.node.ask("status")["sync"]["withheld"], 0);
}
