//! Notices the panics of tasks that tokio would only pass to their `JoinHandle`.
//!
//! Such a panic is *pending* from the panic hook until the runtime's next step. If the end of the task wakes a
//! supervised future in between, that future awaits the `JoinHandle`, and handles the panic.

use std::cell::{Cell, RefCell};
use std::panic::{self, PanicHookInfo};
use std::pin::pin;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Once};
use std::task::{Context, Wake};
use std::thread;

use super::process::Process;
use super::world::{Failure, World};

pub(super) fn install_hook() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        // The simulator's hook does not call earlier ones during a search.
        crate::search::panics::install_hook();
        let report = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            report(info);
            if let Some(process) = Process::current() {
                on_panic(&process, info);
            }
        }));
    });
}

/// Runs `poll`, which catches its own panics.
pub(super) fn supervised<R>(poll: impl FnOnce() -> R) -> R {
    let before = IS_SUPERVISED.replace(true);
    let result = poll();
    IS_SUPERVISED.set(before);
    result
}

/// The failure that the latest panic has caused.
pub(super) fn failure(text: String) -> Failure {
    Failure { text, location: LOCATION.with_borrow(Clone::clone) }
}

/// Destructors of the failed task wake others under that task's id. Only its `JoinHandle` is woken without one.
pub(super) fn on_wake() {
    if tokio::task::try_id().is_none()
        && let Some(process) = Process::current()
        && !process.world.is_strict.load(Relaxed)
    {
        process.world.pending_panic.lock().take();
    }
}

#[expect(clippy::print_stderr, reason = "it is part of the panic's report")]
fn on_panic(process: &Process, info: &PanicHookInfo<'_>) {
    let (world, message) = (&process.world, info.payload_as_str().unwrap_or("no message"));
    if !world.options.is_quiet {
        eprintln!("note: {process} in the simulation with the seed {}", world.seed);
    }
    LOCATION.set(info.location().map(ToString::to_string));
    // After a real crash, no destructor would have run.
    if IS_SUPERVISED.get() || !process.is_alive() || world.allows_panic(message) {
        return;
    }
    let text = format!(
        "{process} {message}\nIf the test expects this panic of a task, call `Sim::allow_panic`."
    );
    world.pending_panic.lock().get_or_insert(failure(text));
    // The runtime's next step is either to wake the task that has yielded last, or to run one from another thread.
    let judge = Arc::new(Judge(world.clone()));
    let _ = pin!(tokio::task::yield_now()).poll(&mut Context::from_waker(&judge.clone().into()));
    thread::scope(|scope| {
        scope.spawn(|| drop(world.runtime.spawn(async { judge.wake() })));
    });
}

struct Judge(Arc<World>);

impl Wake for Judge {
    fn wake(self: Arc<Self>) {
        self.0.judge_panic();
    }
}

thread_local! {
    static IS_SUPERVISED: Cell<bool> = const { Cell::new(false) };
    static LOCATION: RefCell<Option<String>> = const { RefCell::new(None) };
}
