//! What a member keeps through a restart, and what it then advises.

use std::rc::Rc;

use tempfile::TempDir;

use crate::node::{Node, reserved_address};

fn home() -> Rc<TempDir> {
    Rc::new(TempDir::new().unwrap())
}

fn log(mut node: Node) -> String {
    node.ask("quit");
    node.end().1
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_node_with_a_store_keeps_its_port_unless_that_is_in_use() {
    // Other tests could take the port.
    if !rs2p_testkit::Namespace::is_inside("") {
        return;
    }
    for args in [&["chord"][..], &["sync", "--store", "file", "--listen", "0"], &["mesh"], &["kad"]]
    {
        let home = home();
        let start = || Node::run_in(home.clone(), args);
        let node = start();
        let first = node.address.clone();
        if args.contains(&"--store") {
            let _peer = Node::start_as("sync", &["--connect", &first]);
            rs2p_testkit::until("the port", || node.directory().join("file.port").exists());
        }
        drop(node);
        assert_eq!(start().address, first, "{args:?}");
        let taken = (
            std::net::TcpListener::bind(&first).unwrap(),
            std::net::UdpSocket::bind(&first).unwrap(),
        );
        let moved = start();
        let second = moved.address.clone();
        assert!(second != first && log(moved).contains("is in use"), "{args:?}");
        drop(taken);
        assert_eq!(start().address, second, "{args:?}");
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_member_that_has_had_a_ring_never_advises_creating_one() {
    for mode in ["--partition=consistency", "--partition=availability"] {
        let (home, first) = (home(), Node::start_chord(&[mode, "--create"]));
        let start = |seed: &str| {
            Node::run_in(
                home.clone(),
                &["chord", mode, "--store=file", "--timeout=200ms", "--connect", seed],
            )
        };
        let mut second = start(&first.address);
        second.await_replicas(2);
        second.ask_until("set colour green", |it| it["reply"] == "set");
        drop((second, first));
        // With a peer, commands do not wait for the network.
        let client = Node::start_chord(&["--no-join", "--memory"]);
        for is_damaged in [false, true] {
            if is_damaged {
                std::fs::rename(home.path().join("file"), home.path().join("file.damaged-1"))
                    .unwrap();
            }
            let mut alone = start(&client.address);
            let said = ["get colour", "health", "status"].map(|it| alone.ask(it).to_string());
            assert!(!is_damaged || said[0].contains("restore a backup"), "{said:?}");
            assert!(!(said.concat() + &log(alone)).contains("--create"), "{said:?}");
        }
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_restarted_member_names_the_address_of_a_seed_that_stays_down() {
    let (home, address, mode) = (home(), reserved_address().to_string(), "--partition=consistency");
    let first = Node::start_chord(&[mode, "--create", "--listen", &address]);
    let start = || Node::run_in(home.clone(), &["chord", mode, "--connect", &address]);
    let mut members = [start(), start()];
    for member in &mut members {
        member.ask_until("members", |it| it["tolerance"]["failures"] == 1);
    }
    drop((members.map(log), first));
    let mut members = [start(), start()];
    members[0].ask_until("health", |it| it["warnings"].to_string().contains(&address));
}

#[test]
fn create_warns_of_a_second_consistent_ring() {
    let (home, nobody) = (home(), reserved_address().to_string());
    let args = ["chord", "--partition=consistency", "--create", "--connect", &nobody];
    let mut node = Node::run_in(home.clone(), &args);
    assert!(node.ready["warning"].as_str().unwrap().contains("second ring"));
    node.await_replicas(1);
    assert!(log(node).contains("second ring"));
    assert!(log(Node::run_in(home, &args)).contains("remove the option"));
}

#[test]
fn a_node_that_gets_a_new_folder_for_its_addresses_names_the_stopped_one() {
    let (home, [a, b]) = (home(), [(); 2].map(|()| reserved_address()));
    let start = |list: String| Node::run_in(home.clone(), &["chord", "--connect", &list]);
    let (first, second) = (start(format!("{a},{b}")), start(a.to_string()));
    assert!(!log(second).contains("without data"));
    first.kill();
    assert!(log(start(format!("{b},{a}"))).contains("add --name chord"));
}

#[test]
fn a_path_of_a_configuration_that_has_two_meanings_is_refused() {
    let home = home();
    std::fs::create_dir(home.path().join("etc")).unwrap();
    for (name, text) in [("etc/node.toml", "store = 'file'"), ("etc/file", ""), ("file", "")] {
        std::fs::write(home.path().join(name), text).unwrap();
    }
    let mut node = crate::node::rs2p(&home, &["chord", "--config", "etc/node.toml"]);
    let done = rs2p_testkit::feed(&mut node, "");
    let error = String::from_utf8(done.stderr).unwrap();
    assert!(done.status.code() == Some(2) && error.contains("absolute path"), "{error}");
}
