//! What the other users of a machine can do to a node. Only root can run a program as another user.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Output, Stdio};

use rs2p_testkit::{Node, feed, skip, until};
use tempfile::TempDir;

use crate::node::PROGRAM;

#[test]
fn nodes_of_two_users_do_not_connect_over_any_transport() {
    let Some(machine) = Machine::new() else { return };
    for transport in ["--transport=tcp", "--transport=tls", "--transport=ws"] {
        // The insecure node checks nothing, so each direction is tested alone.
        let private = machine.node(ADA, &[transport]);
        let mut open = machine.node(BOB, &[transport, "--insecure"]);
        let reply = open.ask(&format!("connect {}", private.address));
        assert_eq!(reply["kind"], "failed", "{transport}: {reply}");
        until("the warning", || private.process.errors().contains("another user (uid 60002)"));

        let mut private = private;
        let reply = private.ask(&format!("connect {}", open.address)).to_string();
        assert!(reply.contains("another user (uid 60002)"), "{transport}: {reply}");
        assert!(reply.contains("--insecure"), "{reply}");
        assert_eq!(private.ask("status")["peers"], 0);
    }
}

#[test]
fn the_listener_for_web_pages_refuses_another_user() {
    let Some(machine) = Machine::new() else { return };
    let address = crate::node::reserved_address().to_string();
    let private = machine.node(ADA, &["--websocket", &address]);
    let mut open = machine.node(BOB, &["--transport=ws", "--insecure"]);
    assert_eq!(open.ask(&format!("connect {address}"))["kind"], "failed");
    until("the warning", || private.process.errors().contains("another user (uid 60002)"));
}

#[test]
fn the_same_user_root_and_insecure_nodes_connect() {
    let Some(machine) = Machine::new() else { return };
    let (none, insecure) = (&[][..], &["--insecure"][..]);
    for (one, other) in [
        ((ADA, none), (ADA, none)),
        ((ADA, none), (0, insecure)),
        ((ADA, insecure), (BOB, insecure)),
    ] {
        for (server, client) in [(one, other), (other, one)] {
            let server = machine.node(server.0, server.1);
            let mut client = machine.node(client.0, client.1);
            let reply = client.ask(&format!("connect {}", server.address));
            assert_eq!(reply["reply"], "connect", "{reply}");
        }
    }
}

#[test]
fn the_doctor_names_the_other_user() {
    let Some(machine) = Machine::new() else { return };
    let node = machine.node(ADA, &[]);
    let done = machine.rs2p(BOB, &["doctor", &node.address]).stdin(Stdio::null()).output().unwrap();
    assert!(text(&done).contains("another user (uid 60001)"), "{}", text(&done));
}

#[test]
fn a_socket_directory_that_another_user_has_created_in_a_shared_place_is_not_used() {
    let Some(machine) = Machine::new() else { return };
    let shared = machine.directory.path().join("tmp");
    fs::create_dir(&shared).unwrap();
    fs::set_permissions(&shared, Permissions::from_mode(0o1777)).unwrap();
    let rs2p = |user, args: &[&str]| {
        let mut command = machine.rs2p(user, args);
        command.env("XDG_RUNTIME_DIR", &shared);
        command
    };
    let mut theirs = Node::start(&mut rs2p(BOB, &["sync", "--name", "a"]));
    for args in [&["set", "password", "secret"][..], &["-n", "a", "set", "password", "secret"]] {
        // No permission keeps root from their socket.
        let done = feed(&mut rs2p(0, args), "");
        assert!(!done.status.success(), "{}", text(&done));
    }
    assert!(!theirs.ask("get password").to_string().contains("secret"));

    let mut own = Node::start(&mut rs2p(0, &["sync", "--name", "b"]));
    assert!(feed(&mut rs2p(0, &["set", "password", "secret"]), "").status.success());
    assert_eq!(own.ask("get password")["value"], "secret");
    assert!(!shared.join("rs2p/b.sock").exists());
}

/// A copy of the program that every user can run, and a home for each user.
struct Machine {
    directory: TempDir,
}

impl Machine {
    fn new() -> Option<Self> {
        let directory = TempDir::new().unwrap();
        fs::set_permissions(&directory, Permissions::from_mode(0o755)).unwrap();
        for user in [0, ADA, BOB] {
            let home = directory.path().join(user.to_string());
            fs::create_dir(&home).unwrap();
            if chown(home, Some(user), Some(user)).is_err() {
                skip("a test with several users, which needs root");
                return None;
            }
        }
        // A file that this process has open for writing could not be run after a fork of another test.
        rs2p_testkit::run(Command::new("cp").arg(PROGRAM).arg(directory.path().join("rs2p")));
        Some(Self { directory })
    }

    fn rs2p(&self, user: u32, args: &[&str]) -> Command {
        let top = self.directory.path();
        let mut command = rs2p_testkit::rs2p(top.join("rs2p"), top.join(user.to_string()), args);
        command.uid(user).gid(user);
        command
    }

    fn node(&self, user: u32, options: &[&str]) -> Node {
        Node::start(self.rs2p(user, &["sync", "--memory"]).args(options))
    }
}

fn text(done: &Output) -> String {
    String::from_utf8_lossy(&[&*done.stdout, &done.stderr].concat()).into_owned()
}

const ADA: u32 = 60_001;
const BOB: u32 = 60_002;
