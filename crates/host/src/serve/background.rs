//! Commands that go on in the background, so that others can be given meanwhile.

use std::collections::BTreeMap;
use std::time::Duration;

use rs2p_control::error::ErrorKind;
use rs2p_control::output::Output;
use tokio::task::{AbortHandle, Id, JoinSet};

/// What goes on, and the lines that it was given in.
#[derive(Default)]
pub(crate) struct Background {
    tasks: JoinSet<Output>,
    running: BTreeMap<Id, Running>,
    last: u64,
}

struct Running {
    number: u64,
    line: String,
    handle: AbortHandle,
    /// Whether somebody wanted it to end.
    cancelled: bool,
}

/// The end of a command.
pub(crate) struct Ended {
    /// By which it was known.
    pub number: u64,
    /// What it answers.
    pub output: Output,
}

impl Background {
    /// A number for the next one.
    pub(crate) fn number(&mut self) -> u64 {
        self.last += 1;
        self.last
    }

    pub(crate) fn spawn(
        &mut self,
        number: u64,
        line: String,
        task: impl Future<Output = Output> + Send + 'static,
    ) {
        let handle = self.tasks.spawn(task);
        self.running.insert(handle.id(), Running { number, line, handle, cancelled: false });
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.tasks.is_empty()
    }

    pub(crate) fn has_room(&self) -> bool {
        self.tasks.len() < MOST
    }

    /// Stops all of it; [`next`](Self::next) tells of each. How many there were.
    pub(crate) fn cancel(&mut self) -> usize {
        for running in self.running.values_mut() {
            running.cancelled = true;
            running.handle.abort();
        }
        self.running.len()
    }

    /// The next one that ends; never, as long as there is none. Cancel safe.
    pub(crate) async fn next(&mut self) -> Ended {
        let Some(ended) = self.tasks.join_next_with_id().await else {
            return std::future::pending().await;
        };
        let (id, output) = match ended {
            Ok((id, output)) => (id, Some(output)),
            Err(error) => (error.id(), None),
        };
        let Some(Running { number, line, cancelled, .. }) = self.running.remove(&id) else {
            // Each task is written down when it starts.
            return std::future::pending().await;
        };
        let reason = if cancelled { CANCELLED } else { "the command failed without an answer" };
        Ended {
            number,
            output: output.unwrap_or_else(|| Output::error(reason, ErrorKind::Failed, &line)),
        }
    }
}

const CANCELLED: &str = "stopped before it was done; give the command again to go on";

/// Commands in the background, at most. Beyond that no line is read until one has ended.
const MOST: usize = 64;

/// How long `quit` in a script waits for them.
pub(crate) const LAST_WAIT: Duration = Duration::from_secs(10);
