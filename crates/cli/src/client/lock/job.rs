//! The command and all that it starts, on Unix: a process group, with job control as in a shell.

use std::io::{self, IsTerminal as _};
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Child, Command};

use nix::errno::Errno;
use nix::sys::signal::{SigSet, Signal, kill, killpg};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{Pid, getpid, getsid};

use super::descendants::{self, Process};
use super::requests::{Request, Requests};
use super::terminal::Terminal;
use super::wrapper::WRAPPER;

pub(super) struct Job {
    command: Child,
    /// The id of the command, and of its process group.
    group: Pid,
    /// Whether the group was found empty. Its id can then become that of another.
    is_group_gone: bool,
    /// The exit status of the command, as a shell reports it.
    status: Option<u8>,
    caller: Pid,
    terminal: Terminal,
    wants_terminal: bool,
    /// Whether it was sent a signal that usually ends a program, or has died of one.
    is_interrupted: bool,
    is_terminated: bool,
    /// A process that was running at the last look, which saves a search.
    survivor: Option<Pid>,
}

impl Job {
    pub(super) fn start(command: &mut Command, requests: &Requests) -> io::Result<Self> {
        descendants::adopt_orphans();
        // The command would inherit the mask.
        let background_output = SigSet::from(Signal::SIGTTOU);
        background_output.thread_unblock()?;
        let command = command.env_remove(WRAPPER).process_group(0).spawn();
        let _ = background_output.thread_block();
        let command = command?;
        let mut job = Self {
            group: Pid::from_raw(command.id().cast_signed()),
            command,
            is_group_gone: false,
            status: None,
            caller: requests.caller(),
            terminal: Terminal::open(requests.caller()),
            // In a pipeline, a pager may need it. The command then gets it when it asks.
            wants_terminal: io::stdin().is_terminal() && io::stdout().is_terminal(),
            is_interrupted: false,
            is_terminated: false,
            survivor: None,
        };
        if job.wants_terminal {
            job.resume();
        }
        Ok(job)
    }

    /// Returns the exit status of the command once all processes of the job have ended.
    pub(super) fn poll(&mut self) -> Option<u8> {
        let has_children = self.reap();
        let status = self.status?;
        self.is_group_gone |= killpg(self.group, None) == Err(Errno::ESRCH);
        let is_running = if has_children { self.has_survivor() } else { !self.is_group_gone };
        (!is_running).then_some(status)
    }

    /// Whether nothing is left of the job, once [`poll`](Self::poll) has returned its status.
    pub(super) fn is_gone(&self) -> bool {
        self.status.is_some()
    }

    /// Whether the command has ended, and processes that it has started have not.
    pub(super) fn lingers(&self) -> bool {
        self.status.is_some()
    }

    /// Whether a signal has ended the command, so that the rest of the job has to end as well.
    pub(super) fn is_aborted(&self) -> bool {
        self.status.is_some() && self.is_interrupted
    }

    pub(super) fn handle(&mut self, request: Request) {
        let Request::Signal(signal) = request else { return };
        match signal {
            Signal::SIGCHLD => return,
            Signal::SIGCONT => return self.resume(),
            Signal::SIGTSTP => drop(self.terminal.take_back()),
            Signal::SIGINT | Signal::SIGHUP | Signal::SIGQUIT => self.is_interrupted = true,
            _ => {}
        }
        self.signal_group(signal);
    }

    pub(super) fn terminate(&mut self) {
        self.is_terminated = true;
        // A stopped process handles no signal.
        self.signal_all(&[Signal::SIGTERM, Signal::SIGCONT]);
    }

    pub(super) fn kill(&mut self) {
        self.signal_all(&[Signal::SIGKILL]);
    }

    fn signal_all(&self, signals: &[Signal]) {
        // The group first: the search takes time.
        signals.iter().for_each(|signal| self.signal_group(*signal));
        for process in descendants::all().iter().filter(|it| it.group != self.group) {
            for signal in signals {
                let _ = kill(process.id, *signal);
            }
        }
    }

    fn signal_group(&self, signal: Signal) {
        if !self.is_group_gone {
            // Processes of another user cannot be ended. The lock is not released before they end.
            let _ = killpg(self.group, signal);
        }
    }

    /// Collects the children that have ended or stopped. Returns whether any are left.
    fn reap(&mut self) -> bool {
        // nix cannot report an end by a real-time signal.
        if self.status.is_none() {
            match self.command.try_wait() {
                Ok(Some(status)) => self.on_end(status.code(), status.signal()),
                Ok(None) => {}
                Err(_) => self.on_end(None, None),
            }
        }
        loop {
            match waitpid(None, Some(WaitPidFlag::WNOHANG | WaitPidFlag::WUNTRACED)) {
                Ok(WaitStatus::StillAlive) => return true,
                Ok(status) if self.status.is_some() || status.pid() != Some(self.group) => {}
                Ok(WaitStatus::Exited(_, code)) => self.on_end(Some(code), None),
                Ok(WaitStatus::Signaled(_, signal, _)) => self.on_end(None, Some(signal as i32)),
                Ok(WaitStatus::Stopped(_, signal)) => self.on_stop(signal),
                Ok(_) | Err(Errno::EINTR | Errno::EINVAL) => {}
                Err(_) => return false,
            }
        }
    }

    fn on_end(&mut self, code: Option<i32>, signal: Option<i32>) {
        let status = code.or(signal.map(|signal| 128 + signal));
        self.status = Some(status.and_then(|it| u8::try_from(it).ok()).unwrap_or(1));
        self.wants_terminal = false;
        // Ctrl-C was meant for the script that has called `rs2p lock`, too.
        let is_ctrl_c = signal == Some(Signal::SIGINT as i32) && !self.is_interrupted;
        self.is_interrupted |= signal.is_some();
        if self.terminal.take_back() && is_ctrl_c {
            let _ = killpg(self.caller, Signal::SIGINT);
        }
    }

    /// Stops the user's job as well, so that its shell notices.
    fn on_stop(&mut self, signal: Signal) {
        if matches!(signal, Signal::SIGTTIN | Signal::SIGTTOU) {
            self.wants_terminal = true;
            if self.terminal.lend(self.group) {
                self.signal_group(Signal::SIGCONT);
            } else {
                let _ = killpg(self.caller, signal);
            }
        } else if self.terminal.take_back() {
            let _ = killpg(self.caller, Signal::SIGTSTP);
        }
    }

    fn resume(&mut self) {
        if self.wants_terminal {
            self.terminal.lend(self.group);
        }
        self.signal_group(Signal::SIGCONT);
    }

    /// Whether one of the remaining descendants belongs to the job. A daemon, which has a session of
    /// its own, does so only if the job has to be ended.
    fn has_survivor(&mut self) -> bool {
        let (session, me) = (getsid(None).ok(), getpid());
        let with_daemons = self.is_terminated || self.is_aborted();
        // A child that has ended during the search may have started one that the search missed.
        let counts = |it: &Process| {
            (with_daemons || Some(it.session) == session) && (!it.is_zombie || it.parent == me)
        };
        if self.survivor.and_then(Process::read).is_some_and(|it| counts(&it)) {
            return true;
        }
        let all = descendants::all();
        self.survivor = all.iter().find(|it| counts(it)).map(|it| it.id);
        // Children that cannot be seen may be running.
        self.survivor.is_some() || (all.is_empty() && !self.is_group_gone)
    }
}
