//! The handle of a simulated machine.

use std::cell::RefCell;
use std::fmt::Debug;
use std::net::IpAddr;
use std::path::{Component, Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::task::spawn_local;

use super::network::HostId;
use super::process::Process;
use super::scheduler::Scheduler;
use super::supervised::{Code, Supervised};
use super::task::{Task, Unread};
use super::world::Disk;

/// A simulated machine. It owns the nodes and tasks that start within [`run`](Self::run) and [`spawn`](Self::spawn),
/// also through `tokio::spawn`.
///
/// A node that listens on `0.0.0.0:4444` is reached at `NAME:4444`. All hosts also share 127.0.0.1, so nodes with default
/// addresses reach each other, too. Partitions apply to both. There is no IPv6.
#[derive(Clone, Debug)]
pub struct Host {
    process: Rc<RefCell<Arc<Process>>>,
    name: Rc<str>,
    scheduler: Rc<Scheduler>,
}

impl Host {
    pub(super) fn new(scheduler: Rc<Scheduler>, id: HostId, name: &str) -> Self {
        Self {
            process: Rc::new(scheduler.start_process(id, name).into()),
            name: name.into(),
            scheduler,
        }
    }

    /// Awaits a future on this host, such as the `start` of a builder. The test can use the result anywhere.
    ///
    /// The future belongs to its caller, so a crash does not end it. Use [`spawn`](Self::spawn) for work that a crash
    /// can interrupt.
    pub fn run<F: Future>(&self, future: F) -> impl Future<Output = F::Output> + use<F> {
        Supervised::new(&self.process(), Code::Application, Box::pin(future))
    }

    /// Starts a task, which ends when the host crashes. Its panic fails the test, and so does an `Err` that it
    /// returns, unless the [`Task`] is awaited.
    #[track_caller]
    pub fn spawn<F: Future<Output: Debug> + 'static>(&self, future: F) -> Task<F::Output> {
        let process = self.process();
        let _shared = process.world.runtime.enter();
        let unread = Arc::new(Unread::new(process.clone()));
        let of_task = unread.clone();
        let handle = spawn_local(self.run(async move {
            let output = future.await;
            of_task.on_return(&output);
            output
        }));
        process.adopt(handle.abort_handle());
        Task { handle, unread }
    }

    /// Stops the host's nodes and tasks until [`resume`](Self::resume) or a crash, as `kill -STOP` does. Its clocks
    /// keep running, and its connections stay open.
    ///
    /// # Panics
    /// It is the host `test`.
    #[track_caller]
    pub fn pause(&self) {
        assert!(self.id() != HostId::TEST, "the test cannot pause itself: use another host");
        self.process().pause();
    }

    /// Ends a pause. Timers that have expired meanwhile fire at once.
    pub fn resume(&self) {
        self.process().resume();
    }

    /// Sets the host's [time of day](Self::clock) ahead of the right time, also beyond crashes. Zero corrects it.
    ///
    /// As on a real machine, timers are not affected, and a running node follows only a step forward.
    pub fn set_clock_ahead(&self, by: Duration) {
        self.set_skew(by.as_millis().try_into().unwrap_or(i64::MAX));
    }

    /// As [`set_clock_ahead`](Self::set_clock_ahead), but behind the right time.
    pub fn set_clock_behind(&self, by: Duration) {
        self.set_skew(-by.as_millis().try_into().unwrap_or(i64::MAX));
    }

    /// The host's time of day. Give it to an application in place of `SystemTime::now`, which is not simulated.
    pub fn clock(&self) -> impl Fn() -> SystemTime + Clone + Send + Sync + use<> {
        let process = self.process();
        move || {
            UNIX_EPOCH + Duration::from_millis(process.world.time_of_day(process.host).as_millis())
        }
    }

    /// Sets the state of the disk on which the host's stores are, also beyond crashes. Other files are not affected.
    pub fn set_disk(&self, disk: Disk) {
        self.process().world.hardware(self.id()).disk = disk;
    }

    /// Ends the host's nodes and tasks, as `kill -9` does. They release no lock, and their stores lose the changes that
    /// were not durable yet. Calls on remaining handles fail. To restart a node, start it on this host again.
    ///
    /// Peers see their connections close. For a host that vanishes in silence, [partition](super::Sim::partition) it first.
    /// A peer then keeps its connection until a packet of that reaches the host again.
    pub fn crash(&self) {
        self.end();
        self.scheduler.on_crash();
        self.process.replace(self.scheduler.start_process(self.id(), &self.name));
    }

    /// A path in this host's temporary folder, which survives crashes and ends with the simulation. A root and `..` are left out.
    ///
    /// # Panics
    /// The folder cannot be created.
    #[must_use]
    #[expect(clippy::expect_used, reason = "it fails a test")]
    pub fn path(&self, name: impl AsRef<Path>) -> PathBuf {
        let within = name.as_ref().components().filter(|part| matches!(part, Component::Normal(_)));
        let folder = self.process().world.folder().map(|all| all.join(self.ip().to_string()));
        let folder = folder.and_then(|path| std::fs::create_dir_all(&path).map(|()| path));
        folder.expect("cannot create a temporary folder").join(PathBuf::from_iter(within))
    }

    /// The host's own address.
    #[must_use]
    pub fn ip(&self) -> IpAddr {
        self.id().ip()
    }

    /// The name with which the host was created.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    pub(super) fn set_skew(&self, millis: i64) {
        self.process().world.hardware(self.id()).skew_millis = millis;
    }

    pub(super) fn id(&self) -> HostId {
        self.process().host
    }

    pub(super) fn process(&self) -> Arc<Process> {
        self.process.borrow().clone()
    }

    pub(super) fn end(&self) {
        self.process().crash();
    }
}
