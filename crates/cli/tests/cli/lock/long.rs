//! A thousand rounds among three nodes with a key and stores, while holders and nodes fail.
//!
//! Each command takes a lock of the operating system, which lasts until the last of its processes has
//! ended. So any overlap is noticed, however short it is.

use std::process::Command;
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{fs, thread};

use nix::sys::signal::{Signal, kill, killpg};
use rs2p_testkit::until;
use tempfile::TempDir;

use super::Holder;
use super::faults::STUBBORN;
use crate::node::{Node, reserved_address, rs2p};

#[derive(Clone, Copy, Debug)]
enum Fault {
    Holder(Signal),
    Supervisor(Signal),
    /// Of the holder's node.
    Node(Signal),
    /// Of a node that only waits, or is taking its turn.
    AnyNode(Signal),
}

const FAULTS: [Fault; 13] = [
    Fault::Holder(Signal::SIGTERM),
    Fault::Node(Signal::SIGTERM),
    Fault::Holder(Signal::SIGKILL),
    Fault::AnyNode(Signal::SIGKILL),
    Fault::Holder(Signal::SIGUSR1),
    Fault::Node(Signal::SIGKILL),
    Fault::Holder(Signal::SIGSTOP),
    Fault::AnyNode(Signal::SIGSTOP),
    Fault::Supervisor(Signal::SIGSTOP),
    Fault::Node(Signal::SIGSTOP),
    Fault::Holder(Signal::SIGTSTP),
    Fault::AnyNode(Signal::SIGTERM),
    Fault::Supervisor(Signal::SIGKILL),
];

const NODES: usize = 3;
const ROUNDS: usize = 1_000;
const LEASE: Duration = Duration::from_secs(3);

const ENTER: &str = "exec 9>>mutex; flock -n 9 || echo overlap >>log; echo $RS2P_LOCK_TOKEN >>log";

#[test]
#[ignore = "slow: cargo xtask ci long runs it"]
fn a_thousand_rounds_with_signals_restarts_and_pauses_never_overlap() {
    let home = Rc::new(TempDir::new().unwrap());
    let directory: &TempDir = &home;
    assert!(rs2p(directory, &["network", "new", "key"]).output().unwrap().status.success());
    let addresses = [(); NODES].map(|()| reserved_address().to_string());
    let start = |index: usize| {
        let name = index.to_string();
        let mut arguments =
            vec!["chord", "--name", &name, "--key", "key", "--listen", &addresses[index]];
        let others = addresses.iter().filter(|it| **it != addresses[index]);
        arguments.extend(others.flat_map(|it| ["--connect", it]));
        Node::run_in(home.clone(), &arguments)
    };
    let mut nodes: Vec<_> = (0..NODES).map(start).collect();
    rs2p_testkit::run(&mut rs2p(directory, &["init", "--node", "0", "--wait", "1m"]));
    await_peers(&mut nodes);
    let log = || fs::read_to_string(directory.path().join("log")).unwrap_or_default();
    let is_done = AtomicBool::new(false);
    thread::scope(|scope| {
        // Also after a panic.
        let _done = SetOnDrop(&is_done);
        for index in 0..NODES {
            let is_done = &is_done;
            scope.spawn(move || work(directory, index, is_done));
        }
        // Each fault comes twice, on different nodes.
        let steps = FAULTS.len() * 2;
        for step in 0..steps {
            let (fault, index) = (FAULTS[step % FAULTS.len()], step % NODES);
            let holder = inject(fault, directory, index, &nodes[index]);
            if let Fault::Node(signal) | Fault::AnyNode(signal) = fault
                && signal != Signal::SIGSTOP
            {
                nodes.remove(index).end();
                nodes.insert(index, start(index));
            }
            if let Some(holder) = holder {
                let (status, _, errors) = holder.end();
                assert_ne!(status, Some(0), "{fault:?}: {errors}");
            }
            // Two faults at a time would leave no majority.
            await_peers(&mut nodes);
            let rounds = (log().lines().count() + NODES).max(ROUNDS * (step + 1) / steps);
            until(&format!("round {rounds}, after {fault:?}"), || log().lines().count() >= rounds);
            check(&log(), fault);
        }
    });
    check(&log(), FAULTS[FAULTS.len() - 1]);
    println!("{} rounds", log().lines().count());
}

/// Takes the lock again and again.
fn work(directory: &TempDir, index: usize, is_done: &AtomicBool) {
    while !is_done.load(Ordering::SeqCst) {
        let output = lock(directory, index, "sleep 0.005").output().unwrap();
        match output.status.code() {
            Some(0) => {}
            // The node is down, or the lock was lost or not free.
            Some(3 | 7) => thread::sleep(Duration::from_millis(100)),
            _ => panic!("{output:?}"),
        }
    }
}

/// Returns the holder that the fault has to end.
fn inject(fault: Fault, directory: &TempDir, index: usize, node: &Node) -> Option<Holder> {
    let mut victim = None;
    until("a holder", || {
        if !matches!(fault, Fault::AnyNode(_)) {
            let holder = Holder::spawn(lock(directory, index, &format!("echo $PPID; {STUBBORN}")));
            let supervisor =
                holder.0.next_line().zip(holder.0.next_line()).map(|it| it.0.parse().unwrap());
            victim = supervisor.map(|id| (holder, nix::unistd::Pid::from_raw(id)));
        }
        victim.is_some() || matches!(fault, Fault::AnyNode(_))
    });
    // On a busy machine, a holder can have lost its lock and ended by itself.
    match (fault, &victim) {
        (Fault::Node(signal) | Fault::AnyNode(signal), _) => {
            node.signal(signal);
            if signal == Signal::SIGSTOP {
                thread::sleep(LEASE + LEASE / 3);
                node.signal(Signal::SIGCONT);
            }
        }
        (Fault::Holder(signal), Some((holder, _))) => {
            let _ = killpg(holder.id(), signal);
            if matches!(signal, Signal::SIGSTOP | Signal::SIGTSTP) {
                thread::sleep(LEASE + LEASE / 3);
                [Signal::SIGTERM, Signal::SIGCONT].into_iter().for_each(|it| holder.signal(it));
            }
        }
        (Fault::Supervisor(signal), Some((holder, supervisor))) => {
            let _ = kill(*supervisor, signal);
            holder.signal(Signal::SIGTERM);
        }
        (_, None) => {}
    }
    victim.map(|(holder, _)| holder)
}

fn lock(directory: &TempDir, index: usize, script: &str) -> Command {
    let (name, lease) = (index.to_string(), format!("{}s", LEASE.as_secs()));
    let mut command = rs2p(directory, &["lock", "job", "-n", &name, "--lease", &lease]);
    command.args(["--wait", "20s", "--kill-after", "1s"]);
    command.args(["--", "sh", "-c", &format!("{ENTER}; {script}")]);
    command
}

fn check(log: &str, fault: Fault) {
    let mut last = 0;
    // The last line may still be written.
    for (round, line) in
        log.split_inclusive('\n').filter_map(|it| it.strip_suffix('\n')).enumerate()
    {
        let token: u64 =
            line.parse().unwrap_or_else(|_| panic!("round {round}, after {fault:?}: {line}"));
        assert!(token > last, "round {round}, after {fault:?}: token {token} follows {last}");
        last = token;
    }
}

fn await_peers(nodes: &mut [Node]) {
    for node in nodes {
        node.await_replicas(NODES);
        node.ask_until("health", |it| it["ready"] == true);
    }
}

struct SetOnDrop<'a>(&'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::SeqCst);
    }
}
