//! Nodes on machines behind routers, and in one local network.
//!
//! Machines and routers are network namespaces, for which the tests need to run as root.

#![cfg(target_os = "linux")]
#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::path::{Path, PathBuf};

use rs2p_testkit::{Namespace, Process, rs2p, run, until};
use serde_json::Value;
use tempfile::TempDir;

/// Two machines, each behind a router that translates addresses and accepts nothing from outside, and the
/// machine between the routers.
struct Network {
    machines: [Namespace; 5],
}

impl Network {
    fn new() -> Self {
        let inet = Namespace::new().unwrap();
        let [r1, r2, h1, h2] = [(); 4].map(|()| inet.sibling().unwrap());
        let rules = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/router.nft");
        let forward = "echo 1 > /proc/sys/net/ipv4/ip_forward";
        for (side, router, host) in [(1, &r1, &h1), (2, &r2, &h2)] {
            let (router_id, host_id) = (router.id(), host.id());
            let outside = format!(
                "ip link add w{side} type veth peer name wan netns {router_id}
                ip address add 203.0.{side}.1/24 dev w{side}; ip link set w{side} up; {forward}"
            );
            let between = format!(
                "ip link add lan type veth peer name eth0 netns {host_id}
                ip address add 203.0.{side}.2/24 dev wan; ip link set wan up
                ip address add 192.168.7.1/24 dev lan; ip link set lan up
                ip route add default via 203.0.{side}.1; {forward}; nft -f '{rules}'"
            );
            let inside = "ip address add 192.168.7.2/24 dev eth0; ip link set eth0 up
                ip route add default via 192.168.7.1";
            for (machine, script) in [(&inet, &*outside), (router, &between), (host, inside)] {
                machine.run(script).unwrap();
            }
        }
        Self { machines: [inet, r1, r2, h1, h2] }
    }

    /// Lets the first router open ports on request.
    fn forward_ports(&self) -> (Program, TempDir) {
        let config = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/miniupnpd.conf");
        let directory = tempfile::tempdir().unwrap();
        let pid = directory.path().join("pid");
        let options = ["-d", "-f", config, "-P", pid.to_str().unwrap()];
        (self.start(1, Path::new("miniupnpd"), &options), directory)
    }

    /// Starts a program on a machine: 0 is between the routers, 3 and 4 are behind them.
    fn start(&self, machine: usize, program: &Path, words: &[&str]) -> Program {
        let home = tempfile::tempdir().unwrap();
        let mut command = self.machines[machine].enter(&rs2p(program, &home, words));
        Program { process: Process::with_input(command.env("HOME", home.path())), _home: home }
    }
}

/// A running program. Dropping it ends it.
struct Program {
    process: Process,
    _home: TempDir,
}

impl Program {
    /// The next line that has this text in it.
    fn line(&self, text: &str) -> String {
        let mut lines = std::iter::repeat_with(|| self.process.line()).take(1_000);
        lines.find(|line| line.contains(text)).unwrap()
    }
}

/// The programs that `cargo xtask nat` has built.
fn program(name: &str) -> PathBuf {
    let directory = PathBuf::from(std::env::var_os("RS2P_NAT_PROGRAMS").unwrap());
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(directory).join(name)
}

/// The key of a new network.
fn new_key() -> (TempDir, String) {
    let directory = tempfile::tempdir().unwrap();
    let key = directory.path().join("friends.key").to_str().unwrap().to_owned();
    run(&mut rs2p(program("rs2p"), &directory, &["network", "new", &key]));
    (directory, key)
}

/// Both write, and both read.
fn share(mut one: Program, mut two: Program) {
    two.line("\"connect\"");
    one.process.say("set colour green");
    two.line("green");
    two.process.say("set shape round");
    one.line("round");
}

#[test]
#[ignore = "needs root and network namespaces: cargo xtask nat runs it"]
fn two_machines_behind_routers_share_a_dictionary_through_a_relay() {
    let network = Network::new();
    let relay = network.start(0, &program("examples/relay"), &["0.0.0.0:3340"]);
    relay.line("relays at");
    let (_directory, key) = new_key();
    let options = ["sync", "--json", "--key", &key, "--transport", "iroh"];
    let options = [&options[..], &["--relay", "http://203.0.1.1:3340"]].concat();
    let one = network.start(3, &program("rs2p"), &options);
    let ready: Value = serde_json::from_str(&one.line("ready")).unwrap();
    let address = ready["listen"].as_str().unwrap();
    let two = network.start(4, &program("rs2p"), &[&options[..], &["--connect", address]].concat());
    share(one, two);
}

