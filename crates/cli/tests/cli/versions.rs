//! Nodes, options and status fields of earlier releases. Their nodes are played from recorded traffic.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};

use rs2p_testkit::{DEADLINE, feed};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::node::{Node, output, rs2p};

/// Each command, and the protocol that it runs on the mesh.
const COMMANDS: [(&str, &str); 3] = [("sync", "sync"), ("chord", "chord"), ("seed", "chord")];

/// The frames that one end of a link has sent.
fn recorded(release: &str, command: &str, role: &str) -> Vec<u8> {
    let prefix = format!("{release} {command} {role} ");
    let lines = include_str!("../../../../tests/vectors/releases.txt").lines();
    hex::decode(lines.filter_map(|line| line.strip_prefix(&prefix)).collect::<String>()).unwrap()
}

/// The address of a node that answers each connection as the recorded one did.
fn accepting(release: &str, command: &str) -> String {
    let frames = recorded(release, command, "accepts");
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().take(100).flatten() {
            let frames = frames.clone();
            // The other end may close the link at any time.
            std::thread::spawn(move || {
                stream.read_exact(&mut [0; 4])?;
                stream.write_all(&frames)?;
                std::io::copy(&mut stream, &mut std::io::sink())
            });
        }
    });
    address
}

fn both_versions(protocol: &str) -> String {
    format!(
        "{protocol} version 1 (rs2p 0dac5b3), and this node {protocol} version {}",
        ours(protocol)
    )
}

fn ours(protocol: &str) -> u8 {
    if protocol == "chord" { 3 } else { 2 }
}

