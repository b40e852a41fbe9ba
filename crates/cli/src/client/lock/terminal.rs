//! The controlling terminal, which only one process group at a time can read.

use std::fs::File;

use nix::sys::signal::killpg;
use nix::unistd::{Pid, tcgetpgrp, tcsetpgrp};

/// The terminal of the user's job, if it has one. To change its foreground group from the
/// background, a thread must block SIGTTOU.
pub(super) struct Terminal {
    device: Option<File>,
    /// The process group of the user's job.
    caller: Pid,
    borrower: Option<Pid>,
}

impl Terminal {
    pub(super) fn open(caller: Pid) -> Self {
        Self { device: File::open("/dev/tty").ok(), caller, borrower: None }
    }

    /// Whether the user's job is in the foreground.
    pub(super) fn is_with_caller(&self) -> bool {
        self.foreground() == Some(self.caller)
    }

    /// Moves a group to the foreground if the user's job is there. Returns whether the group is there.
    pub(super) fn lend(&mut self, group: Pid) -> bool {
        if self.is_with_caller() {
            self.set_foreground(group);
        }
        self.borrower = self.foreground().filter(|it| *it == group);
        self.borrower.is_some()
    }

    /// Returns the terminal to the user's job, unless a shell has taken it meanwhile. Returns whether
    /// it was lent until now.
    pub(super) fn take_back(&mut self) -> bool {
        let Some((borrower, foreground)) = self.borrower.take().zip(self.foreground()) else {
            return false;
        };
        // The borrower may have passed it on, to a group that has ended.
        let was_lent = foreground == borrower || killpg(foreground, None).is_err();
        if was_lent {
            self.set_foreground(self.caller);
        }
        was_lent
    }

    fn foreground(&self) -> Option<Pid> {
        tcgetpgrp(self.device.as_ref()?).ok()
    }

    fn set_foreground(&self, group: Pid) {
        if let Some(device) = &self.device {
            // The group or the terminal can be gone.
            let _ = tcsetpgrp(device, group);
        }
    }
}
