//! The slips of a new user: each command keeps its meaning, and the program says what was probably meant.

use std::fs;

use rs2p_testkit::feed;

use super::node::{Node, output, reserved_address, script};

#[test]
fn sending_the_name_of_a_file_sends_the_name_and_suggests_a_share() {
    let (one, mut two) = Node::pair();
    fs::write(one.directory().join("photo.jpg"), "pixels").unwrap();
    let done = feed(&mut one.command(&["send", "photo.jpg"]), "");
    let remarks = String::from_utf8(done.stderr).unwrap();
    assert!(
        done.status.success() && remarks.contains("rs2p share --temporary photo.jpg"),
        "{remarks}"
    );
    assert_eq!(two.event("message")["packets"][0], "photo.jpg");
}

#[test]
fn a_time_after_a_value_is_a_lease_and_the_expiry_is_suggested() {
    let (data, remarks) = script(&["sync"], "set a b 10m\nset c d 10m\nttl a\n");
    assert_eq!(data, "never\n");
    assert_eq!(remarks.matches("--expire=10m").count(), 1, "{remarks}");

    let done = output(&["set", "a", "b", "10m"]);
    let error = String::from_utf8(done.stderr).unwrap();
    assert_eq!(done.status.code(), Some(2));
    assert!(error.contains("--expire 10m") && error.contains("--lease 10m"), "{error}");
}

#[test]
fn options_of_etcdctl_and_redis_lead_to_ours() {
    for (line, tip) in [
        ("get --prefix a", "rs2p items PREFIX"),
        ("del a --prefix", "rs2p clear PREFIX"),
        ("set a b EX 10", "--expire 10s"),
    ] {
        let done = output(&Vec::from_iter(line.split(' ')));
        let error = String::from_utf8(done.stderr).unwrap();
        assert!(done.status.code() == Some(2) && error.contains(tip), "{line}: {error}");
    }
}

#[test]
fn the_first_member_names_the_members_that_a_new_ring_needs() {
    let all = [(); 3].map(|()| reserved_address().to_string());
    let mut first = Node::start_chord(&["--listen", &all[0], "--connect", &all.join(",")]);
    first.ask_until("status", |status| {
        let problem = status["chord"]["problem"].to_string();
        all[1..].iter().all(|address| problem.contains(address)) && problem.contains("rs2p init")
    });
}

#[test]
#[cfg(not(feature = "nat"))]
fn a_build_without_nat_says_how_to_get_it() {
    for line in [
        "sync --transport iroh",
        "chord --relay http://127.0.0.1:1 --transport iroh",
        "doctor --transport iroh 127.0.0.1:1",
        "share --temporary --transport iroh .",
    ] {
        let done = output(&Vec::from_iter(line.split(' ')));
        let error = String::from_utf8(done.stderr).unwrap();
        assert!(
            done.status.code() == Some(2) && error.contains("rs2p-cli --features nat"),
            "{line}: {error}"
        );
    }
}
