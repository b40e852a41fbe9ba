//! Work that blocks, and so leaves the state machine.

use std::fmt;

use rs2p_base::RequestId;

use crate::error::FetchError;
use crate::fetch::{Outcome, Step};
use crate::serve::{Read, ReadDone};

/// Reading, writing or hashing for [`Files`](crate::Files). Jobs can run in any order, and at the same time.
#[must_use = "a transfer waits for its job"]
pub struct Job(pub(crate) Work);

pub(crate) enum Work {
    Read(Read),
    Step(RequestId, Step),
}

/// The result of a [`Job`], for [`Files::on_done`](crate::Files::on_done).
#[must_use = "a transfer waits for the result of its job"]
pub struct Done(pub(crate) Finished);

pub(crate) enum Finished {
    Read(ReadDone),
    Step(RequestId, Result<Outcome, FetchError>),
}

impl Job {
    /// Does the work. It can block for as long as the disk takes.
    pub fn run(self) -> Done {
        Done(match self.0 {
            Work::Read(read) => Finished::Read(read.run()),
            Work::Step(request, step) => Finished::Step(request, step.run()),
        })
    }
}

impl fmt::Debug for Job {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Job").finish_non_exhaustive()
    }
}

impl fmt::Debug for Done {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Done").finish_non_exhaustive()
    }
}