#[test]
#[ignore = "needs root and network namespaces: cargo xtask nat runs it"]
fn a_router_forwards_a_port_to_a_node() {
    let network = Network::new();
    let _router = network.forward_ports();
    let (_directory, key) = new_key();
    let options =
        ["sync", "--json", "--key", &key, "--listen", "0.0.0.0:4445", "--port-forwarding"];
    let mut one = network.start(3, &program("rs2p"), &options);
    one.line("ready");
    let is_outside = |address: &str| address.starts_with("203.0.1.2:");
    // No event reports the mapping.
    let address = until("a mapping", || {
        one.process.say("status");
        let status: Value = serde_json::from_str(&one.line("advertised")).unwrap();
        status["advertised"].as_str().filter(|address| is_outside(address)).map(str::to_owned)
    });
    let options = ["sync", "--json", "--key", &key, "--connect", &address];
    let two = network.start(4, &program("rs2p"), &options);
    share(one, two);
}

const FILE_BYTES: u32 = 16_000_000;

/// Sends a folder from the machine behind one router to that behind the other.
fn send_folder(network: &Network, options: &[&str]) {
    let directory = tempfile::tempdir().unwrap();
    let [folder, copy] = ["folder", "copy"].map(|name| directory.path().join(name));
    let content: Vec<u8> = (0..FILE_BYTES / 4).flat_map(u32::to_le_bytes).collect();
    std::fs::create_dir(&folder).unwrap();
    std::fs::write(folder.join("file"), &content).unwrap();
    let words = [&["share", "--once", folder.to_str().unwrap()], options].concat();
    let sharer = network.start(3, &program("rs2p"), &words);
    let words = ["fetch", "--json", &sharer.line("rs2p:"), copy.to_str().unwrap()];
    let receiver = network.start(4, &program("rs2p"), &words);
    receiver.line("\"reply\"");
    assert!(std::fs::read(copy.join("file")).unwrap() == content);
    let (status, _, remarks) = sharer.process.end();
    assert!(status == Some(0) && !remarks.contains("ERROR"), "{remarks}");
}

#[test]
#[ignore = "needs root and network namespaces: cargo xtask nat runs it"]
fn a_folder_passes_ordinary_routers_directly_and_others_through_a_relay() {
    for (rule, is_direct) in [
        ("forward counter", true),
        ("postrouting oifname wan masquerade fully-random", false),
        ("forward meta l4proto udp drop", false),
    ] {
        let network = Network::new();
        for router in &network.machines[1..3] {
            router.run(&format!("nft insert rule inet filter {rule}")).unwrap();
        }
        let relay = network.start(0, &program("examples/relay"), &["0.0.0.0:3340"]);
        relay.line("relays at");
        let count = "nft 'add table ip relay; add chain ip relay input { type filter hook input priority 0; }
            add rule ip relay input tcp dport 3340 counter'";
        network.machines[0].run(count).unwrap();
        if is_direct {
            // A transfer begins on the relay. An unlimited one can finish it before the nodes have found each other.
            let limit = "tcp dport 3340 limit rate over 500 kbytes/second drop";
            network.machines[0].run(&format!("nft insert rule ip relay input {limit}")).unwrap();
        }
        send_folder(&network, &["--transport", "iroh", "--relay", "http://203.0.1.1:3340"]);
        let counter = network.machines[0].run("nft list table ip relay").unwrap();
        let relayed = counter.split_whitespace().skip_while(|it| *it != "bytes").nth(1);
        let relayed: u32 = relayed.unwrap().parse().unwrap();
        let expected = if is_direct { 1..FILE_BYTES / 4 } else { FILE_BYTES..u32::MAX };
        assert!(expected.contains(&relayed), "{rule}: the relay has received {relayed} bytes");
    }
}

#[test]
#[ignore = "needs root and network namespaces: cargo xtask nat runs it"]
fn a_router_forwards_a_port_to_a_temporary_share() {
    let network = Network::new();
    let _router = network.forward_ports();
    send_folder(&network, &["--port-forwarding"]);
}

#[test]
#[ignore = "needs root and network namespaces: cargo xtask nat runs it"]
fn nodes_in_one_local_network_find_each_other() {
    let network = Network::new();
    let (_directory, key) = new_key();
    let options = ["sync", "--json", "--key", &key, "--lan"];
    // The router, and the machine behind it.
    let one = network.start(1, &program("rs2p"), &options);
    let two = network.start(3, &program("rs2p"), &options);
    share(one, two);
}
