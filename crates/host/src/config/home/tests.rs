//! Nodes get their own folder back, and never that of another network.

use std::fs;

use rs2p_base::NetworkKey;
use rs2p_store::{Changes, Store};

use super::folders::file_name;
use super::*;

struct Machine(tempfile::TempDir);

impl Machine {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn data(&self) -> PathBuf {
        self.0.path().join("data")
    }

    fn claim(&self, request: &Request<'_>) -> Option<Home> {
        let runtime = self.0.path().join("run");
        fs::create_dir_all(self.data()).unwrap();
        fs::create_dir_all(&runtime).unwrap();
        let places = Places { data: Some(self.data()), runtime };
        let site = Site { sockets: Some(places.socket_directories()), places };
        let home = claim(&site, request).unwrap()?;
        home.record(&request.start);
        Some(home)
    }

    fn start(&self, start: Start<'_>) -> Home {
        self.claim(&Request { name: None, start, keep: Keep::Folder }).unwrap()
    }

    /// Runs a node that writes a record, with or without a peer.
    fn write(&self, start: Start<'_>, has_peer: bool) {
        let mut changes = Changes::new();
        changes.put(b"colour".to_vec(), b"green".to_vec());
        if has_peer {
            changes.set_meta("peers", b"a peer".to_vec());
        }
        Store::open(self.start(start).store.unwrap(), "test").unwrap().write(&changes).unwrap();
    }

    /// Starts nodes that run at the same time, and returns their names.
    fn run<'a>(&self, starts: impl IntoIterator<Item = Start<'a>>) -> Vec<String> {
        let homes: Vec<_> = starts.into_iter().map(|start| self.start(start)).collect();
        homes.into_iter().map(|home| home.name).collect()
    }
}

fn on(port: u16) -> Start<'static> {
    let addresses = format!("localhost:{port} [] []");
    Start {
        network: "lab",
        key: None,
        adopts: false,
        kind: "sync",
        addresses,
        lan: false,
        arguments: vec![],
    }
}

fn dialling(own: u16, other: u16) -> Start<'static> {
    Start { addresses: format!("localhost:{own} [localhost:{other}] []"), ..on(own) }
}

fn key(digit: &str) -> NetworkKey {
    digit.repeat(64).parse().unwrap()
}

#[test]
fn nodes_get_their_folders_back_in_any_order() {
    let machine = Machine::new();
    assert_eq!(machine.run([on(1), on(2), on(3)]), ["lab", "lab-2", "lab-3"]);
    assert_eq!(machine.run([on(3), on(2), on(1)]), ["lab-3", "lab-2", "lab"]);
    assert_eq!(machine.run([on(4), dialling(0, 1), on(1)]), ["lab-4", "lab-5", "lab"]);
    assert_eq!(machine.run([dialling(3, 1), on(2)]), ["lab-3", "lab-2"], "the port stays");
    fs::remove_dir_all(machine.data().join("lab-2")).unwrap();
    assert_eq!(machine.run([on(4)]), ["lab-4"]);
}

#[test]
fn other_arguments_distinguish_nodes_with_the_same_addresses() {
    let machine = Machine::new();
    let with = |argument: &str| Start { arguments: vec![argument.to_owned()], ..on(0) };
    assert_eq!(machine.run([with("--create"), with("--no-join")]), ["lab", "lab-2"]);
    assert_eq!(machine.run([with("--no-join"), with("--create")]), ["lab-2", "lab"]);
}

#[test]
fn a_lone_node_keeps_its_folder_whatever_its_addresses() {
    let machine = Machine::new();
    for start in [on(1), on(2), dialling(0, 7)] {
        assert_eq!(machine.run([start]), ["lab"]);
    }
}

#[test]
fn a_start_without_addresses_or_with_a_first_key_means_the_first_node() {
    let (machine, key) = (Machine::new(), key("1"));
    assert_eq!(machine.run([on(1), dialling(0, 1)]), ["lab", "lab-2"]);
    assert_eq!(machine.run([on(0)]), ["lab"]);
    assert_eq!(machine.run([dialling(0, 1), on(1)]), ["lab-2", "lab"]);
    assert_eq!(machine.run([Start { key: Some(&key), ..dialling(0, 9) }]), ["lab"]);
}

#[test]
fn the_data_of_a_lone_node_stays_in_its_folder_when_a_start_looks_for_other_nodes() {
    let key = key("1");
    for joining in [
        dialling(0, 7),
        Start { lan: true, ..on(0) },
        Start { addresses: "localhost:0 [] [seed:1]".to_owned(), ..on(0) },
        Start { key: Some(&key), ..dialling(0, 7) },
        Start { key: Some(&key), ..on(4445) },
    ] {
        let machine = Machine::new();
        machine.write(on(0), false);
        assert_eq!(machine.run([joining.clone()]), ["lab-2"], "{joining:?}");
        assert_eq!(machine.run([joining.clone(), joining.clone()]), ["lab-2", "lab-3"]);
        assert_eq!(machine.run([on(0)]), ["lab"]);
    }
}

