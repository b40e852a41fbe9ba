//! `rs2p lock`: one command at a time, and none that outlives its lock.

mod faults;
#[cfg(target_os = "linux")]
mod long;
#[cfg(target_os = "linux")]
mod processes;
mod protocol;
#[cfg(target_os = "linux")]
mod terminal;

use std::os::unix::process::CommandExt as _;
use std::process::Command;

use nix::sys::signal::Signal;
use nix::unistd::Pid;
use rs2p_testkit::Process;

use crate::node::Node;

/// `rs2p lock job` with a shell script.
struct Holder(Process);

impl Holder {
    fn start(node: &Node, options: &[&str], script: &str) -> Self {
        Self::spawn(
            node.command(&[&["lock", "job"], options, &["--", "sh", "-c", script]].concat()),
        )
    }

    fn spawn(mut command: Command) -> Self {
        Self(Process::with_input(command.process_group(0)))
    }

    fn line(&self) -> String {
        self.0.line()
    }

    /// A process id that the script prints.
    fn process(&self) -> Pid {
        Pid::from_raw(self.line().parse().unwrap())
    }

    fn press_enter(&mut self) {
        self.0.say("");
    }

    fn id(&self) -> Pid {
        Pid::from_raw(self.0.child.id().cast_signed())
    }

    fn signal(&self, signal: Signal) {
        self.0.signal(signal);
    }

    /// Waits until all processes have ended: exit status, remaining output, and standard error.
    fn end(self) -> (Option<i32>, Vec<String>, String) {
        self.0.end()
    }

    fn status(self) -> Option<i32> {
        self.end().0
    }
}

/// The exit status of a single attempt to take the lock.
fn try_lock(node: &Node) -> Option<i32> {
    Holder::start(node, &["--wait", "0s"], "true").status()
}

/// Waits for the lock, and fails if a process of the previous holder still exists then.
fn successor(node: &Node, previous: Pid) -> Holder {
    Holder::start(node, &[], &format!("! kill -0 {previous}"))
}

#[test]
fn a_locked_key_is_absent_until_its_holder_sets_it_and_then_stays() {
    let mut node = Node::start_chord(&[]);
    let mut holder = Holder::start(&node, &[], "echo held; read line");
    assert_eq!(holder.line(), "held");
    assert!(node.ask("get job")["value"].is_null());
    assert_eq!(node.ask("items")["items"], serde_json::json!([]));
    node.ask("set job 5");
    holder.press_enter();
    assert_eq!(holder.status(), Some(0));
    assert_eq!(node.ask("get job")["value"], "5");
}

#[test]
fn exit_statuses_are_those_of_a_shell_and_each_releases_the_lock() {
    let node = Node::start_chord(&[]);
    let cases: [(&[&str], i32); 5] = [
        (&["sh", "-c", "exit 42"], 42),
        (&["sh", "-c", "kill -KILL $$"], 137),
        (&["./missing"], 127),
        (&["/"], 126),
        (&["true"], 0),
    ];
    for (command, expected) in cases {
        let lock = node.command(&[&["lock", "job", "--wait", "0s", "--"], command].concat());
        let (status, _, errors) = Holder::spawn(lock).end();
        assert_eq!(status, Some(expected), "{command:?}: {errors}");
        assert_eq!(errors.contains("cannot run"), matches!(expected, 126 | 127), "{errors}");
    }
}

#[test]
fn holders_on_all_nodes_get_rising_tokens() {
    let (one, two) = Node::chord_pair();
    let token = |node| Holder::start(node, &[], "echo $RS2P_LOCK_TOKEN").line().parse().unwrap();
    let tokens: [u64; 4] = [&one, &one, &two, &one].map(token);
    assert!(tokens.is_sorted_by(|earlier, later| earlier < later), "{tokens:?}");
}

#[test]
fn a_chord_ring_grants_a_lock_to_one_command_at_a_time() {
    let nodes = Node::chord_ring(2);
    let mut holder = Holder::start(&nodes[0], &[], "echo $RS2P_LOCK_TOKEN; read line");
    let first: u64 = holder.line().parse().unwrap();
    assert_eq!([&nodes[0], &nodes[1]].map(try_lock), [Some(7); 2]);
    let waiter = Holder::start(&nodes[1], &[], "echo $RS2P_LOCK_TOKEN");
    holder.press_enter();
    assert!(waiter.line().parse::<u64>().unwrap() > first);
    assert_eq!(holder.status(), Some(0));
}

#[test]
fn a_bounded_wait_for_a_held_lock_ends_with_status_7() {
    let (one, two) = Node::chord_pair();
    let mut holder = Holder::start(&one, &[], "echo held; read line");
    holder.line();
    assert_eq!([&one, &two].map(try_lock), [Some(7); 2]);
    let (status, lines, errors) = Holder::start(&two, &["--wait", "50ms"], "echo ran").end();
    assert_eq!((status, lines.len()), (Some(7), 0));
    assert!(errors.contains("not free within 50ms"), "{errors}");
    holder.press_enter();
    assert_eq!(holder.status(), Some(0));
    assert_eq!(try_lock(&one), Some(0));
}

#[test]
fn the_command_can_write_its_key_and_take_another_lock() {
    let mut node = Node::start_chord(&[]);
    node.ask("set job old");
    let rs2p = env!("CARGO_BIN_EXE_rs2p");
    let script = format!("'{rs2p}' set job new && '{rs2p}' lock other -- echo inner");
    assert_eq!(
        Holder::start(&node, &[], &script).end(),
        (Some(0), vec!["inner".into()], "".into())
    );
    assert_eq!(node.ask("get job")["value"], "new");
}

#[test]
fn a_node_without_locks_names_the_remedy() {
    for node in [Node::start(&[]), Node::start_sync(&[])] {
        let (status, lines, errors) = Holder::start(&node, &[], "echo ran").end();
        assert!(status == Some(2) && lines.is_empty() && errors.contains("rs2p chord"), "{errors}");
    }
}
