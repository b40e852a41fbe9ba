//! Watchers that stop reading while a large map keeps changing.
#![cfg(target_os = "linux")]

use std::any::Any;
use std::io::{BufRead as _, BufReader, Write as _};

use rs2p_testkit::Http;
use serde_json::json;

use super::{Client, SERVING, socket};
use crate::node::Node;

/// Starts a watcher, and returns it when the node has confirmed that.
type Watcher<'a> = &'a dyn Fn(&Node) -> Box<dyn Any>;

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_stalled_watcher_holds_at_most_50_mb_of_the_versions_of_a_map() {
    let watchers: [(&str, Watcher<'_>); 7] = [
        ("watch", &|node| line(node, "watch")),
        ("watch map", &|node| line(node, "watch map")),
        ("the call watch", &|node| call(Client::local(node), "watch")),
        ("watch by URL", &|node| call(Client::by_url(&Http::of(node)), "watch")),
        ("/v1/events", &|node| request(node, "/v1/events")),
        ("/v1/watch", &|node| request(node, "/v1/watch?prefix=map")),
        ("two of one prefix", &|node| Box::new([line(node, "watch map"), line(node, "watch map")])),
    ];
    for (name, start) in watchers {
        let mut node = Node::start_sync(&[&SERVING[..], &["--no-events"]].concat());
        let entries = (0..8_500).map(|number| (format!("{number:07}"), json!("x".repeat(90))));
        let map = json!(serde_json::Map::from_iter(entries));
        assert_eq!(
            node.ask(&json!(["patch", "map", map.to_string()]).to_string())["reply"],
            "patch"
        );
        let before = node.process.peak_memory().unwrap();
        let _watcher = start(&node);
        for number in 0..1_500 {
            assert_eq!(node.ask(&format!(r#"patch map '{{"n":{number}}}'"#))["reply"], "patch");
        }
        let megabytes = (node.process.peak_memory().unwrap() - before) / 1_000_000;
        println!("{name}: {megabytes} MB");
        assert!(megabytes <= 50, "{name}: {megabytes} MB");
    }
}

fn line(node: &Node, command: &str) -> Box<dyn Any> {
    let mut stream = BufReader::new(socket(node));
    writeln!(stream.get_mut(), "{command}").unwrap();
    assert!((&mut stream).lines().any(|line| line.unwrap().contains(r#""reply":"watch""#)));
    Box::new(stream)
}

fn call(mut client: Client, command: &str) -> Box<dyn Any> {
    assert_eq!(client.ask(command)["reply"], "watch");
    Box::new(client)
}

fn request(node: &Node, target: &str) -> Box<dyn Any> {
    let http = Http::of(node);
    let mut stream = BufReader::new(http.connect());
    stream.get_mut().write_all(&http.request(&format!("GET {target}"), &[], b"")).unwrap();
    assert!((&mut stream).lines().next().unwrap().unwrap().contains("200"));
    Box::new(stream)
}
