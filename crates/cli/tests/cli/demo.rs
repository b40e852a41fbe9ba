//! `rs2p demo`: its nodes, the commands that it prints, and what it leaves behind.

use std::io::Read as _;
use std::net::TcpStream;
use std::process::Command;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use rs2p_testkit::{DEADLINE, Process};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::node::rs2p;

/// A demo whose home and temporary directory are one that has a space in its name.
struct Demo {
    process: Process,
    directory: TempDir,
}

impl Demo {
    fn spawn(args: &[&str]) -> Self {
        let directory = TempDir::with_prefix("a b").unwrap();
        let mut command = rs2p(&directory, &[&["demo", "--json"], args].concat());
        // No node would start with this configuration.
        command.env("TMPDIR", directory.path()).env("RS2P_CONFIG", "absent.toml");
        Self { process: Process::with_input(&mut command), directory }
    }

    /// The next object that has one of these fields.
    fn next(&self, fields: &[&str]) -> Value {
        self.process.object(|line| fields.iter().any(|field| line.get(field).is_some()))
    }

    fn event(&self, name: &str) -> Value {
        let event = self.next(&["event", "error"]);
        assert_eq!(event["event"], name, "{event}");
        event
    }

    fn ask(&mut self, line: &str) -> Value {
        self.process.say(line);
        self.next(&["reply", "error"])
    }

    fn files(&self) -> usize {
        self.directory.path().read_dir().unwrap().count()
    }
}

/// What a command line prints in another terminal.
fn shell(line: &Value) -> String {
    let mut shell = Command::new("sh");
    shell.args(["-c", line.as_str().unwrap()]).env_clear();
    let done = shell.env("PATH", std::env::var_os("PATH").unwrap()).output().unwrap();
    assert!(done.status.success(), "{line}: {done:?}");
    String::from_utf8(done.stdout).unwrap()
}

fn of_nodes(output: &Value, field: &str) -> Vec<Value> {
    output["nodes"].as_array().unwrap().iter().map(|node| node[field].clone()).collect()
}

fn pid(number: &Value) -> Pid {
    Pid::from_raw(number.as_i64().unwrap().try_into().unwrap())
}

/// Starts a ring, kills a third of it, and revives it.
fn ring_survives(count: usize) {
    let mut demo = Demo::spawn(&[&count.to_string()]);
    let ready = demo.event("ready");
    let [set, get, members] = [0, 1, 2].map(|index| &ready["commands"][index]);
    let listed = || {
        let line = format!("{} --json", members.as_str().unwrap());
        let answer: Value = serde_json::from_str(&shell(&line.into())).unwrap();
        answer["members"].as_array().unwrap().len()
    };
    assert_eq!((shell(set), shell(get), listed()), (String::new(), "hello\n".to_owned(), count));

    let killed = demo.ask("kill");
    let left = of_nodes(&killed, "running").iter().filter(|it| **it == true).count();
    assert_eq!((left, &killed["dashboard"]), (count - count / 3, &ready["dashboard"]));
    assert_eq!(demo.event("settled")["running"], left);
    assert_eq!((shell(get), listed()), ("hello\n".to_owned(), left));
    let ls = get.as_str().unwrap().replace("get greeting", "ls");
    assert_eq!(shell(&ls.into()).lines().count(), 13, "the samples and the greeting");

    assert_eq!(of_nodes(&demo.ask("revive"), "id"), of_nodes(&ready, "id"));
    assert_eq!((&demo.event("settled")["running"], listed()), (&json!(count), count));
    assert_eq!(demo.ask("quit")["reply"], "quit");
    assert_eq!((demo.process.wait().code(), demo.files()), (Some(0), 0));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn the_printed_commands_work_while_a_third_of_the_ring_dies_and_returns() {
    // With eight, other members have to take the place of the killed replicas.
    for count in [4, 8] {
        ring_survives(count);
    }
}

#[test]
fn the_dashboard_moves_to_a_node_that_runs() {
    let mut demo = Demo::spawn(&["2", "--kind", "sync"]);
    let ready = demo.event("ready");
    let token = std::fs::read_to_string(ready["token_file"].as_str().unwrap()).unwrap();
    let dashboard = |output: &Value, node: usize| {
        format!("{}/#token={}", output["nodes"][node]["http"].as_str().unwrap(), token.trim())
    };
    assert_eq!(ready["dashboard"], dashboard(&ready, 0));
    for wrong in ["kill", "kill 0", "kill 1 3", "revive", "revive 2", "get colour"] {
        assert!(demo.ask(wrong)["error"].is_string(), "{wrong}");
    }
    kill(pid(&ready["nodes"][0]["pid"]), Signal::SIGKILL).unwrap();
    assert_eq!(demo.event("ended")["dashboard"], dashboard(&ready, 1));
    assert_eq!(demo.ask("kill node2")["dashboard"], Value::Null);
    let revived = demo.ask("revive");
    assert_eq!(revived["dashboard"], dashboard(&revived, 0));
    assert_eq!(demo.event("settled")["running"], 2);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn no_signal_leaves_a_process_or_a_file_behind() {
    use Signal::{SIGHUP, SIGINT, SIGKILL, SIGTERM};
    for (signal, status) in [(SIGINT, Some(130)), (SIGTERM, Some(0)), (SIGHUP, Some(0))] {
        // Under `nohup`, and where the system does not say, the demo does not handle it.
        if signal == SIGHUP && !handles_hang_up() {
            continue;
        }
        let mut demo = Demo::spawn(&["2", "--kind", "mesh"]);
        let pids = of_nodes(&demo.event("ready"), "pid");
        demo.process.signal(signal);
        assert_eq!((demo.process.wait().code(), demo.files()), (status, 0), "{signal}");
        assert!(pids.iter().all(|it| kill(pid(it), None).is_err()), "{signal}");
    }
    let demo = Demo::spawn(&["2", "--kind", "mesh", "--", "--http-timeout", "10m"]);
    let connect = |url: &Value| {
        TcpStream::connect(url.as_str().unwrap().trim_start_matches("http://")).unwrap()
    };
    let connections: Vec<_> = of_nodes(&demo.event("ready"), "http").iter().map(connect).collect();
    demo.process.signal(SIGKILL);
    for mut connection in connections {
        connection.set_read_timeout(Some(DEADLINE)).unwrap();
        let end = connection.read(&mut [0]).map_err(|error| error.kind());
        assert!(matches!(end, Ok(0) | Err(std::io::ErrorKind::ConnectionReset)), "{end:?}");
    }
    assert_eq!(demo.files(), 0);
}

fn handles_hang_up() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    ignored.is_some_and(|mask| u64::from_str_radix(mask.trim(), 16).unwrap() & 1 == 0)
}

#[test]
fn a_node_that_cannot_start_ends_the_demo_with_its_reason() {
    let mut demo = Demo::spawn(&["--", "--replicas", "99"]);
    let error = demo.next(&["event", "error"]);
    assert!(error["error"].as_str().unwrap().contains("--replicas"), "{error}");
    assert_eq!((demo.process.wait().code(), demo.files()), (Some(1), 0));
}

mod long {
    #[test]
    #[ignore = "slow: cargo xtask ci long runs it"]
    fn a_ring_of_sixteen_survives_the_death_of_five() {
        super::ring_survives(16);
    }
}
