//! Lets the runtimes of a simulation take turns.
//!
//! The shared runtime has the leading clock, and runs the test and all [supervised](super::supervised) tasks. A host's
//! application code sees another runtime as the current one, which therefore gets its timers and the tasks of
//! `tokio::spawn`. That runtime gets no turn in a pause, and is dropped after a crash.

use std::cell::{Cell, RefCell};
use std::fmt;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use tokio::runtime::{LocalRuntime, RuntimeMetrics};
use tokio::task::{spawn_local, yield_now};
use tokio::time::{Instant, sleep, sleep_until};

use super::cadence::Cadence;
use super::network::HostId;
use super::process::Process;
use super::runtime::{self, TICK};
use super::supervised::Relay;
use super::world::World;

pub(super) struct Scheduler {
    world: Arc<World>,
    runtimes: RefCell<Vec<Rc<HostRuntime>>>,
    created: Cell<usize>,
}

impl Scheduler {
    pub(super) fn new(world: Arc<World>) -> Self {
        Self { world, runtimes: RefCell::default(), created: Cell::new(0) }
    }

    pub(super) fn start_process(&self, host: HostId, name: &str) -> Arc<Process> {
        let world = self.world.clone();
        if host == HostId::TEST {
            return Process::new(world, host, name, None);
        }
        let number = self.created.replace(self.created.get() + 1);
        let (runtime, started) = runtime::of_process(world.seed, number, world.started);
        let process = Process::new(world, host, name, Some((runtime.handle().clone(), started)));
        self.runtimes.borrow_mut().push(Rc::new(HostRuntime {
            metrics: runtime.metrics(),
            runtime: Some(runtime),
            process: process.clone(),
            started,
            cadence: RefCell::default(),
            due: Cell::new(0),
            may_block: Cell::new(false),
            is_unfinished: Cell::new(false),
        }));
        process
    }

    /// Runs all runtimes until `test` is ready.
    pub(super) fn run<T>(
        self: &Rc<Self>,
        shared: &LocalRuntime,
        mut test: Pin<&mut dyn Future<Output = T>>,
    ) -> T {
        RUNNING.set(Rc::downgrade(self));
        let mut relay = None;
        let mut alarm = pin!({
            let _entered = shared.enter();
            sleep_until(self.world.started)
        });
        loop {
            let mut step = Step::Wait;
            // The tasks of the shared runtime run between any two steps.
            let result = shared.block_on(poll_fn(|cx| {
                let relay = relay.get_or_insert_with(|| {
                    self.world.set_scheduler(cx.waker());
                    Relay::new(cx.waker())
                });
                match step {
                    Step::Wait => {
                        step = Step::PollTest;
                        let is_due = alarm.as_mut().poll(cx).is_ready();
                        if is_due || relay.is_woken() || self.world.is_turn_requested() {
                            cx.waker().wake_by_ref();
                        }
                        Poll::Pending
                    }
                    Step::PollTest if relay.take_woken() => {
                        // Leaving at once would lose the wake of a `yield_now`.
                        step = Step::Leave;
                        cx.waker().wake_by_ref();
                        let waker = Waker::from(relay.clone());
                        test.as_mut().poll(&mut Context::from_waker(&waker)).map(Some)
                    }
                    Step::PollTest | Step::Leave => Poll::Ready(None),
                }
            }));
            if let Some(result) = result {
                return result;
            }
            alarm.as_mut().reset(self.world.started + Duration::from_millis(self.give_turns()));
        }
    }

    /// Keeps the leading clock from jumping while a task of a host is ready.
    pub(super) fn on_idle() {
        let Some(scheduler) = RUNNING.with_borrow(Weak::upgrade) else { return };
        if scheduler
            .runtimes
            .borrow()
            .iter()
            .any(|host| host.is_woken() && !host.process.is_paused())
        {
            scheduler.world.request_turn();
        }
    }

    /// Drops the tasks of a crashed process before those of its successor run.
    pub(super) fn on_crash(self: &Rc<Self>) {
        let (scheduler, _shared) = (self.clone(), self.world.runtime.enter());
        spawn_local(async move { scheduler.drop_ended() });
    }

    fn drop_ended(&self) {
        // Destructors run after the borrow.
        let _ended =
            Vec::from_iter(self.runtimes.borrow_mut().extract_if(.., |host| host.has_ended()));
    }

