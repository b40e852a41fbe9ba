//! What the supervisor is asked to do: by signals, and by the end of the wrapper.

use std::future::poll_fn;
use std::io;
use std::task::Poll;

use nix::sys::signal::{SigSet, Signal};
use nix::unistd::{Pid, getpgid, getppid};
use rs2p_host::streams::signals::ignored_signals;
use tokio::signal::unix::{self, SignalKind};
use tokio::time::timeout;

use super::TICK;
use super::wrapper::FORWARDED;

#[derive(Clone, Copy, Debug)]
pub(super) enum Request {
    /// End the command: SIGTERM has come, or the wrapper is gone.
    End,
    Signal(Signal),
}

pub(super) struct Requests {
    signals: Vec<(Signal, unix::Signal)>,
    /// Nothing once its end has been reported.
    wrapper: Option<Pid>,
    /// The wrapper's process group.
    caller: Pid,
    is_suspended: bool,
}

impl Requests {
    pub(super) fn new(wrapper: Pid) -> io::Result<Self> {
        // Under `nohup`, the command has to inherit that SIGHUP is ignored. A handler would undo it.
        let ignored = ignored_signals().unwrap_or(0);
        let wanted = FORWARDED.into_iter().filter(|it| ignored >> (*it as i32 - 1) & 1 == 0);
        let signals = wanted
            .chain([Signal::SIGCHLD])
            .map(|it| Ok((it, unix::signal(SignalKind::from_raw(it as i32))?)))
            .collect::<io::Result<_>>()?;
        SigSet::from_iter(FORWARDED).thread_unblock()?;
        // This process is never in the foreground, but prints errors and lends the terminal.
        SigSet::from(Signal::SIGTTOU).thread_block()?;
        let caller = getpgid(Some(wrapper))?;
        Ok(Self { signals, wrapper: Some(wrapper), caller, is_suspended: false })
    }

    /// The process group of the user's job.
    pub(super) fn caller(&self) -> Pid {
        self.caller
    }

    /// Whether the user has suspended the job, as with Ctrl-Z.
    pub(super) fn is_suspended(&self) -> bool {
        self.is_suspended
    }

    /// Cancel safe.
    pub(super) async fn next(&mut self) -> Request {
        loop {
            if self.wrapper.take_if(|wrapper| *wrapper != getppid()).is_some() {
                return Request::End;
            }
            let signal = poll_fn(|cx| {
                let mut signals = self.signals.iter_mut();
                let came =
                    signals.find_map(|(it, came)| came.poll_recv(cx).is_ready().then_some(*it));
                came.map_or(Poll::Pending, Poll::Ready)
            });
            let Ok(signal) = timeout(TICK, signal).await else { continue };
            match signal {
                Signal::SIGTERM => return Request::End,
                Signal::SIGTSTP => self.is_suspended = true,
                Signal::SIGCONT => self.is_suspended = false,
                _ => {}
            }
            return Request::Signal(signal);
        }
    }

    /// Before the command runs: waits for a request to exit, and returns the status. Returns nothing
    /// when the job is suspended or continued. Cancel safe.
    pub(super) async fn interruption(&mut self) -> Option<u8> {
        let was_suspended = self.is_suspended;
        while self.is_suspended == was_suspended {
            match self.next().await {
                Request::End => return Some(128 + Signal::SIGTERM as u8),
                Request::Signal(
                    Signal::SIGCHLD | Signal::SIGWINCH | Signal::SIGTSTP | Signal::SIGCONT,
                ) => {}
                Request::Signal(signal) => return Some(128 + signal as u8),
            }
        }
        None
    }
}
