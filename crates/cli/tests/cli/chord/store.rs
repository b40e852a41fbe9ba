//! A DHT that is kept in files.

use tempfile::TempDir;

use crate::node::{Node, output};

#[test]
fn a_node_that_was_killed_comes_back_with_what_it_held() {
    let directory = TempDir::new().unwrap();
    let file = directory.path().join("kept.redb").to_str().unwrap().to_owned();
    let mut node = Node::start_chord(&["--store", &file]);
    let id = node.id.clone();
    for number in 0..20 {
        assert_eq!(node.ask(&format!("set key{number} json:{number}"))["reply"], "set");
    }
    assert_eq!(node.ask("status")["chord"]["store"], file);
    node.kill();

    let mut node = Node::start_chord(&["--store", &file]);
    assert_eq!(node.id, id, "it has the same place on the ring");
    for number in 0..20 {
        assert_eq!(node.ask(&format!("get key{number}"))["value"], number);
    }
    node.quit();
}

#[cfg(unix)]
#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_write_that_the_full_disk_of_a_cache_lacks_is_exported_but_not_read() {
    let directory = TempDir::new().unwrap();
    let file = directory.path().join("store").to_str().unwrap().to_owned();
    let args = ["chord", "--partition=availability", "--json", "--store", &file];
    let node = crate::node::rs2p(&directory, &args);
    // A shell that lets no file grow beyond 2 MB stands between.
    let mut shell = std::process::Command::new("sh");
    shell.args(["-c", "trap '' XFSZ; ulimit -f 4000; exec \"$0\" \"$@\""]);
    let writes = ["w", "x", "y", "z"].map(|it| format!("set large {}\n", it.repeat(900_000)));
    let script =
        format!("set small 1\n{}get large\nget small\nexport_page\nquit\n", writes.concat());
    let done = rs2p_testkit::feed(&mut rs2p_testkit::through(shell, &node), script);
    let lines = String::from_utf8(done.stdout).unwrap();
    let lines = lines.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
    let answers: Vec<_> = lines.filter(|line| line["event"].is_null()).collect();
    assert_eq!([&answers[4]["kind"], &answers[5]["kind"]], ["not_saved"; 2]);
    assert!(answers[5]["error"].as_str().unwrap().contains("make room"));
    assert_eq!(answers[6]["value"], "1");
    assert_eq!(answers[7]["lines"].as_array().unwrap().len(), 2);
}

#[test]
fn a_full_member_names_the_options_of_its_limits_and_reads_from_its_store() {
    let directory = TempDir::new().unwrap();
    let file = directory.path().join("store").to_str().unwrap().to_owned();
    let value = "x".repeat(600);
    for limit in [["--max-bytes", "512"], ["--max-records", "1"]] {
        let mut node =
            Node::start_chord(&[&["--store", &file, "--cache", "0"], &limit[..]].concat());
        assert_eq!(node.ask(&format!("set first {value}"))["reply"], "set");
        let refused = node.ask(&format!("set second {value}"));
        assert!(refused["error"].as_str().unwrap().contains(limit[0]), "{refused}");
        assert_eq!(node.ask("get first")["value"], value);
        let status = &node.ask("status")["chord"];
        assert_eq!(status["max_bytes"] == 512, limit[0] == "--max-bytes");
        assert_ne!(status["counts"]["disk_reads"], 0);
        node.kill();
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_network_whose_nodes_all_end_comes_back() {
    let directory = TempDir::new().unwrap();
    let files =
        ["a", "b", "c"].map(|name| directory.path().join(name).to_str().unwrap().to_owned());
    let start = || {
        let mut nodes: Vec<Node> = Vec::new();
        for file in &files {
            let first = nodes.first().map(|node| node.address.clone());
            let mut args = vec!["--store", file];
            args.extend(first.as_deref().iter().flat_map(|address| ["--connect", address]));
            nodes.push(Node::start_chord(&args));
        }
        nodes
    };
    let mut nodes = start();
    for number in 0..20 {
        assert_eq!(
            nodes[number % 3].ask(&format!("set key{number} json:{number}"))["reply"],
            "set"
        );
    }
    assert_eq!(nodes[0].ask("del gone")["error"], "there is no such key");
    nodes[0].ask("set gone 1");
    nodes[0].ask("del gone");
    nodes.into_iter().for_each(Node::quit);
    let mut nodes = start();
    for number in 0..20 {
        assert_eq!(nodes[number % 3].ask(&format!("get key{number}"))["value"], number);
    }
    let address = nodes[0].address.clone();
    let mut new = Node::start_chord(&["--no-join", "--connect", &address]);
    assert_eq!(new.ask("len")["len"], 20, "the deleted key is not listed");
    assert_eq!(nodes[1].ask("del key7")["reply"], "del");
}

#[test]
fn a_file_of_another_network_is_refused_with_what_to_do() {
    let directory = TempDir::new().unwrap();
    let file = directory.path().join("kept.redb").to_str().unwrap().to_owned();
    Node::start_chord(&["--store", &file]).quit();
    let failed = output(&["chord", "--store", &file, "--subnet", "library"]);
    assert_eq!(failed.status.code(), Some(1));
    let error = String::from_utf8(failed.stderr).unwrap();
    assert!(error.contains(&file) && error.contains("--subnet"), "{error}");
}

#[test]
fn a_member_without_mirrors_stores_one_record_per_key() {
    let mut node = Node::start_chord(&["--no-mirrors"]);
    node.ask("set colour green");
    assert_eq!(node.ask("status")["chord"]["records"], 1);
}
