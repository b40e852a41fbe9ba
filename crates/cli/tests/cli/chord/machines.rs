//! The lines for joining that the manual and the nodes print, on three machines that are network namespaces.

use std::process::Command;

use rs2p_testkit::{Namespace, Process, run, skip, try_run, until};
use serde_json::Value;
use tempfile::TempDir;

use crate::node::rs2p;

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn only_a_key_opens_a_node_to_other_machines_and_never_against_its_options() {
    let Some((_switch, [mut one, ..])) = machines() else { return };
    for (options, listen, announced) in [
        ("sync --key friends.key --connect 10.0.0.12:1", "0.0.0.0:", "10.0.0.11:"),
        ("mesh --key friends.key --bootstrap 10.0.0.12:1", "0.0.0.0:", "10.0.0.11:"),
        ("sync --key friends.key --lan", "0.0.0.0:", "10.0.0.11:"),
        ("kad --listen 0.0.0.0:0", "0.0.0.0:", "10.0.0.11:"),
        ("sync --key friends.key --connect 127.0.0.1:1", "127.", "127."),
        ("sync --key friends.key --connect 10.0.0.12:1 --listen localhost:0", "127.", "127."),
        ("chord --key friends.key --connect 10.0.0.12:1 --no-join", "127.", "127."),
        ("sync --insecure --connect 10.0.0.12:1", "127.", "127."),
    ] {
        let invitation = one.start(&format!("rs2p {options} --memory"));
        assert!(
            invitation.split(' ').nth(3).unwrap().starts_with(announced),
            "{options}: {invitation}"
        );
        assert!(one.ask("status")["listen"].as_str().unwrap().starts_with(listen), "{options}");
    }
}

