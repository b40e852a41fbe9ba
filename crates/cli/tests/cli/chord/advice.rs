//! The causes and remedies that a node names fit what has happened.

use rs2p_testkit::{feed, until};
use serde_json::{Value, json};

use super::tolerance::says;
use crate::node::{Node, reserved_address, rs2p, script};

const CONSISTENT: &str = "--partition=consistency";

/// Three members with one list of addresses.
fn ring() -> [Node; 3] {
    let addresses = [(); 3].map(|()| reserved_address().to_string());
    let seeds = addresses.join(",");
    let mut members =
        addresses.map(|it| Node::start_chord(&[CONSISTENT, "--connect", &seeds, "--listen", &it]));
    members[0].ask_until("init", |it| it["reply"] == "init");
    members.iter_mut().for_each(|it| it.await_replicas(3));
    members
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn two_rings_are_counted_apart_and_both_show_their_records() {
    let mut old = Node::start_chord(&[CONSISTENT, "--create", "--memory"]);
    old.ask_until("set a 1", |it| it["reply"] == "set");
    let mut new = ring();
    old.ask(&format!("connect {}", new[0].address));
    for command in ["health", "members", "doctor"] {
        for (node, figure) in [
            (&old, "0 failures now; a power cut"),
            (&new[0], "1 failure now; each key is on at least 3"),
        ] {
            says(node, &[command], &[figure, "2 rings", "holds 1 record on", "holds 0 records on"]);
        }
    }
    says(&old, &["members"], &["  other ring"]);
    for member in new[0].ask("members")["members"].as_array().unwrap() {
        assert_eq!(member["other_ring"], member["id"] == old.id);
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn members_whose_addresses_have_new_ids_need_a_restore_or_recover() {
    let [mut first, lost @ ..] = ring();
    first.ask_until("members", |it| it["tolerance"]["failures"] == 1);
    let addresses = lost.each_ref().map(|it| it.address.clone());
    lost.into_iter().for_each(Node::kill);
    let _new = addresses
        .map(|it| Node::start_chord(&[CONSISTENT, "--connect", &first.address, "--listen", &it]));
    for command in ["health", "doctor"] {
        says(&first, &[command], &["new ids", "backups", "rs2p recover"]);
    }
}

#[test]
fn status_lists_no_dial_of_the_node_itself_and_no_failure_that_is_resolved() {
    let addresses = [(); 2].map(|()| reserved_address().to_string());
    let seeds = addresses.join(",");
    let start = |at: &str| Node::start_chord(&["--memory", "--connect", &seeds, "--listen", at]);
    let mut first = start(&addresses[0]);
    let has_one_problem = |status: &Value| {
        status["problems"][0]["addr"] == addresses[1] && status["problems"][1].is_null()
    };
    first.ask_until("status", has_one_problem);
    let mut second = start(&addresses[1]);
    for node in [&mut first, &mut second] {
        node.ask_until("status", |it| it["peers"] == 1 && it["problems"] == json!([]));
    }
}

#[test]
fn a_node_that_ends_reports_nothing_about_its_peers() {
    let peer = Node::start_chord(&["--memory"]);
    let (_, printed) = script(&["chord", "--memory", "--connect", &peer.address], "len\nquit\n");
    assert!(printed.contains("(dialled)") && !printed.contains("shutting down"), "{printed}");
}

#[test]
fn fewer_replicas_name_what_the_ring_gives_up() {
    let mut node = Node::start_chord(&[CONSISTENT, "--create", "--memory", "--replicas=5"]);
    node.ask_until("set a 1", |it| it["reply"] == "set");
    says(&node, &["replicas", "3"], &["only 3 of its 5 copies", "falls from 2 to 1"]);
    says(&node, &["replicas", "1"], &["only 1 of its 3 copies", "a lost disk loses its keys"]);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn health_names_a_copy_that_waits_and_the_keys_that_are_out_of_service() {
    let first = Node::start_chord(&[CONSISTENT, "--create", "--name=ring"]);
    let args = [CONSISTENT, "--name=ring", "--connect", &first.address.clone()];
    let mut ring = Vec::from_iter((0..3).map(|_| Node::start_chord(&args)).chain([first]));
    for node in &mut ring {
        node.await_replicas(3);
    }
    let keys = Vec::from_iter((0..100).map(|number| format!("key{number} 1"))).join(" ");
    ring[0].ask_until(&format!("update {keys}"), |it| it["reply"] == "update");
    ring[0].ask_until("health", |it| it["tolerance"]["durable_replicas"] == 3);
    let down = format!("unreachable: {} (", ring[3].address);
    ring.pop().unwrap().kill();
    says(&ring[0], &["health"], &["at least 2 disks", "it waits another", &down]);
    ring.drain(1..).for_each(Node::kill);
    let health =
        ring[0].ask_until("health", |it| it["warnings"].to_string().contains("out of service"));
    assert!(health["tolerance"]["durable_replicas"].is_null(), "{health}");
}

#[test]
fn the_remedy_for_a_failed_unjoin_is_join() {
    let mut last = Node::start_chord(&[CONSISTENT, "--create", "--timeout=1s"]);
    last.ask_until("set a 1", |it| it["reply"] == "set");
    assert_eq!(last.ask("unjoin")["lost"], 1);
    for args in [&["health"][..], &["doctor"], &["get", "a"]] {
        says(&last, args, &["run `join`"]);
    }
    last.ask("join");
    last.ask_until("health", |it| it["ready"] == true && it["warnings"][0].is_null());
    says(&last, &["doctor"], &["  add members before"]);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn addresses_that_cannot_lead_to_their_member_are_named() {
    let first = Node::start_chord(&[]);
    let listen = reserved_address();
    let any = format!("0.0.0.0:{}", listen.port());
    let args = ["chord", "--listen", &listen.to_string(), "--advertise", &any];
    let home = tempfile::tempdir().unwrap();
    let text = String::from_utf8(feed(&mut rs2p(&home, &args), "quit\n").stderr).unwrap();
    assert!(
        text.contains("no other machine can dial") && !text.contains("--connect 0.0.0.0"),
        "{text}"
    );
    let second = Node::start_chord(&[&args[1..], &["--connect", &first.address]].concat());
    for node in [&first, &second] {
        says(node, &["health"], &["no other machine can dial", &any]);
    }
    let _twin = Node::start_chord(&["--connect", &first.address, "--advertise", &first.address]);
    says(&first, &["members"], &["several members announce one address"]);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn doctor_shows_no_error_from_the_start_of_a_healthy_ring() {
    for member in &ring() {
        until("a clean report", || {
            let text =
                String::from_utf8(member.command(&["doctor"]).output().unwrap().stdout).unwrap();
            if text.contains("1 failure") && !text.contains("shows more") {
                Ok(())
            } else {
                Err(text)
            }
        });
    }
}

#[cfg(unix)]
#[test]
fn a_limit_of_open_files_below_the_reserve_is_a_warning() {
    for (limit, warns) in [(81, true), (82, false)] {
        let home = tempfile::tempdir().unwrap();
        let mut shell = std::process::Command::new("sh");
        shell.args(["-c", &format!("ulimit -n {limit}; exec \"$0\" \"$@\"")]);
        let mut command = rs2p_testkit::through(shell, &rs2p(&home, &["chord"]));
        let health = rs2p_testkit::Node::start(&mut command).ask("health");
        assert_eq!(health["warnings"].to_string().contains("open files"), warns, "{health}");
    }
}
