//! Nodes with little memory, or few open files.

use std::io::Write as _;
use std::os::unix::net::UnixStream;
use std::process::Command;

use rs2p_testkit::{Http, Node, run, through, until};
use serde_json::json;
use tempfile::TempDir;

use crate::node::rs2p;

/// The system enforces it: a node that exceeds it aborts.
const LITTLE_MEMORY: &str = "-d 131072";

fn start(home: &TempDir, ulimit: &str, args: &[&str]) -> (Node, Http) {
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("ulimit {ulimit}; exec \"$0\" \"$@\"")]);
    // The stacks of threads count as data.
    shell.env("TOKIO_WORKER_THREADS", "2");
    let args = [args, &["--name", "small", "--http", "127.0.0.1:0"]].concat();
    let node = Node::start(&mut through(shell, &rs2p(home, &args)));
    let client = Http::of(&node);
    (node, client)
}

/// Writes up to `count` values of 500 kB, and returns how many were accepted.
fn fill(client: &Http, count: usize) -> usize {
    let value = "x".repeat(500_000);
    let is_accepted = |number: &usize| {
        let status = client.put(&format!("/v1/kv/k{number}"), &value).status;
        assert!([200, 507].contains(&status), "{status}");
        status == 200
    };
    (0..count).take_while(is_accepted).count()
}

fn occupy(node: &Node, line: &str, count: usize) -> Vec<UnixStream> {
    let connect = |_| {
        let mut stream = UnixStream::connect(node.ready["socket"].as_str().unwrap()).unwrap();
        stream.write_all(line.as_bytes()).unwrap();
        stream
    };
    (0..count).map(connect).collect()
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn status_is_answered_however_many_clients_there_are() {
    for (ulimit, count, has_room) in
        [("-Sn 128", 150, true), ("-n 128", 150, false), ("-Sn 128", 270, false)]
    {
        let home = tempfile::tempdir().unwrap();
        let (node, client) = start(&home, ulimit, &["sync", "--memory"]);
        let clients = occupy(&node, "get a\n", count);
        run(&mut rs2p(&home, &["status"]));
        assert_eq!(client.get("/healthz").status, 200);
        if ulimit == "-n 128" {
            client.get("/v1/kv/a").assert_error(503, "open files");
        }
        let _clients = has_room.then_some(clients);
        until("a write", || rs2p(&home, &["set", "a", "b"]).output().unwrap().status.success());
    }
}

#[test]
fn what_cannot_be_decoded_in_the_memory_is_refused() {
    let home = tempfile::tempdir().unwrap();
    let (mut node, client) = start(&home, LITTLE_MEMORY, &["sync", "--memory"]);
    let document = format!("[{}0]", "0,".repeat(900_000));
    let response =
        client.send("PUT /v1/kv/k", &["Content-Type: application/json"], document.as_bytes());
    response.assert_error(413, "memory");
    assert_eq!(node.ask(&format!("set k json:{document}"))["kind"], "too_large");
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn pages_of_documents_end_early_and_miss_no_key() {
    let home = tempfile::tempdir().unwrap();
    let (mut node, _) = start(&home, LITTLE_MEMORY, &["sync", "--memory"]);
    for key in 0..5 {
        node.ask(&format!("set k{key} json:{}", json!(vec![0; 40_000])));
    }
    assert_eq!(node.ask("items")["kind"], "full");
    let mut after = String::new();
    for expected in [json!(["k0", "k1"]), json!(["k2", "k3"]), json!(["k4"])] {
        let page = node.ask(&format!("items_page k 100 {after}"));
        let keys: Vec<_> = page["items"].as_array().unwrap().iter().map(|it| &it[0]).collect();
        assert_eq!(json!(keys), expected);
        after = page["next"].as_str().unwrap_or_default().to_owned();
    }
    assert_eq!(after, "");
}

mod long {
    use super::*;

    #[test]
    #[ignore = "slow: cargo xtask ci long runs it"]
    fn a_full_node_refuses_writes_and_survives_many_readers() {
        for layer in ["sync", "chord"] {
            let home = tempfile::tempdir().unwrap();
            let (mut node, client) = start(&home, LITTLE_MEMORY, &[layer, "--memory"]);
            assert!((30..60).contains(&fill(&client, 300)));
            let _stalled = occupy(&node, &"get k0\n".repeat(300), 2);
            let statuses = std::thread::scope(|scope| {
                let (client, targets) =
                    (&client, ["/v1/kv?values=true", "/v1/kv/k1", "/v1/kv/k2"].repeat(67));
                let readers: Vec<_> = targets
                    .into_iter()
                    .map(|it| scope.spawn(move || client.get(it).status))
                    .collect();
                readers.into_iter().map(|it| it.join().unwrap()).collect::<Vec<_>>()
            });
            assert!(statuses.iter().all(|it| [200, 503].contains(it)), "{statuses:?}");
            assert_eq!(client.get("/v1/kv?values=true").status, 200);
            assert_eq!(node.ask("health")["reply"], "health");
        }
    }

    #[test]
    #[ignore = "slow: cargo xtask ci long runs it"]
    fn a_store_above_the_default_limit_opens_whole_and_a_given_limit_applies() {
        let home = tempfile::tempdir().unwrap();
        let (node, client) = start(&home, LITTLE_MEMORY, &["sync", "--max-bytes", "256M"]);
        assert_eq!(fill(&client, 70), 70);
        node.quit();
        let (mut node, client) = start(&home, LITTLE_MEMORY, &["sync"]);
        assert_eq!(node.ask("len")["len"], 70);
        assert_eq!(client.get("/v1/kv/k69").text().len(), 500_000);
        client.put("/v1/kv/new", "v").assert_error(507, "--max-bytes");
    }
}
