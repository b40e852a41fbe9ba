//! What a command does as the first process of a container, and what it passes on to others.

use std::fs;
use std::process::Command;

use rs2p_testkit::{Process, run, skip, through, try_run};

use super::node::Node;

#[test]
fn a_signal_ends_a_command_that_is_process_one() {
    let container = || {
        let mut unshare = Command::new("unshare");
        unshare.args(["--map-current-user", "--pid", "--kill-child"]);
        unshare
    };
    if try_run(container().arg("true")).is_err() {
        return skip("a command as process 1: needs namespaces");
    }
    let mut node = Node::start_sync(&[]);
    node.ask("set colour green");
    // `keep` has a handler of its own, which deletes its key.
    for (line, signal, status) in [
        ("watch --current", "-TERM", 143),
        ("watch --current", "-INT", 130),
        ("keep held value --json", "-TERM", 0),
    ] {
        let command = node.command(&Vec::from_iter(line.split(' ')));
        let mut outer = Process::start(&mut through(container(), &command));
        outer.line();
        let id = outer.child.id();
        let first = fs::read_to_string(format!("/proc/{id}/task/{id}/children")).unwrap();
        run(Command::new("sh").args(["-c", &format!("kill {signal} {first}")]));
        assert_eq!(outer.wait().code(), Some(status), "{line}");
    }
    assert!(node.ask("get held")["value"].is_null());
}

#[test]
fn the_command_of_a_lock_has_the_huge_pages_of_its_caller() {
    let show = ["grep", "THP_enabled", "/proc/self/status"];
    let Ok(alone) = try_run(Command::new(show[0]).args(&show[1..])) else {
        return skip("huge pages: the system does not report them");
    };
    let node = Node::start_chord(&[]);
    assert_eq!(run(node.command(&["lock", "job", "--"]).args(show)), alone);
}
