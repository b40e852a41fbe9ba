//! The program reports a write that has lost.

use std::fs::{self, File};

use rs2p_testkit::{Process, until};
use serde_json::json;

use crate::node::Node;

#[test]
fn the_node_whose_write_has_lost_names_the_value_and_the_winner() {
    let mut nodes = [(); 2].map(|()| Node::start_sync(&["--subnet", "conflicts", "--memory"]));
    nodes[0].ask("set colour green");
    // The second one wins also within the same second.
    nodes[1].ask("set colour blue");
    nodes[1].ask("set colour red");
    let (address, winner) = (nodes[1].address.clone(), nodes[1].ready["id"].clone());
    nodes[0].ask(&format!("connect {address}"));
    let event = nodes[0].event("conflict");
    let found = [&event["key"], &event["value"], &event["winner"]];
    assert_eq!(found, [&json!("colour"), &json!("green"), &winner]);
    let counts =
        nodes.each_mut().map(|node| node.ask("status")["sync"]["counts"]["conflicts"].clone());
    assert_eq!(counts, [1, 0]);
}

#[test]
fn a_watch_shows_conflicts_but_gives_a_script_only_those_that_it_has_asked_for() {
    let mut nodes = [(); 2].map(|()| Node::start_sync(&["--subnet", "watched", "--memory"]));
    nodes[0].ask("update colour green size 1");
    nodes[1].ask("update colour blue size 2");
    nodes[1].ask("update colour red size 3");
    let folder = tempfile::tempdir().unwrap();
    let read = |name: &str| fs::read_to_string(folder.path().join(name)).unwrap();
    let watch = |name: &str, options: &[&str]| {
        let file = |name: &str| File::create(folder.path().join(name)).unwrap();
        let mut command = nodes[0].command(&[&["watch", "col", "--current"], options].concat());
        let process =
            Process::spawn(command.stdout(file(name)).stderr(file(&format!("{name}.err"))));
        until("the current value", || read(name).contains("green"));
        process
    };
    let _watches =
        [watch("plain", &[]), watch("json", &["--json"]), watch("asked", &["--conflicts"])];
    let address = nodes[1].address.clone();
    nodes[0].ask(&format!("connect {address}"));
    until("the change and its conflict", || {
        ["plain", "json", "asked"].iter().all(|name| read(name).contains("red"))
            && ["plain.err", "json.err", "asked"].iter().all(|name| read(name).contains("conflict"))
            && read("plain.err").ends_with('\n')
    });
    assert_eq!(read("plain"), "set\tcolour\tgreen\nset\tcolour\tred\n");
    assert!(!read("json").contains("conflict"));
    let warning = read("plain.err");
    assert!(warning.starts_with("warning: colour: ") && !warning.contains("green"), "{warning}");
    assert!(read("asked").contains("conflict\tcolour\tgreen\n"));
    assert!(!read("asked").contains("size") && read("asked.err").is_empty());
}