/// Checks that the event, `status`, `doctor` and the log of a node name both versions, and ends it.
fn assert_refuses(mut node: Node, protocol: &str) {
    let text = both_versions(protocol);
    assert!(node.event("incompatible")["what"].as_str().unwrap().contains(&text));
    let status = node.ask("status");
    assert_eq!(status["peers"], 0);
    let [refused] = &status["incompatible"].as_array().unwrap()[..] else { panic!("{status}") };
    let versions = json!([refused["protocol"], refused["ours"], refused["theirs"]]);
    assert_eq!(versions, json!([protocol, ours(protocol), 1]));
    let doctor = node.command(&["doctor"]).output().unwrap();
    assert_eq!(doctor.status.code(), Some(1));
    assert!(String::from_utf8(doctor.stdout).unwrap().contains(&text));
    node.ask("quit");
    let (_, log) = node.end();
    assert_eq!(log.matches("refused a node of another version").count(), 1, "{log}");
    assert!(log.contains(&text), "{log}");
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_node_of_0dac5b3_that_is_dialled_is_refused_and_named() {
    for (command, protocol) in COMMANDS {
        let old = accepting("0dac5b3", command);
        assert_refuses(Node::start_as(command, &["--connect", &old]), protocol);
        let doctor = output(&["doctor", &old]);
        assert_eq!(doctor.status.code(), Some(1));
        assert!(String::from_utf8(doctor.stdout).unwrap().contains(&both_versions(protocol)));
    }
}

#[test]
fn a_node_of_0dac5b3_that_dials_is_refused_and_named() {
    for (command, protocol) in COMMANDS {
        let node = Node::start_as(command, &[]);
        for _ in 0..3 {
            let mut stream = TcpStream::connect(&node.address).unwrap();
            stream.set_read_timeout(Some(DEADLINE)).unwrap();
            stream.write_all(&recorded("0dac5b3", command, "dials")).unwrap();
            // Until the node closes the link, which may reset it.
            let _ = stream.read_to_end(&mut Vec::new());
        }
        assert_refuses(node, protocol);
    }
}

#[test]
fn a_seed_of_0dac5b3_is_named_by_the_node_that_it_should_serve() {
    assert_refuses(Node::start(&["--bootstrap", &accepting("0dac5b3", "seed")]), "chord");
}

#[test]
fn a_script_fails_if_its_only_seed_is_of_0dac5b3() {
    let old = accepting("0dac5b3", "sync");
    for args in [&[][..], &["--fail-fast"]] {
        let directory = TempDir::new().unwrap();
        std::fs::write(directory.path().join("script"), "quit\n").unwrap();
        let script = std::fs::File::open(directory.path().join("script")).unwrap();
        let mut command = rs2p(&directory, &[&["sync", "--connect", &old], args].concat());
        let done = command.stdin(script).output().unwrap();
        let log = String::from_utf8(done.stderr).unwrap();
        assert_eq!(done.status.code(), Some(8), "{log}");
        assert!(log.lines().last().unwrap().contains(&both_versions("sync")), "{log}");
    }
}

#[test]
fn a_chord_node_of_97e3e5a_is_refused_with_both_versions() {
    let mut node = Node::start_as("chord", &["--connect", &accepting("97e3e5a", "chord")]);
    let text = "chord version 2 (rs2p 97e3e5a), and this node chord version 3";
    assert!(node.event("incompatible")["what"].as_str().unwrap().contains(text));
}

#[test]
fn peers_that_work_are_shown_with_their_versions() {
    for (release, command, versions) in [
        ("0dac5b3", "mesh", json!({ "mesh": 1 })),
        ("97e3e5a", "sync", json!({ "mesh": 1, "sync": 2 })),
    ] {
        let other = accepting(release, command);
        let mut node = Node::start_as(command, &["--connect", &other]);
        assert_eq!(node.ask("peers")["peers"][0]["versions"], versions);
        let status = node.ask("status");
        assert_eq!((&status["versions"], &status["incompatible"]), (&versions, &json!([])));
        let doctor = output(&["doctor", "--json", &other]);
        let doctor: Value = serde_json::from_slice(&doctor.stdout).unwrap();
        let checks = doctor["checks"].as_array().unwrap();
        assert!(checks.iter().any(|it| it["subject"] == "version" && it["finding"] == "good"));
    }
}

#[test]
fn options_of_0dac5b3_start_a_node_with_a_warning() {
    let shared = "[chord]\nno_announce = true\n[sync]\nlease = '30days'\n";
    for (args, variables, file, warning) in [
        (&["chord", "--no-announce"][..], &[][..], "", "--no-announce has no effect"),
        (&["chord"], &[("RS2P_NO_ANNOUNCE", "1")], "", "--no-announce has no effect"),
        (&["chord"], &[], shared, "--no-announce has no effect"),
        (&["sync", "--lease", "7days"], &[], "", "1day applies"),
        (&["sync"], &[("RS2P_LEASE", "25h")], "", "1day applies"),
        (&["sync"], &[], shared, "1day applies"),
        (&["sync"], &[], "[sync]\nno_leasing = true\nlease = '2m'\n", "--lease has no effect"),
        (&["mesh"], &[("RS2P_QUIET", "1"), ("RS2P_VERBOSE", "2")], "", "--verbose has no effect"),
        (&["mesh"], &[], shared, ""),
        (&["kad"], &[], shared, ""),
    ] {
        let directory = TempDir::new().unwrap();
        std::fs::write(directory.path().join("node.toml"), file).unwrap();
        let mut node = rs2p(&directory, &[args, &["--memory", "--config", "node.toml"]].concat());
        let done = feed(node.envs(variables.iter().copied()), "quit\n");
        let log = String::from_utf8(done.stderr).unwrap();
        assert!(done.status.success() && log.contains(warning), "{args:?}: {log}");
        assert_eq!(log.contains("warning: --"), !warning.is_empty(), "{args:?}: {log}");
    }
}

#[test]
fn a_lease_of_up_to_thirty_days_at_the_prompt_lasts_one_day() {
    let mut node = Node::start_sync(&["--lease", "7days"]);
    assert_eq!(node.ask("status")["sync"]["lease"], 86_400);
    for line in ["set a 1 30days", "renew a 2days"] {
        assert_eq!(node.ask(line)["key"], "a");
        let entry = node.ask("entry a");
        let lease = entry["lease_end"].as_u64().unwrap() - entry["timestamp"].as_u64().unwrap();
        assert!(lease.abs_diff(86_400) <= 1, "{entry}");
    }
    node.ask("quit");
    assert_eq!(node.end().1.matches("1day applies").count(), 3);
}

#[test]
fn the_status_has_the_fields_of_0dac5b3() {
    let status = Node::start_chord(&[]).ask("status");
    for field in [
        "/clock_off",
        "/counts/unanswered",
        "/chord/keys",
        "/chord/silent_peers",
        "/chord/counts/redated",
        "/chord/counts/repaired",
        "/chord/counts/read_repairs",
        "/chord/counts/silent",
    ] {
        assert_eq!(status.pointer(field), Some(&json!(0)), "{field}");
    }
}
