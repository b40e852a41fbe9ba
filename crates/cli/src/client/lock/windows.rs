//! The command and all that it starts, on Windows: a job object, whose processes end with this one.
//!
//! Windows has no signal that asks a process to end, so a job that has to end is killed at once.

use std::io;
use std::mem::ManuallyDrop;
use std::process::{Child, Command};

use rs2p_host::streams::signals::{Signal, Signals};
use win32job::ExtendedLimitInfo;

pub(super) struct Job {
    /// This process belongs to it, and would end if it were closed.
    object: ManuallyDrop<win32job::Job>,
    command: Child,
    status: Option<u8>,
    is_interrupted: bool,
    is_killed: bool,
}

impl Job {
    pub(super) fn start(command: &mut Command, _: &Requests) -> io::Result<Self> {
        let mut limits = ExtendedLimitInfo::new();
        limits.limit_kill_on_job_close();
        let object = ManuallyDrop::new(win32job::Job::create_with_limit_info(&limits)?);
        // So the command is a member from its first instruction.
        object.assign_current_process()?;
        let command = command.spawn()?;
        Ok(Self { object, command, status: None, is_interrupted: false, is_killed: false })
    }

    /// Returns the exit status of the command once all processes of the job have ended, or once
    /// this process has to exit in order to end them.
    pub(super) fn poll(&mut self) -> Option<u8> {
        if let Ok(Some(status)) = self.command.try_wait() {
            self.status = Some(status.code().and_then(|it| u8::try_from(it).ok()).unwrap_or(1));
        }
        self.status.filter(|_| self.is_killed || self.is_gone())
    }

    /// Whether nothing is left of the job.
    pub(super) fn is_gone(&self) -> bool {
        self.object.query_process_id_list().is_ok_and(|processes| processes.len() <= 1)
    }

    /// Whether the command has ended, and processes that it has started have not.
    pub(super) fn lingers(&self) -> bool {
        self.status.is_some()
    }

    /// Whether Ctrl-C has ended the command, so that the rest of the job has to end as well.
    pub(super) fn is_aborted(&self) -> bool {
        self.status.is_some() && self.is_interrupted
    }

    /// The console has sent Ctrl-C to the command, too.
    pub(super) fn handle(&mut self, request: Request) {
        self.is_interrupted |= matches!(request, Request::Interrupt);
    }

    pub(super) fn terminate(&mut self) {
        self.kill();
    }

    pub(super) fn kill(&mut self) {
        self.is_killed = true;
        // It may have ended.
        let _ = self.command.kill();
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Request {
    /// End the command: the console closes, or the system shuts down.
    End,
    Interrupt,
}

pub(super) struct Requests(Signals);

impl Requests {
    pub(super) fn new() -> io::Result<Self> {
        Signals::new().map(Self)
    }

    pub(super) fn is_suspended(&self) -> bool {
        false
    }

    /// Cancel safe.
    pub(super) async fn next(&mut self) -> Request {
        match self.0.next().await {
            Signal::Interrupt => Request::Interrupt,
            Signal::Terminate => Request::End,
        }
    }

    /// Before the command runs: waits for a request to exit, and returns the status. Cancel safe.
    pub(super) async fn interruption(&mut self) -> Option<u8> {
        Some(match self.next().await {
            Request::Interrupt => 130,
            Request::End => 143,
        })
    }
}
