//! The causes and remedies that a node names fit what has happened.

use rs2p_testkit::{feed, until};

use super::tolerance::says;
use crate::node::{Node, reserved_address, rs2p};

const CONSISTENT: &str = "--partition=consistency";

/// Three members with one list of addresses.
fn ring() -> [Node; 3] {
    let addresses = [(); 3].map(|()| reserved_address().to_string());
    let seeds = addresses.join(",");
    let mut members =
        addresses.map(|it| Node::start_chord(&[CONSISTENT, "--connect", &seeds, "--listen", &it]));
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