#[test]
fn a_node_that_has_joined_beside_a_trial_keeps_its_folder_whatever_its_addresses() {
    let (machine, key) = (Machine::new(), key("1"));
    machine.write(on(0), false);
    for start in [dialling(0, 7), dialling(0, 8), on(0)] {
        assert_eq!(machine.run([Start { key: Some(&key), ..start }]), ["lab-2"]);
    }
}

#[test]
fn a_node_keeps_its_data_if_it_has_had_a_peer_or_a_key_or_dials_as_before_or_adopts() {
    let key = key("1");
    let keyed = |start| Start { key: Some(&key), ..start };
    for (before, has_peer, after) in [
        (on(1), true, dialling(1, 2)),
        (keyed(on(0)), false, keyed(dialling(0, 7))),
        (dialling(0, 7), false, dialling(1, 7)),
        (Start { lan: true, ..on(0) }, false, Start { lan: true, ..on(1) }),
        (on(0), false, Start { adopts: true, ..keyed(dialling(0, 7)) }),
    ] {
        let machine = Machine::new();
        machine.write(before, has_peer);
        assert_eq!(machine.run([after.clone()]), ["lab"], "{after:?}");
    }
}

#[test]
fn each_key_has_its_own_folder_which_a_rotation_keeps() {
    let machine = Machine::new();
    let (work, friends) = (key("1"), key("2"));
    let both = format!("{}{}", key("3").to_text(), work.to_text()).parse().unwrap();
    let name = |key| machine.start(Start { key, ..on(0) }).name;
    assert_eq!([name(Some(&work)), name(Some(&friends)), name(None)], ["lab", "lab-2", "lab-3"]);
    assert_eq!([name(None), name(Some(&friends)), name(Some(&work))], ["lab-3", "lab-2", "lab"]);
    let rotated = key("3");
    assert_eq!([name(Some(&both)), name(Some(&rotated))], ["lab", "lab"]);
}

#[test]
fn no_folder_is_ever_emptied() {
    let machine = Machine::new();
    let _first = machine.start(on(1));
    for port in 2..50 {
        let store = machine.start(on(port)).store.unwrap();
        assert!(!store.exists());
        fs::write(store, port.to_string()).unwrap();
    }
    for port in 2..50 {
        let store = machine.start(on(port)).store.unwrap();
        assert_eq!(fs::read_to_string(store).unwrap(), port.to_string());
    }
}

#[test]
fn folders_of_the_first_release_are_found() {
    let machine = Machine::new();
    for (name, port) in [("lab", 1), ("lab-2", 2)] {
        fs::create_dir_all(machine.data().join(name)).unwrap();
        let options = format!("sync\nlocalhost:{port} [] []\n");
        fs::write(machine.data().join(name).join("options"), options).unwrap();
    }
    assert_eq!(machine.run([on(2), on(1)]), ["lab-2", "lab"]);
}

#[test]
fn layers_and_networks_do_not_take_each_others_folders() {
    let machine = Machine::new();
    assert_eq!(machine.run([on(0)]), ["lab"]);
    assert_eq!(machine.run([Start { kind: "chord", ..on(0) }, on(0)]), ["lab-2", "lab"]);
    assert_eq!(machine.run([Start { network: "lab-2", kind: "chord", ..on(0) }]), ["lab-2-2"]);
}

#[test]
fn a_node_in_memory_leaves_the_names_of_folders_alone() {
    let machine = Machine::new();
    machine.run([on(0)]);
    let fleeting =
        machine.claim(&Request { name: None, start: on(0), keep: Keep::Nothing }).unwrap();
    assert_eq!((&*fleeting.name, fleeting.store.as_ref()), ("lab-2", None));
    assert_eq!(machine.run([on(0)]), ["lab"]);
}

#[test]
fn a_chosen_name_is_held_by_one_node_at_a_time() {
    let machine = Machine::new();
    let start = |keep| machine.claim(&Request { name: Some("x"), start: on(0), keep });
    let one = start(Keep::Folder).unwrap();
    assert!(start(Keep::Folder).is_none() && start(Keep::Nothing).is_none());
    drop(one);
    assert!(start(Keep::Nothing).is_some());
}

#[test]
fn any_network_has_a_name_that_a_file_can_have() {
    assert_eq!(file_name("sync"), "sync");
    for odd in ["", "../../etc", "a/b", ".hidden", "a b", "a\0b", &"x".repeat(300)] {
        let name = file_name(odd);
        assert_eq!(rs2p_control::values::node_name(&name), Ok(name.clone()), "{odd}");
    }
    assert_ne!(file_name("a/b"), file_name("a:b"));
}
