//! `health` and `members` on every kind of node, and what `doctor` and systemd learn from them.

mod metrics;

use std::rc::Rc;

use rs2p_testkit::Process;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::node::{Node, reserved_address, rs2p};

fn await_state(node: &mut Node, state: &str) -> Value {
    node.ask_until("health", |health| health["state"] == state)
}

/// The exit status and the standard output of a command.
fn run(node: &Node, args: &[&str]) -> (i32, String) {
    let done = node.command(args).output().unwrap();
    (done.status.code().unwrap(), String::from_utf8(done.stdout).unwrap())
}

fn with_state<'a>(listing: &'a Value, state: &str) -> Vec<&'a Value> {
    listing["members"].as_array().unwrap().iter().filter(|it| it["state"] == state).collect()
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_node_waits_for_the_node_that_it_names_and_the_first_one_for_nobody() {
    let check = |layer: &str| {
        let address = reserved_address().to_string();
        let flag = if layer == "kad" { "--join" } else { "--connect" };
        let mut second = Node::start_as(layer, &["--memory", flag, &address]);
        let health = second.ask("health");
        assert_eq!((&health["ready"], &health["state"]), (&json!(false), &json!("connecting")));
        for command in [&["health"][..], &["health", "--wait", "200ms"], &["doctor"]] {
            let (status, text) = run(&second, command);
            assert!(status == 1 && text.contains(health["reason"].as_str().unwrap()), "{text}");
        }
        let mut waiting = Process::start(&mut second.command(&["health", "-q", "--wait", "2m"]));
        let mut first = Node::start_as(layer, &["--memory", "--listen", &address]);
        await_state(&mut first, "ready");
        await_state(&mut second, "ready");
        assert!(waiting.wait().success(), "{layer}");
    };
    // Each spends seconds waiting for its next dial.
    std::thread::scope(|scope| {
        for layer in ["mesh", "sync", "chord", "seed", "kad"] {
            scope.spawn(move || check(layer));
        }
    });
}

#[test]
fn a_node_that_names_only_itself_is_the_first_one() {
    for layer in ["mesh", "sync"] {
        let own = reserved_address().to_string();
        let mut node = Node::start_as(layer, &["--memory", "--listen", &own, "--connect", &own]);
        await_state(&mut node, "ready");
        assert_eq!(run(&node, &["health"]), (0, "ready\n".to_owned()));
    }
}

#[test]
fn waiting_includes_the_start_of_the_node() {
    let directory = Rc::new(TempDir::new().unwrap());
    let status = rs2p(&directory, &["health", "-q", "--wait", "100ms"]).status().unwrap();
    assert_eq!(status.code(), Some(3));
    let mut waiting = Process::start(&mut rs2p(&directory, &["health", "--wait"]));
    let _node = Node::run_in(directory, &["sync"]);
    assert!(waiting.wait().success());
}

#[test]
fn a_replica_stays_ready_without_its_peers_and_a_mesh_node_does_not() {
    for (layer, state) in [("sync", "ready"), ("mesh", "connecting")] {
        let first = Node::start_as(layer, &["--memory"]);
        let mut second = Node::start_as(layer, &["--memory", "--connect", &first.address]);
        await_state(&mut second, "ready");
        first.kill();
        second.event("disconnect");
        assert_eq!(second.ask("health")["state"], state);
    }
}

