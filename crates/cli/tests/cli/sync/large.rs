//! Maps beyond the limit of a value, and dictionaries beyond their total.

use rs2p_testkit::{Http, Process, run};
use serde_json::{Map, Value, json};

use crate::node::Node;

const SERVING: [&str; 3] = ["--no-events", "--http", "127.0.0.1:0"];

#[test]
fn a_map_of_3_mb_with_escapes_is_read_exported_and_restored() {
    is_read_exported_and_restored(6, 5_000, &"quote\"".repeat(15).into());
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_map_of_more_items_than_a_value_is_read_exported_and_restored() {
    is_read_exported_and_restored(16, 1_000, &json!(vec![1; 100]));
}

fn is_read_exported_and_restored(deltas: usize, entries: usize, value: &Value) {
    let (mut node, mut map) = (Node::start_sync(&SERVING), Map::new());
    for delta in 0..deltas {
        let names = (0..entries).map(|entry| format!("{delta:02}{entry:05}"));
        let entries = Map::from_iter(names.map(|name| (name, value.clone())));
        let reply = node.ask(&json!(["patch", "map", json!(entries).to_string()]).to_string());
        assert_eq!(reply["reply"], "patch", "{reply}");
        map.extend(entries);
    }
    let map = Value::Object(map);
    assert!(node.ask("get map")["value"] == map);
    assert!(Http::of(&node).get("/v1/kv/map").json() == map);
    let watch = Process::start(&mut node.command(&["watch", "map", "--current", "--json"]));
    assert!(watch.object(|it| it["key"] == "map")["value"] == map);
    for file in copies(&node) {
        let mut fresh = Node::start_sync(&SERVING);
        // A node sends no heartbeat while it stores one map, which takes long without optimisations.
        run(&mut fresh.command(&["import", &file, "--timeout", "5m"]));
        assert!(fresh.ask("get map")["value"] == map, "{file}");
    }
}

/// The paths of an export and of a backup.
fn copies(node: &Node) -> [String; 2] {
    ["export", "backup"].map(|command| {
        let path = node.directory().join(command).to_str().unwrap().to_owned();
        run(&mut node.command(&[command, &path]));
        path
    })
}

#[test]
fn a_dictionary_that_a_merge_has_taken_beyond_its_limits_is_restored_with_the_same_options() {
    for (limit, value) in [(["--max-keys", "10"], 1), (["--max-bytes", "1M"], 100_000)] {
        let options = [&limit[..], &["--no-events"]].concat();
        let mut nodes = [(); 2].map(|()| Node::start_sync(&options));
        for (side, node) in nodes.iter_mut().enumerate() {
            for key in 0..8 {
                let reply = node.ask(&format!("set {side}/{key} {}", "x".repeat(value)));
                assert_eq!(reply["reply"], "set", "{reply}");
            }
        }
        let half = copies(&nodes[1]);
        let address = nodes[1].address.clone();
        nodes[0].ask(&format!("connect {address}"));
        nodes[0].ask_until("len", |reply| reply["len"] == 16);

        for file in copies(&nodes[0]) {
            let mut fresh = Node::start_sync(&options);
            run(&mut fresh.command(&["import", &file]));
            assert!(fresh.ask("copy") == nodes[0].ask("copy"), "{limit:?} {file}");
            assert_eq!(fresh.ask("set new 1")["kind"], "full");
        }
        for file in half {
            let mut small = Node::start_sync(&["--max-keys", "5"]);
            let (status, _, errors) = Process::start(&mut small.command(&["import", &file])).end();
            assert!(status == Some(1) && errors.contains("--max-keys"), "{errors}");
            assert_eq!(small.ask("len")["len"], 0);
        }
    }
}

#[test]
#[cfg(target_os = "linux")]
fn a_delta_of_6_mb_is_refused_before_it_is_decoded() {
    let mut node = Node::start_sync(&SERVING);
    let entries = Vec::from_iter((0..490_000).map(|number| format!(r#""k{number:06}":1"#)));
    let entries = format!("{{{}}}", entries.join(","));
    let before = node.process.peak_memory().unwrap();
    for command in ["patch", "delta"] {
        let refusal = node.ask(&json!([command, "map", entries]).to_string());
        assert_eq!(refusal["kind"], "too_large");
        assert!(refusal["error"].as_str().unwrap().contains("--max-value"), "{command}");
    }
    let refusal = Http::of(&node).send("PATCH /v1/kv/map", &[], entries.as_bytes());
    refusal.assert_error(413, "--max-value");
    let megabytes = (node.process.peak_memory().unwrap() - before) / 1_000_000;
    println!("{megabytes} MB");
    assert!(megabytes < 100, "{megabytes} MB");
    assert_eq!(node.ask("len")["len"], 0);
}

#[test]
fn a_name_that_no_store_can_hold_is_refused() {
    let mut node = Node::start_sync(&[]);
    let refusal = node.ask(&format!(r#"patch map '{{"{}":1}}'"#, "n".repeat(70_000)));
    assert_eq!(refusal["kind"], "too_large");
    assert_eq!(node.ask("len")["len"], 0);
}

mod long {
    /// The import is one write, and a store reports a write of over 10 s as a failure of its disk. Without
    /// optimization, it can take that long beside other tests.
    #[test]
    #[ignore = "slow: cargo xtask ci long runs it"]
    fn a_map_of_30_mb_with_escapes_is_read_exported_and_restored() {
        // As a command, its line is twice as long as that of any other command can be.
        super::is_read_exported_and_restored(60, 5_000, &"quote\"".repeat(15).into());
    }
}
