//! The handle of a host's task, which notices an error that nobody reads.

use std::fmt::{self, Debug};
use std::panic::Location;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::thread;

use parking_lot::Mutex;
use tokio::task::{JoinError, JoinHandle};

use super::process::Process;
use super::world::Failure;

/// A task of [`Host::spawn`](super::Host::spawn). Await it for its result, as tokio's `JoinHandle`.
///
/// The task goes on if this handle is dropped. If it returns an `Err` that nobody awaits, the test fails.
pub struct Task<T> {
    pub(super) handle: JoinHandle<T>,
    pub(super) unread: Arc<Unread>,
}

impl<T> Task<T> {
    /// Ends the task at its next `await`.
    pub fn abort(&self) {
        self.handle.abort();
    }

    /// Whether the task has returned, panicked or been ended.
    #[must_use]
    pub fn is_finished(&self) -> bool {
        self.handle.is_finished()
    }
}

impl<T> Future for Task<T> {
    type Output = Result<T, JoinError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let result = ready!(Pin::new(&mut self.handle).poll(cx));
        *self.unread.error.lock() = None;
        Poll::Ready(result)
    }
}

impl<T> Debug for Task<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Task").field(&self.unread.process).finish()
    }
}

/// The error of a task, until it is read. The task and its handle share it, and the later of them fails the test.
pub(super) struct Unread {
    process: Arc<Process>,
    spawned_at: &'static Location<'static>,
    error: Mutex<Option<String>>,
}

impl Unread {
    #[track_caller]
    pub(super) fn new(process: Arc<Process>) -> Self {
        Self { process, spawned_at: Location::caller(), error: Mutex::default() }
    }

    pub(super) fn on_return(&self, output: &impl Debug) {
        // A task can return any type. Generic code can tell an `Err` from the others only by its text.
        let output = format!("{output:?}");
        if output.starts_with("Err(") {
            let Self { process, spawned_at, .. } = self;
            *self.error.lock() = Some(format!(
                "{process} the task from {spawned_at} returned {output}\nIf the test expects this error, await the task."
            ));
        }
    }
}

impl Drop for Unread {
    fn drop(&mut self) {
        // The panic of the handle's owner has its own report.
        if let Some(text) = self.error.get_mut().take()
            && !thread::panicking()
        {
            self.process.world.fail(Failure { text, location: None });
        }
    }
}
