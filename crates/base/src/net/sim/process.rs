//! One life of a simulated host, up to its crash.

use std::cell::RefCell;
use std::fmt;
use std::future::poll_fn;
use std::io;
use std::net::IpAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;

use parking_lot::Mutex;
use rand::Rng as _;
use rs2p_machine::Time;
use tokio::task::{AbortHandle, JoinHandle};

use super::network::HostId;
use super::world::World;
use crate::net::stop::panic_message;

pub(in crate::net) struct Process {
    pub(super) world: Arc<World>,
    pub(super) host: HostId,
    pub(super) name: String,
    /// `None` after the crash.
    owned: Mutex<Option<Owned>>,
}

#[derive(Default)]
struct Owned {
    tasks: Vec<AbortHandle>,
    on_crash: Vec<Box<dyn FnOnce() + Send>>,
}

impl Process {
    pub(super) fn new(world: Arc<World>, host: HostId, name: &str) -> Arc<Self> {
        Arc::new(Self { world, host, name: name.to_owned(), owned: Some(Owned::default()).into() })
    }

    /// The process whose code runs on this thread; `None` outside of a simulation.
    pub(in crate::net) fn current() -> Option<Arc<Self>> {
        CURRENT.try_with(|current| current.borrow().clone()).ok()?
    }

    pub(in crate::net) fn enter(self: &Arc<Self>) -> Entered {
        Entered(CURRENT.replace(Some(self.clone())))
    }

    pub(in crate::net) fn ip(&self) -> IpAddr {
        self.host.ip()
    }

    pub(in crate::net) fn resolve(&self, name: &str) -> Option<IpAddr> {
        self.world.network().host_named(name).map(HostId::ip)
    }

    pub(in crate::net) fn time_of_day(&self) -> Time {
        self.world.time_of_day()
    }

    pub(in crate::net) fn fill_random(&self, bytes: &mut [u8]) {
        self.world.network().rng.fill_bytes(bytes);
    }

    /// Polls a future as part of this process. Its panic fails the simulation.
    pub(in crate::net) fn supervise<F: Future + Unpin>(
        self: &Arc<Self>,
        mut future: F,
    ) -> impl Future<Output = F::Output> + use<F> {
        let (process, mut has_panicked) = (self.clone(), false);
        poll_fn(move |cx| {
            if has_panicked {
                return Poll::Pending;
            }
            let _entered = process.enter();
            catch_unwind(AssertUnwindSafe(|| Pin::new(&mut future).poll(cx))).unwrap_or_else(
                |panic| {
                    has_panicked = true;
                    process.world.fail(format!("{process} {}", panic_message(&*panic)));
                    Poll::Pending
                },
            )
        })
    }

    pub(in crate::net) fn spawn(
        self: &Arc<Self>,
        task: Pin<Box<dyn Future<Output = ()> + Send>>,
    ) -> JoinHandle<()> {
        let task = self.world.runtime.spawn(self.supervise(task));
        self.adopt(task.abort_handle());
        task
    }

    /// Lets a task end with this process.
    pub(super) fn adopt(&self, task: AbortHandle) {
        let mut owned = self.owned.lock();
        let Some(Owned { tasks, .. }) = &mut *owned else {
            drop(owned);
            return task.abort();
        };
        if tasks.len() == tasks.capacity() {
            tasks.retain(|task| !task.is_finished());
        }
        tasks.push(task);
    }

    pub(in crate::net) fn on_crash(&self, act: Box<dyn FnOnce() + Send>) {
        if let Some(owned) = &mut *self.owned.lock() {
            return owned.on_crash.push(act);
        }
        act();
    }

    pub(super) fn check_alive(&self) -> io::Result<()> {
        match *self.owned.lock() {
            Some(_) => Ok(()),
            None => Err(io::Error::other("the simulated host has crashed")),
        }
    }

    /// Nodes and stores stop before the tasks are dropped, so that destructors can neither send nor save.
    pub(super) fn crash(&self) {
        let Some(owned) = self.owned.lock().take() else { return };
        self.world.network().on_crash(self.host);
        owned.on_crash.into_iter().for_each(|act| act());
        owned.tasks.iter().for_each(AbortHandle::abort);
    }
}

/// The host and the virtual time.
impl fmt::Display for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "[{} at {:.3}s]", self.name, self.world.elapsed().as_secs_f64())
    }
}

impl fmt::Debug for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Process").field(&self.name).finish()
    }
}

/// Restores the process that was current before.
pub(in crate::net) struct Entered(Option<Arc<Process>>);

impl Drop for Entered {
    fn drop(&mut self) {
        CURRENT.replace(self.0.take());
    }
}

thread_local! {
    static CURRENT: RefCell<Option<Arc<Process>>> = const { RefCell::new(None) };
}
