//! The process that the user has started: it runs the supervisor, and passes signals to it.
//!
//! The supervisor is this program with the same arguments, in a process group of its own, which a
//! signal to the user's job does not reach. Each of the two ends the command if the other is killed.

use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{env, thread};

use nix::errno::Errno;
use nix::sys::signal::{SigSet, Signal, kill, raise};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{Pid, getpgrp, getpid};
use rs2p_control::error::Error;
use tokio::signal::unix::{SignalKind, signal};

use super::descendants;
use super::terminal::Terminal;

/// The variable by which a supervisor knows that it is one, and of which process.
pub(super) const WRAPPER: &str = "RS2P_LOCK_WRAPPER";

/// The signals that reach the command. Of two that are pending, the first is handled first.
pub(super) const FORWARDED: [Signal; 9] = [
    Signal::SIGTERM,
    Signal::SIGINT,
    Signal::SIGHUP,
    Signal::SIGQUIT,
    Signal::SIGUSR1,
    Signal::SIGUSR2,
    Signal::SIGWINCH,
    Signal::SIGTSTP,
    Signal::SIGCONT,
];

/// The wrapper, if this process is a supervisor.
pub(super) fn of_this_process() -> Option<Pid> {
    let wrapper = env::var(WRAPPER).ok()?.parse().ok()?;
    #[cfg(target_os = "linux")]
    if let Ok(name) = std::ffi::CString::new(SUPERVISOR) {
        let _ = nix::sys::prctl::set_name(&name);
    }
    Some(Pid::from_raw(wrapper))
}

/// Runs the supervisor to its end, and returns its exit status. The process must have no other
/// thread yet, because that would receive the signals.
pub(super) fn run() -> Result<u8, Error> {
    // If the caller ignores SIGCHLD, the system discards exit statuses.
    let _children = signal(SignalKind::child()).map_err(Error::failed)?;
    // The supervisor inherits the mask, so it misses no signal while it starts.
    SigSet::from_iter(FORWARDED).thread_block().map_err(Error::failed)?;
    descendants::adopt_orphans();
    let supervisor = env::current_exe().and_then(|program| {
        Command::new(program)
            .arg0(SUPERVISOR)
            .args(env::args_os().skip(1))
            .env(WRAPPER, getpid().to_string())
            .process_group(0)
            .spawn()
    });
    let supervisor = supervisor.map_err(|error| {
        Error::failed(format!("cannot start the supervisor of the command: {error}"))
    })?;
    let supervisor = Pid::from_raw(supervisor.id().cast_signed());
    thread::Builder::new().spawn(move || forward(supervisor)).map_err(Error::failed)?;
    loop {
        match waitpid(supervisor, Some(WaitPidFlag::WUNTRACED)) {
            Ok(WaitStatus::Exited(_, status)) => {
                let status = u8::try_from(status).unwrap_or(1);
                if status == INTERRUPTED {
                    pass_on_ctrl_c();
                }
                return Ok(status);
            }
            // It has a deadline to keep.
            Ok(WaitStatus::Stopped(..)) => drop(kill(supervisor, Signal::SIGCONT)),
            Err(Errno::EINTR) => {}
            Ok(_) | Err(_) => return Err(kill_orphans()),
        }
    }
}

fn forward(supervisor: Pid) {
    let signals = SigSet::from_iter(FORWARDED);
    while let Ok(signal) = signals.wait() {
        WAS_INTERRUPTED.fetch_or(signal == Signal::SIGINT, Ordering::SeqCst);
        // It may have ended just now.
        let _ = kill(supervisor, signal);
        if signal == Signal::SIGTSTP {
            // Returns at once where no shell could continue this process.
            take_default_action(signal);
            let _ = kill(supervisor, Signal::SIGCONT);
        }
    }
}

/// A shell leaves a loop or a script only if its child has died of Ctrl-C.
fn pass_on_ctrl_c() {
    if WAS_INTERRUPTED.load(Ordering::SeqCst) && Terminal::open(getpgrp()).is_with_caller() {
        take_default_action(Signal::SIGINT);
    }
}

fn take_default_action(signal: Signal) {
    // These fail only for signals that do not exist.
    let only = SigSet::from(signal);
    let _ = raise(signal).and(only.thread_unblock()).and(only.thread_block());
}

/// Kills what a dead supervisor has left behind.
fn kill_orphans() -> Error {
    if !cfg!(target_os = "linux") {
        let text =
            "the supervisor of the command was killed: end the command before its lease ends";
        return Error::failed(text);
    }
    // Children in this group are older: the process had them before it became `rs2p`.
    let own = getpgrp();
    loop {
        let mut orphans = descendants::all();
        orphans.retain(|it| it.group != own && !it.is_zombie);
        let killed = orphans.iter().filter(|it| kill(it.id, Signal::SIGKILL).is_ok());
        if killed.count() == 0 {
            let text = "the supervisor of the command was killed, so the command was ended";
            return Error::failed(text);
        }
        thread::sleep(Duration::from_millis(10));
    }
}

static WAS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// The name of the process. It lacks "rs2p", so that killing all of that name leaves it to its work.
const SUPERVISOR: &str = "lock-supervisor";

const INTERRUPTED: u8 = 128 + Signal::SIGINT as u8;
