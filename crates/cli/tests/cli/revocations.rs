//! Excluded nodes, with real processes, a key and stores.

use std::fs::File;

use serde_json::json;

use super::key_files::Keys;
use super::node::{Node, output};

/// Excludes a node with a copy of the key that knows no other revocation. Returns the path of the copy.
fn revoke(keys: &Keys, copy: &str, node: &str) -> String {
    std::fs::copy(keys.path("key.admin"), keys.path(&format!("{copy}.admin"))).unwrap();
    let copy = keys.copy(copy);
    assert!(output(&["network", "revoke", &copy, node]).status.success());
    copy
}

/// A node that is killed after it has learnt of two revocations enforces both when it restarts with a key
/// that has neither.
fn revocations_outlast_a_restart(layer: &str) {
    let keys = Keys::new();
    let user = Node::start(&["--memory"]);
    let start = |key: &str, name: &str, more: &[&str]| {
        user.start_beside(&[&[layer, "--key", key, "--name", name], more].concat())
    };
    let key = keys.path("key");
    let ids = ["lost", "stolen"].map(|name| start(&key, name, &[]).id.clone());
    let mut server = start(&key, "server", &[]);
    for (copy, id) in ["one", "two"].into_iter().zip(&ids) {
        let office = start(&revoke(&keys, copy, id), "office", &["--connect", &server.address]);
        server.ask_until("status", |status| {
            status["revoked"].as_array().unwrap().contains(&json!(id))
        });
        office.kill();
    }
    // A copy of the files is what a kill at this moment would leave.
    server.ask_until("status", |_| {
        let [folder, copy] = ["server", "copy"].map(|it| user.directory().join("rs2p").join(it));
        std::fs::create_dir_all(&copy).unwrap();
        for file in folder.read_dir().unwrap().map(Result::unwrap) {
            std::fs::copy(file.path(), copy.join(file.file_name())).unwrap();
        }
        let mut probe = user.command(&[layer, "--json", "--key", &key, "--name", "copy"]);
        std::fs::write(keys.path("commands"), "status\nquit\n").unwrap();
        let printed = probe.stdin(File::open(keys.path("commands")).unwrap()).output().unwrap();
        let printed = String::from_utf8(printed.stdout).unwrap();
        ids.iter().all(|id| printed.lines().any(|it| it.contains("revoked") && it.contains(id)))
    });
    server.kill();

    let mut server = start(&key, "server", &[]);
    assert_eq!(server.ask("status")["revoked"].as_array().unwrap().len(), 2);
    let mut stolen = start(&key, "stolen", &[]);
    assert_eq!(stolen.id, ids[1]);
    let refused = stolen.ask(&format!("connect {}", server.address));
    assert!(refused["error"].as_str().unwrap().contains("has excluded this node"), "{refused}");
    assert_eq!(server.ask("status")["peers"], 0);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn revocations_outlast_the_restart_of_a_sync_node() {
    revocations_outlast_a_restart("sync");
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn revocations_outlast_the_restart_of_a_chord_node() {
    revocations_outlast_a_restart("chord");
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn revocations_outlast_the_restart_of_a_seed() {
    revocations_outlast_a_restart("seed");
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn revocations_outlast_the_restart_of_a_mesh_node() {
    revocations_outlast_a_restart("mesh");
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn an_excluded_node_reports_why_and_keeps_its_data_but_not_its_leases() {
    let keys = Keys::new();
    let key = keys.path("key");
    let mut server = Node::start_sync(&["--key", &key]);
    let mut stolen = Node::start_sync(&["--key", &key, "--connect", &server.address]);
    assert_eq!(stolen.ask("set colour green")["reply"], "set");
    server.wait("the record", |line| line["key"] == "colour");
    assert!(server.ask("set colour red")["error"].is_string());

    let informed = revoke(&keys, "new", &stolen.id);
    let mut office = Node::start_sync(&["--key", &informed, "--connect", &server.address]);
    stolen.ask_until("status", |status| status["excluded"] == true);
    server.ask_until("status", |status| status["revoked"] == json!([stolen.id]));
    assert_eq!(server.ask("set colour red")["reply"], "set");
    office.wait("the new value", |line| line["value"] == "red");
    assert_eq!(stolen.ask("get colour")["value"], "green");

    for args in [&["export"][..], &["get", "absent"], &["share", &key]] {
        let done = stolen.command(args).output().unwrap();
        let error = String::from_utf8_lossy(&done.stderr);
        assert!(!done.status.success() && error.contains("is excluded"), "{args:?}: {done:?}");
    }
    let forced = stolen.command(&["export", "--force"]).output().unwrap();
    assert!(forced.status.success() && String::from_utf8_lossy(&forced.stdout).contains("green"));

    assert_eq!(stolen.ask("health")["state"], "refused");
    let examined = stolen.command(&["doctor"]).output().unwrap();
    let report = String::from_utf8(examined.stdout).unwrap();
    assert!(!examined.status.success() && report.contains("has excluded this node"), "{report}");
    stolen.say("quit");
    let (_, log) = stolen.end();
    assert_eq!(log.matches("has excluded this node").count(), 1, "{log}");
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_running_node_spreads_the_revocations_of_its_key_file_and_reports_other_changes() {
    let keys = Keys::new();
    let (key, copy) = (keys.path("key"), keys.copy("copy"));
    let mut office = Node::start_sync(&["--key", &key]);
    let [mut server, mut stolen] =
        [(); 2].map(|()| Node::start_sync(&["--key", &copy, "--connect", &office.address]));
    office.ask_until("status", |status| status["peers"] == 2);
    assert!(output(&["network", "revoke", &key, &stolen.id]).status.success());
    stolen.ask_until("status", |status| status["excluded"] == true);
    server.ask_until("status", |status| status["revoked"] == json!([stolen.id]));

    assert!(output(&["network", "rotate", &key]).status.success());
    let strangers = Keys::new();
    std::fs::copy(revoke(&strangers, "other", &office.id), &copy).unwrap();
    for (node, cause) in [(&mut office, "restart the node"), (&mut server, "another network")] {
        node.ask_until("health", |it| it["warnings"].to_string().contains(cause));
        assert_eq!(node.ask("status")["revoked"], json!([stolen.id]));
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn an_id_is_completed_or_refused_unless_it_is_whole() {
    let (keys, strangers) = (Keys::new(), Keys::new());
    let (key, other_key) = (keys.path("key"), strangers.path("key"));
    let mut office = Node::start_sync(&["--key", &key]);
    let lost = Node::start_sync(&["--key", &key, "--connect", &office.address]);
    office.ask_until("status", |status| status["peers"] == 1);
    let revoke = |key: &str, ids: &[&str]| {
        let before = std::fs::read(key).unwrap();
        let done = office.command(&[&["network", "revoke", key], ids].concat()).output().unwrap();
        assert!(done.status.success() || std::fs::read(key).unwrap() == before);
        (done.status.success(), String::from_utf8([done.stdout, done.stderr].concat()).unwrap())
    };
    let refusal = |key: &str, ids: &[&str]| {
        let (is_done, text) = revoke(key, ids);
        assert!(!is_done, "{ids:?}: {text}");
        text
    };
    let other_letter = if lost.id[5..].starts_with('a') { "b" } else { "a" };
    let mistyped = [&lost.id[..5], other_letter, &lost.id[6..]].concat();
    for wrong in [&mistyped, &mistyped[..10], &[&lost.id[..9], &lost.id[10..]].concat()] {
        assert!(refusal(&key, &[wrong]).contains(&lost.id));
    }
    assert!(refusal(&key, &[&lost.id[..3]]).contains("too short"));
    assert!(refusal(&key, &[&lost.id, "2222222222"]).contains("cannot be completed"));
    assert!(refusal(&other_key, &[&lost.id[..10]]).contains("--node URL"));
    assert!(refusal(&keys.copy("copy"), &[&lost.id]).contains("copy it to this path"));

    let (is_done, text) = revoke(&other_key, &[&lost.id]);
    assert!(is_done && text.contains("unconfirmed") && !text.contains("now excludes"), "{text}");
    let (is_done, text) = revoke(&key, &[&format!("{}…", &lost.id[..10])]);
    assert!(is_done && text.contains(&format!("now excludes {}", lost.id)), "{text}");
    office.ask_until("status", |status| status["revoked"] == json!([lost.id]));
    assert!(
        office
            .command(&["network", "revoke", &key, &lost.id[..10]])
            .output()
            .unwrap()
            .status
            .success()
    );
}
