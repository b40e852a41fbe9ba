//! A future that runs as part of a process: it waits during a pause, and its panic fails the simulation.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Poll, Wake, Waker};

use super::panics;
use super::process::Process;
use crate::search::panics::text_of;

/// Whose code a future contains.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Code {
    /// Only rs2p's, which does not call `tokio::spawn`. Its timers are on the shared runtime, where waiting is free.
    Library,
    /// Any code. The current runtime is that of the process.
    Application,
    /// The test itself, whose panic cannot be allowed.
    Test,
}

pub(super) struct Supervised<F> {
    process: Arc<Process>,
    code: Code,
    /// `None` after a panic.
    future: Option<F>,
    relay: Option<Arc<Relay>>,
}

impl<F> Supervised<F> {
    pub(super) fn new(process: &Arc<Process>, code: Code, future: F) -> Self {
        if code == Code::Application {
            process.futures.fetch_add(1, Relaxed);
        }
        Self { process: process.clone(), code, future: Some(future), relay: None }
    }
}

impl<F: Future + Unpin> Future for Supervised<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        let Self { process, code, future, relay } = self.get_mut();
        let Some(running) = future.as_mut() else { return Poll::Pending };
        if process.holds_back(cx.waker()) {
            return Poll::Pending;
        }
        let _entered = process.enter();
        let mut poll = |cx: &mut Context<'_>| {
            panics::supervised(|| {
                catch_unwind(AssertUnwindSafe(|| Pin::new(&mut *running).poll(cx)))
            })
        };
        let polled = if *code == Code::Application {
            let _runtime = process.has_runtime().then(|| process.enter_runtime());
            process.on_activity();
            relay.take_if(|relay| !relay.task.will_wake(cx.waker()));
            let relay = relay.get_or_insert_with(|| Relay::new(cx.waker()));
            poll(&mut Context::from_waker(&relay.clone().into()))
        } else {
            poll(cx)
        };
        polled.unwrap_or_else(|panic| {
            let message = text_of(&*panic).unwrap_or("no message");
            if *code != Code::Test && process.world.allows_panic(message) {
                resume_unwind(panic);
            }
            let is_timer_gone = !process.has_runtime() && message.contains("Tokio");
            let remedy = if is_timer_gone { TIMER_GONE } else { "" };
            process.world.fail(panics::failure(format!("{process} {message}{remedy}")));
            *future = None;
            Poll::Pending
        })
    }
}

/// The tasks that destructors spawn belong to the process, too.
impl<F> Drop for Supervised<F> {
    fn drop(&mut self) {
        if self.code == Code::Application {
            self.process.futures.fetch_sub(1, Relaxed);
        }
        let _entered = (self.process.enter(), self.process.enter_runtime());
        self.future = None;
    }
}

/// Observes the wakes of a task.
pub(super) struct Relay {
    task: Waker,
    is_woken: AtomicBool,
}

impl Relay {
    pub(super) fn new(task: &Waker) -> Arc<Self> {
        Arc::new(Self { task: task.clone(), is_woken: true.into() })
    }

    pub(super) fn is_woken(&self) -> bool {
        self.is_woken.load(Relaxed)
    }

    pub(super) fn take_woken(&self) -> bool {
        self.is_woken.swap(false, Relaxed)
    }
}

impl Wake for Relay {
    fn wake(self: Arc<Self>) {
        panics::on_wake();
        self.is_woken.store(true, Relaxed);
        self.task.wake_by_ref();
    }
}

const TIMER_GONE: &str = "\nThe crash has ended the timers of this future: start it with `Host::spawn`, not `Host::run`.";