#[test]
fn a_member_announces_the_network_of_its_peers_and_not_that_of_its_default_route() {
    let Some((_switch, [mut one, ..])) = machines() else { return };
    one.network.run(&format!("{}; ip route add default dev v0", Namespace::ONE_ADDRESS)).unwrap();
    for options in ["10.0.0.12:4446", "10.0.0.12:4446,10.0.0.11:4446 --listen 0.0.0.0:4446"] {
        let invitation =
            one.start(&format!("rs2p sync --memory --key friends.key --connect {options}"));
        assert!(invitation.contains("--connect 10.0.0.11:"), "{invitation}");
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn members_that_start_before_their_network_serve_when_it_is_up() {
    const MEMBER: &str = "rs2p chord --name ring --key friends.key --listen [::]:4446 \
        --connect 10.0.0.11:4446,10.0.0.12:4446,10.0.0.13:4446";
    let Some((_switch, mut all)) = machines() else { return };
    for machine in &mut all {
        machine.start(MEMBER);
    }
    all[0].succeeds("init --wait 1m");
    all.iter().for_each(|machine| machine.await_failures(1));
    all[0].succeeds("set colour green");

    for machine in &mut all {
        machine.node = None;
        machine.network.run("ip address flush dev eth0").unwrap();
    }
    // The last machine has another interface, such as the bridge of Docker.
    all[2].network.run(Namespace::ONE_ADDRESS).unwrap();
    for machine in &mut all {
        machine.start(MEMBER);
    }
    all[0].await_answer("health", |it| it["warnings"].to_string().contains("has no address"));
    for (machine, host) in all.iter().zip(11..) {
        machine.network.run(&format!("ip address add 10.0.0.{host}/24 dev eth0")).unwrap();
    }
    for (machine, host) in all.iter().zip(11..) {
        machine.await_answer("status", |it| it["advertised"] == format!("10.0.0.{host}:4446"));
    }
    for machine in &all {
        machine.await_failures(1);
        assert_eq!(machine.succeeds("get colour"), "green");
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn members_that_cannot_reach_each_other_are_named() {
    let Some((_switch, [mut first, mut others @ ..])) = machines() else { return };
    let line = first.start(&format!("{FIRST} --key friends.key --partition consistency --create"));
    for (machine, port) in others.iter_mut().zip(5000..) {
        machine.start(&format!("{line} --listen {port}"));
        machine.await_answer("health", |it| it["warnings"].to_string().contains("loopback"));
    }
    for command in ["health", "members", "doctor"] {
        first.await_answer(command, |it| it.to_string().contains("unreachable for each other"));
    }
    first.await_failures(0);
}

mod long {
    use super::*;

    #[test]
    #[ignore = "slow: cargo xtask ci long runs it"]
    fn the_ring_of_the_manual_survives() {
        let page = include_str!("../../../../../docs/operations/networks.md");
        let line =
            page.lines().find(|it| it.starts_with("rs2p chord") && it.contains("--key")).unwrap();
        survives(line, Some(line), 1);
    }

    #[test]
    #[ignore = "slow: cargo xtask ci long runs it"]
    fn a_consistent_ring_of_printed_lines_survives() {
        survives(&format!("{FIRST} --key friends.key --partition consistency"), None, 1);
    }

    #[test]
    #[ignore = "slow: cargo xtask ci long runs it"]
    fn an_available_ring_of_printed_lines_survives() {
        survives(&format!("{FIRST} --key friends.key --partition availability"), None, 2);
    }

    #[test]
    #[ignore = "slow: cargo xtask ci long runs it"]
    fn a_ring_of_printed_lines_without_a_key_survives() {
        survives(&format!("{FIRST} --insecure --partition consistency"), None, 1);
    }

    /// Each member fails, and then misses the restart after a power cut. Without a line, the `others` use the
    /// one that the first prints.
    fn survives(first: &str, others: Option<&str>, failures: u64) {
        let Some((_switch, mut all)) = machines() else { return };
        let printed = all[0].start(first);
        let lines = [first, others.unwrap_or(&printed), others.unwrap_or(&printed)];
        all[1].start(lines[1]);
        all[2].start(lines[2]);
        if !first.contains("availability") {
            all[1].succeeds("init --wait 1m");
        }
        for lost in 0..3 {
            all.iter().for_each(|machine| machine.await_failures(failures));
            let [one, other] = [1, 2].map(|step| (lost + step) % 3);
            all[lost].succeeds(&format!("set before {lost}"));
            all[lost].node = None;
            all[one].succeeds(&format!("set after {lost}"));
            assert_eq!(all[other].succeeds("get before"), lost.to_string());

            all.iter_mut().for_each(|machine| machine.node = None);
            all[one].start(lines[one]);
            all[other].start(lines[other]);
            all[other].await_failures(failures - 1);
            assert_eq!(all[other].succeeds("get after"), lost.to_string());
            all[one].succeeds("set again 1");
            all[lost].start(lines[lost]);
        }
        all.iter().for_each(|machine| machine.await_failures(failures));
    }
}

const FIRST: &str = "rs2p chord --listen 10.0.0.11:4446";

struct Machine {
    /// Dropping it kills it.
    node: Option<Process>,
    network: Namespace,
    home: TempDir,
}

/// A switch, and 10.0.0.11 to 10.0.0.13 with the file `friends.key`, and without a default route.
fn machines() -> Option<(Namespace, [Machine; 3])> {
    let switch =
        Namespace::new().and_then(|it| it.run("ip link add lan up type bridge").map(|_| it));
    let switch = switch.inspect_err(|error| skip(&format!("three machines: {error}"))).ok()?;
    let all = [11, 12, 13].map(|host| {
        let network = switch.sibling().unwrap();
        let cable = format!("ip link add v{host} type veth peer name eth0 netns {}", network.id());
        switch.run(&format!("{cable}; ip link set v{host} master lan up")).unwrap();
        network
            .run(&format!("ip address add 10.0.0.{host}/24 dev eth0; ip link set eth0 up"))
            .unwrap();
        Machine { node: None, network, home: TempDir::new().unwrap() }
    });
    run(&mut all[0].command("network new friends.key"));
    let [key, copies @ ..] = all.each_ref().map(|it| it.home.path().join("friends.key"));
    for copy in copies {
        std::fs::copy(&key, copy).unwrap();
    }
    Some((switch, all))
}

impl Machine {
    /// Replaces its node, and returns the line that the new one prints for another.
    fn start(&mut self, line: &str) -> String {
        self.node = None;
        let node = Process::with_input(&mut self.command(line.strip_prefix("rs2p ").unwrap()));
        let node = self.node.insert(node);
        until(line, || {
            let log = node.errors();
            let rest = log.split_once("another node with  ").and_then(|it| it.1.split_once('\n'));
            rest.map(|it| it.0.to_owned()).ok_or(log.clone())
        })
    }

    fn command(&self, words: &str) -> Command {
        self.network.enter(&rs2p(&self.home, &words.split_whitespace().collect::<Vec<_>>()))
    }

    #[track_caller]
    fn succeeds(&self, words: &str) -> String {
        until(words, || try_run(&mut self.command(words))).trim().to_owned()
    }

    fn ask(&self, words: &str) -> Value {
        let done = self.command(words).arg("--json").output().unwrap();
        serde_json::from_slice(&done.stdout).unwrap_or_default()
    }

    #[track_caller]
    fn await_answer(&self, words: &str, is: impl Fn(&Value) -> bool) {
        until(words, || {
            let answer = self.ask(words);
            if is(&answer) { Ok(()) } else { Err(answer) }
        });
    }

    #[track_caller]
    fn await_failures(&self, count: u64) {
        self.await_answer("health", |it| {
            it["tolerance"]["failures"] == count && it["tolerance"]["whole_ring"] == true
        });
    }
}
