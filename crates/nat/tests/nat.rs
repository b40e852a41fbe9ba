//! Nodes on machines behind routers, and in one local network.
//!
//! Machines and routers are network namespaces, for which the tests need to run as root.

#![cfg(target_os = "linux")]
#![expect(clippy::expect_used, clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;

/// Far more than it takes.
const SOON: Duration = Duration::from_secs(60);

fn run(line: &str) {
    let mut words = line.split_whitespace();
    let status = Command::new(words.next().unwrap()).args(words).status().unwrap();
    assert!(status.success(), "{line}: {status}");
}

/// Two machines, each behind a router that translates addresses and accepts nothing from outside, and the
/// machine between the routers.
struct Network {
    names: Vec<String>,
}

impl Network {
    fn new() -> Self {
        let names = ["inet", "r1", "r2", "h1", "h2"];
        // Tests run side by side.
        static NEXT: AtomicUsize = AtomicUsize::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let names = names.map(|name| format!("rs2p-{}-{number}-{name}", std::process::id()));
        let network = Self { names: names.to_vec() };
        for name in &network.names {
            run(&format!("ip netns add {name}"));
            run(&format!("ip -n {name} link set lo up"));
        }
        let inet = &network.names[0];
        for side in [1, 2] {
            let (router, host) = (&network.names[side], &network.names[side + 2]);
            run(&format!(
                "ip link add w{side} netns {inet} type veth peer name wan netns {router}"
            ));
            run(&format!("ip link add lan netns {router} type veth peer name eth0 netns {host}"));
            for (name, device, address) in [
                (inet, format!("w{side}").as_str(), format!("203.0.{side}.1")),
                (router, "wan", format!("203.0.{side}.2")),
                (router, "lan", "192.168.7.1".to_owned()),
                (host, "eth0", "192.168.7.2".to_owned()),
            ] {
                run(&format!("ip -n {name} addr add {address}/24 dev {device}"));
                run(&format!("ip -n {name} link set {device} up"));
            }
            run(&format!("ip -n {router} route add default via 203.0.{side}.1"));
            run(&format!("ip -n {host} route add default via 192.168.7.1"));
            run(&format!("ip netns exec {router} sysctl -qw net.ipv4.ip_forward=1"));
            let rules = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/router.nft");
            run(&format!("ip netns exec {router} nft -f {rules}"));
        }
        run(&format!("ip netns exec {inet} sysctl -qw net.ipv4.ip_forward=1"));
        network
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
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &self.names[machine]]).arg(program).args(words);
        for name in ["XDG_DATA_HOME", "XDG_STATE_HOME", "XDG_RUNTIME_DIR"] {
            command.env(name, home.path());
        }
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let (sender, lines) = channel();
        let out = BufReader::new(child.stdout.take().unwrap());
        std::thread::spawn(move || {
            out.lines().map_while(Result::ok).try_for_each(|line| sender.send(line))
        });
        Program { input: child.stdin.take().unwrap(), child, lines, _home: home }
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        for name in &self.names {
            let _ = Command::new("ip").args(["netns", "del", name]).status();
        }
    }
}

/// A running program. Dropping it ends it.
struct Program {
    child: Child,
    input: ChildStdin,
    lines: Receiver<String>,
    _home: TempDir,
}

impl Program {
    /// The next line that has this text in it.
    fn line(&self, text: &str) -> String {
        let mut lines = std::iter::from_fn(|| self.lines.recv_timeout(SOON).ok()).take(1_000);
        lines.find(|line| line.contains(text)).expect(text)
    }

    fn say(&mut self, line: &str) {
        writeln!(self.input, "{line}").unwrap();
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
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
    let created = Command::new(program("rs2p")).args(["network", "new", &key]).output().unwrap();
    assert!(created.status.success());
    (directory, key)
}

/// Both write, and both read.
fn share(mut one: Program, mut two: Program) {
    two.line("\"connect\"");
    one.say("set colour green");
    two.line("green");
    two.say("set shape round");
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
    let address = (0..600).find_map(|_| {
        // No event reports the mapping.
        std::thread::sleep(Duration::from_millis(100));
        one.say("status");
        let status: Value = serde_json::from_str(&one.line("advertised")).unwrap();
        status["advertised"].as_str().filter(|address| is_outside(address)).map(str::to_owned)
    });
    let address = address.expect("a mapping");
    let options = ["sync", "--json", "--key", &key, "--connect", &address];
    let two = network.start(4, &program("rs2p"), &options);
    share(one, two);
}

/// Sends a file from the machine behind one router to that behind the other.
fn send_file(network: &Network, to_share: &[&str], to_fetch: &[&str]) {
    let directory = tempfile::tempdir().unwrap();
    let [file, copy] = ["file", "copy"].map(|name| directory.path().join(name));
    let content: Vec<u8> = (0..500_000_u32).flat_map(u32::to_le_bytes).collect();
    std::fs::write(&file, &content).unwrap();
    let words = [&["share", file.to_str().unwrap()], to_share].concat();
    let sharer = network.start(3, &program("rs2p"), &words);
    let link = sharer.line("rs2p:");
    let words = [&["fetch", "--json", &link, copy.to_str().unwrap()], to_fetch].concat();
    network.start(4, &program("rs2p"), &words).line("\"reply\"");
    assert!(std::fs::read(copy).unwrap() == content);
}

#[test]
#[ignore = "needs root and network namespaces: cargo xtask nat runs it"]
fn a_temporary_share_passes_two_routers_through_a_relay() {
    let network = Network::new();
    let relay = network.start(0, &program("examples/relay"), &["0.0.0.0:3340"]);
    relay.line("relays at");
    let relay = ["--relay", "http://203.0.1.1:3340"];
    send_file(&network, &[["--transport", "iroh"], relay].concat(), &relay);
}

#[test]
#[ignore = "needs root and network namespaces: cargo xtask nat runs it"]
fn a_router_forwards_a_port_to_a_temporary_share() {
    let network = Network::new();
    let _router = network.forward_ports();
    send_file(&network, &["--port-forwarding"], &[]);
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