    pub(super) fn shut_down(&self) {
        self.runtimes.take();
    }

    /// Returns when the next turn is due.
    fn give_turns(&self) -> u64 {
        const DAY: u64 = 86_400_000;
        self.world.begin_turn();
        let now = self.world.elapsed();
        let mut due = now.as_millis() as u64 + DAY;
        // A task can add hosts.
        let hosts = self.runtimes.borrow().clone();
        for host in hosts {
            if host.has_ended() {
                self.drop_ended();
            } else if !host.process.is_paused() {
                host.take_turn(now);
                due = due.min(host.due.get());
            }
        }
        due
    }
}

impl fmt::Debug for Scheduler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Scheduler").finish_non_exhaustive()
    }
}

/// What happens next on the shared runtime, before the hosts take their turns.
enum Step {
    Wait,
    PollTest,
    Leave,
}

struct HostRuntime {
    /// `None` only while it is dropped.
    runtime: Option<LocalRuntime>,
    metrics: RuntimeMetrics,
    process: Arc<Process>,
    /// The start of the simulation, by this runtime's clock.
    started: Instant,
    cadence: RefCell<Cadence>,
    /// The next check of the timers, in milliseconds since the start.
    due: Cell<u64>,
    /// Whether the host's code may have called `spawn_blocking`.
    may_block: Cell<bool>,
    /// Whether the last turn has left tasks that are ready.
    is_unfinished: Cell<bool>,
}

impl HostRuntime {
    /// A future of `Host::run` outlives a crash, and keeps its timers unless tasks have to end.
    fn has_ended(&self) -> bool {
        !self.process.is_alive() && (self.has_tasks() || !self.process.has_futures())
    }

    fn is_woken(&self) -> bool {
        self.metrics.global_queue_depth() > 0
    }

    fn has_tasks(&self) -> bool {
        self.metrics.num_alive_tasks() > 0
    }

    fn take_turn(&self, now: Duration) {
        let Some(runtime) = &self.runtime else { return };
        let millis = now.as_millis() as u64;
        let mut is_active = self.process.take_activity();
        let is_woken = self.is_unfinished.take() || self.is_woken();
        if is_woken || self.due.get() <= millis {
            let _entered = self.process.enter();
            is_active |= runtime.block_on(async {
                let behind = (self.started + now).duration_since(Instant::now());
                if behind == TICK && !is_woken && self.may_block.take() {
                    // Unlike `advance`, this waits for the threads of `spawn_blocking`.
                    sleep(TICK).await;
                } else {
                    tokio::time::advance(behind).await;
                }
                self.run_tasks().await || is_woken
            });
        } else if !is_active {
            return;
        }
        let mut cadence = self.cadence.borrow_mut();
        if is_active {
            cadence.on_activity(millis);
            self.may_block.set(true);
            // The host's code may have called `advance`.
            let world = &self.process.world;
            let elapsed = runtime::now(runtime.handle()) - self.started;
            runtime::advance(&world.runtime, elapsed.saturating_sub(world.elapsed()));
        }
        self.due.set(cadence.next(millis, self.process.has_futures() || self.has_tasks()));
    }

    /// Runs the tasks that are ready, and returns whether there were any.
    ///
    /// The runtime polls one task for each yield. So if a new task ends within one yield, no other was ready.
    async fn run_tasks(&self) -> bool {
        const POLLS_PER_TURN: usize = 64;
        if !self.has_tasks() {
            return false;
        }
        let (mut marker, mut spawned_at) = (tokio::spawn(async {}), 0);
        for poll in 0..POLLS_PER_TURN {
            if !self.process.is_alive() || self.process.is_paused() {
                break;
            }
            yield_now().await;
            if marker.is_finished() {
                if poll == spawned_at {
                    return poll > 0;
                }
                marker = tokio::spawn(async {});
                spawned_at = poll + 1;
            }
        }
        self.is_unfinished.set(true);
        self.process.world.request_turn();
        true
    }
}

impl Drop for HostRuntime {
    fn drop(&mut self) {
        let _entered = self.process.enter();
        self.process.on_runtime_end();
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

thread_local! {
    static RUNNING: RefCell<Weak<Scheduler>> = const { RefCell::new(Weak::new()) };
}
