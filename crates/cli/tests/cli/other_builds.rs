//! This program beside those of other platforms, whose folders the variable `RS2P_BUILDS` names.

use std::path::PathBuf;
use std::{env, fs, iter};

use rs2p_testkit::{Node, rs2p, run};
use tempfile::TempDir;

use crate::node::{PROGRAM, reserved_address};

#[test]
#[ignore = "needs other builds: cargo xtask ci emulators runs it"]
fn a_ring_of_all_builds_keeps_its_keys_while_each_build_opens_each_store() {
    let builds = builds();
    let homes: [_; 3] = std::array::from_fn(|_| TempDir::new().unwrap());
    let addresses = [(); 3].map(|()| reserved_address().to_string());
    run(&mut rs2p(PROGRAM, &homes[0], &["network", "new", "key"]));
    for home in &homes[1..] {
        fs::copy(homes[0].path().join("key"), home.path().join("key")).unwrap();
    }
    let start = |member: usize, turn: usize| {
        let program = &builds[(member + turn) % 3];
        let mut command =
            rs2p(program, &homes[member], &["chord", "--name", "ring", "--key", "key"]);
        command.args(["--listen", &addresses[member]]);
        Node::start(command.args(["--connect", &addresses.join(",")]))
    };
    // Values of 256 bytes or more are read from the disk.
    let value = |turn: usize, writer: usize| format!("ä{turn}").repeat(1 + 3_000 * writer);

    let mut first_ids = None;
    for turn in 0..3 {
        let mut nodes = [0, 1, 2].map(|member| start(member, turn));
        nodes[0].ask_until("init", is_reply);
        let ids = nodes.each_ref().map(|node| node.id.clone());
        assert_eq!(*first_ids.get_or_insert(ids.clone()), ids);
        for (writer, node) in nodes.iter_mut().enumerate() {
            node.ask_until("status", |it| it["chord"]["replicas"][2].is_string());
            node.ask_until(&format!("set {turn}/{writer} {}", value(turn, writer)), is_reply);
        }
        for node in &mut nodes {
            for (turn, writer) in (0..=turn).flat_map(|turn| [0, 1, 2].map(|it| (turn, it))) {
                let read = node.ask_until(&format!("get {turn}/{writer}"), is_reply);
                assert_eq!(read["value"], value(turn, writer), "{turn}/{writer}");
            }
        }
        // The next builds find two stores as after a power cut, and one after a regular end.
        let [mut last, others @ ..] = nodes;
        drop(others);
        assert_eq!(last.ask("quit")["reply"], "quit");
        let (status, errors) = last.end();
        assert!(status.success() && !errors.contains("damaged"), "{errors}");
    }
}

#[test]
#[ignore = "needs other builds: cargo xtask ci emulators runs it"]
fn the_store_of_a_lone_node_moves_through_all_builds() {
    for kind in ["sync", "chord"] {
        let (home, mut written) = (TempDir::new().unwrap(), Vec::new());
        for program in builds().iter().cycle().take(4) {
            let mut node = Node::start(&mut rs2p(program, &home, &[kind, "--name", "lone"]));
            let key = written.len().to_string();
            node.ask_until(&format!("set {key} {}", format!("ä{key}").repeat(200)), is_reply);
            written.push(key);
            for key in &written {
                let read = node.ask_until(&format!("get {key}"), is_reply);
                assert_eq!(read["value"], format!("ä{key}").repeat(200), "{}", program.display());
            }
        }
    }
}

fn builds() -> [PathBuf; 3] {
    let folders = env::var_os("RS2P_BUILDS").unwrap();
    let others = env::split_paths(&folders).map(|folder| folder.join("rs2p"));
    Vec::from_iter(iter::once(PROGRAM.into()).chain(others)).try_into().unwrap()
}

fn is_reply(answer: &serde_json::Value) -> bool {
    answer["reply"].is_string()
}