#[test]
fn a_member_with_other_settings_than_its_ring_is_refused() {
    let ring = Node::start_chord(&["--memory", "--replicas", "2"]);
    let mut other = Node::start_chord(&["--memory", "--connect", &ring.address]);
    assert!(await_state(&mut other, "refused")["remedy"].as_str().unwrap().contains("--replicas"));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn members_shows_a_ring_with_its_client_and_then_the_lost_majority() {
    let options = ["--memory", "--partition", "consistency", "--create"];
    let mut nodes = Node::chord_ring_with(3, &options);
    let client = Node::start_chord(&["--memory", "--no-join", "--connect", &nodes[2].address]);
    let listing = nodes[0].ask_until("members", |it| with_state(it, "ready").len() == 4);
    let members = with_state(&listing, "ready");
    for node in nodes.iter().chain([&client]) {
        let member = members.iter().find(|it| it["id"] == node.id).unwrap();
        assert_eq!(member["addr"], node.address);
        assert_eq!(member["version"], env!("CARGO_PKG_VERSION"));
        assert_eq!(member["role"], if node.id == client.id { "client" } else { "member" });
        assert_eq!(member["self"], node.id == nodes[0].id);
    }
    assert_eq!(nodes[0].ask("status")["version"], env!("CARGO_PKG_VERSION"));
    let shares: f64 = members.iter().map(|it| it["share"].as_f64().unwrap()).sum();
    assert!((shares - 1.0).abs() < 1e-9, "{listing}");
    // A search gives up on a node that is silent for about a second, and then lacks its role.
    let mut tables = (0..30).map(|_| run(&nodes[0], &["members"]));
    let (status, table) = tables.find(|it| it.1.contains("client")).expect("no table has a client");
    assert!(status == 0 && table.lines().count() == 5, "{table}");

    client.kill();
    nodes.drain(1..).for_each(Node::kill);
    await_state(&mut nodes[0], "no_majority");
    nodes[0].ask_until("members", |it| {
        let counts = ["no_majority", "unreachable"].map(|state| with_state(it, state).len());
        it["links"] == json!([]) && counts == [1, 2]
    });
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_restarted_member_is_ready_when_the_others_count_on_it_again() {
    let directory = Rc::new(TempDir::new().unwrap());
    let mut nodes = Node::chord_ring_with(2, &["--memory", "--partition=consistency", "--create"]);
    let (own, seed) = (reserved_address().to_string(), nodes[0].address.clone());
    let args = ["chord", "--partition=consistency", "--listen", &own, "--connect", &seed];
    for round in 0..2 {
        let mut third = Node::run_in(directory.clone(), &args);
        await_state(&mut third, "ready");
        assert!(third.ask("status")["chord"]["records"].as_u64().unwrap() >= round * 20);
        nodes.iter_mut().chain([&mut third]).for_each(|node| node.await_replicas(3));
        third.kill();
        nodes.iter_mut().for_each(|node| drop(await_state(node, "ready")));
        for key in 0..20 * (1 - round) {
            nodes[0].ask_until(&format!("set {key} x"), |answer| answer["reply"] == "set");
        }
    }
}

#[test]
fn members_finds_the_nodes_of_a_dictionary_and_of_a_kad_network() {
    let (mut one, mut two) = Node::sync_pair();
    one.ask("set a 1");
    two.event("update");
    let listing = one.ask_until("members", |it| with_state(it, "ready").len() == 2);
    for member in with_state(&listing, "ready") {
        assert_eq!((&member["share"], &member["records"]), (&json!(1.0), &json!(1)));
        assert!(member["protocols"]["dictionary"].is_u64());
    }

    let first = Node::start_as("kad", &["--memory"]);
    let mut second = Node::start_as("kad", &["--memory", "--join", &first.address]);
    let listing = second.ask_until("members", |it| with_state(it, "reachable").len() == 1);
    let other = with_state(&listing, "reachable")[0];
    assert_eq!((&other["id"], &other["share"]), (&json!(first.id), &json!(0.5)));
}

#[cfg(unix)]
#[test]
fn systemd_learns_that_a_node_waits_is_ready_and_stops() {
    let directory = Rc::new(TempDir::new().unwrap());
    let manager = std::os::unix::net::UnixDatagram::bind(directory.path().join("notify")).unwrap();
    manager.set_read_timeout(Some(rs2p_testkit::DEADLINE)).unwrap();
    let next = || {
        let mut buffer = [0; 1024];
        let length = manager.recv(&mut buffer).unwrap();
        String::from_utf8(buffer[..length].to_vec()).unwrap()
    };
    let address = reserved_address().to_string();
    let args = ["sync", "--memory", "--connect", &address];
    // The path is relative to the node's directory.
    let mut node = Node::run_with(directory.clone(), &args, &[("NOTIFY_SOCKET", "notify")]);
    let waiting = next();
    assert!(waiting.starts_with("EXTEND_TIMEOUT_USEC=") && waiting.contains("\nSTATUS=not ready"));
    let _first = Node::start_sync(&["--memory", "--listen", &address]);
    let ready = (0..1_000).map(|_| next()).find(|it| !it.starts_with("EXTEND_TIMEOUT_USEC="));
    assert!(ready.unwrap().starts_with("READY=1\nSTATUS=ready"));
    node.say("quit");
    assert!((0..10).any(|_| next() == "STOPPING=1\n"));
}

#[test]
fn the_last_member_of_an_available_ring_warns() {
    let mut ring = Node::chord_ring_with(2, &["--memory", "--partition", "availability"]);
    ring.pop().unwrap().kill();
    ring[0].ask_until("set a 1", |it| it["reply"] == "set");
    ring[0].ask_until("health", |it| it["warnings"].to_string().contains("lost all other members"));
}

#[test]
#[cfg(unix)]
fn the_signal_for_a_file_over_its_limit_ends_no_node() {
    let node = Node::start_sync(&[]);
    node.signal("SIGXFSZ");
    node.quit();
}

#[test]
fn doctor_checks_the_way_over_each_transport() {
    for transport in ["tls", "ws"] {
        let node = Node::start_chord(&["--memory", "--transport", transport]);
        let (status, text) = run(&node, &["doctor", &node.address, "--transport", transport]);
        assert!(status == 0 && text.contains(&node.id), "{text}");
    }
}
