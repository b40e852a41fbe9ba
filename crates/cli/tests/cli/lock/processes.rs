//! What only Linux can supervise: processes outside the command's group, and the supervisor itself.

use std::process::Command;

use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use rs2p_testkit::through;

use super::faults::STUBBORN;
use super::{Holder, successor, try_lock};
use crate::node::Node;

#[test]
fn processes_that_left_the_group_end_with_an_aborted_command() {
    let node = Node::start_chord(&[]);
    let script = "(setsid sh -c 'echo $$; exec sleep 600' &); read line";
    let holder = Holder::start(&node, &[], script);
    let next = successor(&node, holder.process());
    holder.signal(Signal::SIGUSR1);
    assert_eq!((holder.status(), next.status()), (Some(128 + Signal::SIGUSR1 as i32), Some(0)));
}

#[test]
fn a_daemon_and_its_zombie_do_not_keep_the_lock_of_a_command_that_has_succeeded() {
    let node = Node::start_chord(&[]);
    // `true` stays in the command's group, and its parent never reaps it.
    let script = "(true & exec setsid sh -c 'echo $$; exec sleep 600 >&- 2>&-') &";
    let holder = Holder::start(&node, &[], script);
    let daemon = holder.process();
    assert_eq!((holder.status(), try_lock(&node)), (Some(0), Some(0)));
    kill(daemon, Signal::SIGKILL).unwrap();
}

#[test]
fn a_killed_supervisor_takes_the_command_with_it_and_releases_nothing() {
    let node = Node::start_chord(&[]);
    let holder = Holder::start(&node, &["--lease", "1h"], &format!("echo $PPID; {STUBBORN}"));
    let (supervisor, _) = (holder.process(), holder.process());
    kill(supervisor, Signal::SIGKILL).unwrap();
    let (status, _, errors) = holder.end();
    assert!(status == Some(1) && errors.contains("supervisor"), "{status:?}: {errors}");
    assert_eq!(try_lock(&node), Some(7));
}

#[test]
fn a_stopped_supervisor_and_a_stopped_command_are_continued_to_end_it() {
    let node = Node::start_chord(&[]);
    let holder = Holder::start(&node, &["--kill-after", "10m"], "echo $PPID; echo $$; read line");
    for process in [holder.process(), holder.process()] {
        kill(process, Signal::SIGSTOP).unwrap();
    }
    holder.signal(Signal::SIGTERM);
    assert_eq!(holder.status(), Some(143));
}

#[test]
fn a_suspended_job_keeps_its_lock_and_continues() {
    let node = Node::start_chord(&[]);
    let mut holder = Holder::start(&node, &[], "echo held; read line; echo done");
    holder.line();
    holder.signal(Signal::SIGTSTP);
    let stopped = waitpid(holder.id(), Some(WaitPidFlag::WUNTRACED));
    assert_eq!(stopped, Ok(WaitStatus::Stopped(holder.id(), Signal::SIGTSTP)));
    assert_eq!(try_lock(&node), Some(7));
    holder.signal(Signal::SIGCONT);
    holder.press_enter();
    assert_eq!((holder.line(), holder.status()), ("done".into(), Some(0)));
}

#[test]
fn a_command_under_nohup_ignores_a_hang_up() {
    let node = Node::start_chord(&[]);
    let lock = node.command(&["lock", "job", "--", "sh", "-c", "kill -HUP $$ $PPID; echo alive"]);
    let holder = Holder::spawn(through(Command::new("nohup"), &lock));
    assert_eq!((holder.line(), holder.status()), ("alive".into(), Some(0)));
}
