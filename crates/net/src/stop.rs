//! Why a node has stopped.

use std::any::Any;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rs2p_base::{ErrorKind, Retry, Retryable};
use thiserror::Error;

/// Why a node has stopped.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum StopCause {
    /// It was closed, or its last handle was dropped.
    #[error("it was closed")]
    Closed,
    /// Code that was changing the node has panicked, with this message: a protocol, or a closure with mutable access to
    /// one. The state can be half changed, so the node neither serves nor saves it.
    #[error("it has panicked: {0}")]
    Panicked(Arc<str>),
    /// The tokio runtime that ran its tasks has shut down.
    #[error("its tokio runtime has shut down: keep the runtime for as long as the node")]
    RuntimeEnded,
    /// Its host in a simulation has crashed, or the simulation has ended.
    #[error("its simulated host has crashed")]
    Crashed,
}

impl StopCause {
    pub(super) fn of_panic(payload: &(dyn Any + Send)) -> Self {
        Self::Panicked(panic_message(payload).into())
    }

    /// Makes it known to the text of [`Stopped`].
    pub(super) fn publish(&self) {
        let mut known = known();
        match (self, &known.failure) {
            (Self::Closed, _) => known.has_closed = true,
            // It does not concern the other nodes of the process.
            (Self::Crashed, _) => {}
            // A runtime often ends because of the panic.
            (Self::RuntimeEnded, Some(_)) => {}
            _ => known.failure = Some(self.clone()),
        }
    }
}

fn panic_message(payload: &(dyn Any + Send)) -> &str {
    let text = payload.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| payload.downcast_ref::<&str>().copied()).unwrap_or("no message")
}

/// The node has stopped. The method `stopped` of its handle returns the [cause](StopCause).
///
/// The error has no room for the cause, because programs construct it and match on it. Its text therefore draws on all
/// nodes of the process: if one was closed and another has failed, it names both causes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stopped;

impl Retryable for Stopped {
    fn retry(&self) -> Retry {
        Retry::Never
    }

    fn kind(&self) -> ErrorKind {
        ErrorKind::Stopped
    }
}

impl fmt::Display for Stopped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The other tests of the process must not change a simulated run.
        if super::system::System::current().is_simulated() {
            return Known { has_closed: false, failure: None }.fmt(f);
        }
        let known = known().clone();
        known.fmt(f)
    }
}

impl std::error::Error for Stopped {}

/// What has stopped the nodes of this process.
#[derive(Clone)]
struct Known {
    has_closed: bool,
    /// Of the failed node that was last called.
    failure: Option<StopCause>,
}

impl fmt::Display for Known {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the node has stopped")?;
        match (self.has_closed, &self.failure) {
            (false, None) => Ok(()),
            (true, None) => write!(f, ": {}", StopCause::Closed),
            (false, Some(failure)) => write!(f, ": {failure}"),
            (true, Some(failure)) => write!(f, ": {}, or {failure}", StopCause::Closed),
        }
    }
}

fn known() -> MutexGuard<'static, Known> {
    static KNOWN: Mutex<Known> = Mutex::new(Known { has_closed: false, failure: None });
    KNOWN.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_of_the_error_names_each_cause_that_it_can_have() {
        let text = |has_closed, failure| Known { has_closed, failure }.to_string();
        let panic = || Some(StopCause::of_panic(&"no such job"));
        assert_eq!(text(true, None), "the node has stopped: it was closed");
        assert_eq!(text(false, panic()), "the node has stopped: it has panicked: no such job");
        assert!(text(true, panic()).ends_with("it was closed, or it has panicked: no such job"));
    }
}
