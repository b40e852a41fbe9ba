//! Signals to `rs2p lock`, and nodes that fail under it.

use nix::sys::signal::{Signal, kill, killpg};

use super::{Holder, successor, try_lock};
use crate::node::Node;

/// Prints the id of a background process that ignores SIGTERM.
pub(super) const STUBBORN: &str = "sh -c 'trap \"\" TERM; echo $$; exec sleep 600' & wait";

/// Long enough for a busy machine to start a command, and shorter than the default of `--kill-after`.
const LEASE: [&str; 2] = ["--lease", "8s"];

#[test]
fn signals_reach_the_command_which_keeps_the_lock() {
    use Signal::{SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};
    let node = Node::start_chord(&[]);
    let script =
        "for s in INT HUP QUIT USR1 USR2 TERM; do trap \"echo SIG$s\" $s; done; ulimit -c 0
                  echo held; until [ -e done ]; do sleep 0.05; done";
    let holder = Holder::start(&node, &["--kill-after", "10m"], script);
    holder.line();
    // A test that runs in the background of a script, or under nohup, inherits ignored signals.
    let is_heeded = |signal: &Signal| {
        let script = format!("trap 'exit 0' {0}; kill -{0} $$; exit 1", *signal as i32);
        std::process::Command::new("sh").args(["-c", &script]).status().unwrap().success()
    };
    for signal in [SIGINT, SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2, SIGTERM].into_iter().filter(is_heeded)
    {
        holder.signal(signal);
        assert_eq!(holder.line(), signal.as_str());
    }
    assert_eq!(try_lock(&node), Some(7));
    std::fs::write(node.directory().join("done"), "").unwrap();
    assert_eq!(holder.status(), Some(0));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_ring_without_a_majority_does_not_prolong_the_wait() {
    let mut ring =
        Node::chord_ring_with(2, &["--memory", "--partition", "consistency", "--timeout", "1h"]);
    assert_eq!(Holder::start(&ring[0], &[], "true").status(), Some(0));
    ring.pop().unwrap().kill();
    for wait in ["0s", "2s"] {
        let (status, lines, errors) = Holder::start(&ring[0], &["--wait", wait], "echo ran").end();
        assert!(status != Some(0) && lines.is_empty() && errors.contains("majority"), "{errors}");
    }
    assert_eq!(ring[0].ask("lock_acquire job 1h")["kind"], "timeout");
}

#[test]
fn sigterm_is_followed_by_sigkill_and_only_then_by_the_release() {
    let node = Node::start_chord(&[]);
    let holder = Holder::start(&node, &["--kill-after", "300ms", "--lease", "1h"], STUBBORN);
    let next = successor(&node, holder.process());
    holder.signal(Signal::SIGTERM);
    assert_eq!((holder.status(), next.status()), (Some(143), Some(0)));
}

#[test]
fn sigkill_to_the_whole_job_ends_the_command_and_releases_the_lock() {
    let node = Node::start_chord(&[]);
    let holder = Holder::start(&node, &["--kill-after", "300ms", "--lease", "1h"], STUBBORN);
    let next = successor(&node, holder.process());
    killpg(holder.id(), Signal::SIGKILL).unwrap();
    assert_eq!((holder.status(), next.status()), (None, Some(0)));
}

#[test]
fn a_lost_lock_ends_the_command_although_rs2p_lock_is_stopped() {
    let (one, two) = Node::chord_pair();
    let script =
        "trap 'echo cleanup; exit' TERM; echo $RS2P_LOCK_TOKEN; while :; do sleep 0.05; done";
    let holder = Holder::start(&one, &LEASE, script);
    let token = holder.line();
    holder.signal(Signal::SIGSTOP);
    assert_eq!(try_lock(&two), Some(7));
    assert!(two.command(&["lock_release", "job", &token]).status().unwrap().success());
    assert_eq!(holder.line(), "cleanup");
    holder.signal(Signal::SIGCONT);
    let (status, _, errors) = holder.end();
    assert!(status == Some(7) && errors.contains("was lost"), "{status:?}: {errors}");
}

#[test]
fn background_processes_keep_the_lock_after_the_command_has_ended() {
    let node = Node::start_chord(&[]);
    let script =
        "exec 3<&0; (while kill -0 $$; do sleep 0.05; done; echo alone; read line <&3) & exit 5";
    let mut holder = Holder::start(&node, &[], script);
    assert_eq!(holder.line(), "alone");
    assert_eq!(try_lock(&node), Some(7));
    holder.press_enter();
    assert_eq!((holder.status(), try_lock(&node)), (Some(5), Some(0)));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn the_command_ends_before_the_lease_of_a_node_that_stops_is_killed_or_hangs() {
    let fault = |signal| {
        let ring = Node::chord_ring(3);
        let (one, two) = (&ring[0], &ring[1]);
        let holder = Holder::start(one, &LEASE, STUBBORN);
        let next = successor(two, holder.process());
        one.signal(signal);
        let (status, _, errors) = holder.end();
        assert!(status == Some(7) && errors.contains("was lost"), "{signal}: {errors}");
        if signal == Signal::SIGSTOP {
            one.signal(Signal::SIGCONT);
        }
        assert_eq!(next.status(), Some(0), "{signal}");
    };
    std::thread::scope(|scope| {
        for signal in [Signal::SIGTERM, Signal::SIGKILL, Signal::SIGSTOP] {
            scope.spawn(move || fault(signal));
        }
    });
}

#[test]
fn a_restarted_node_does_not_grant_a_lock_whose_command_still_runs() {
    let restart = |signal| {
        let arguments = ["chord", "--name", "one"];
        let home = std::rc::Rc::new(tempfile::TempDir::new().unwrap());
        let start = || Node::run_in(home.clone(), &arguments);
        let node = start();
        let holder = Holder::start(&node, &["--lease", "1h", "--kill-after", "10m"], STUBBORN);
        let process = holder.process();
        node.signal(signal);
        node.end();
        let node = start();
        let attempt = try_lock(&node);
        kill(process, Signal::SIGKILL).unwrap();
        assert_eq!((attempt, holder.status()), (Some(7), Some(7)), "{signal}");
    };
    [Signal::SIGTERM, Signal::SIGKILL].into_iter().for_each(restart);
}
