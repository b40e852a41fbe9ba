//! The handle of a simulated machine.

use std::cell::RefCell;
use std::net::IpAddr;
use std::path::{Component, Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;

use tokio::task::{JoinHandle, spawn_local};

use super::network::HostId;
use super::process::Process;
use super::world::World;

/// A simulated machine. It owns the nodes that start within [`run`](Self::run) and [`spawn`](Self::spawn).
///
/// A node that listens on `0.0.0.0:4444` is reached at `NAME:4444`. All hosts also share 127.0.0.1, so nodes with default
/// addresses reach each other, too. Partitions apply to both. There is no IPv6.
#[derive(Clone, Debug)]
pub struct Host(Rc<RefCell<Arc<Process>>>);

impl Host {
    pub(super) fn new(world: Arc<World>, id: HostId, name: &str) -> Self {
        Self(Rc::new(Process::new(world, id, name).into()))
    }

    /// Awaits a future on this host, such as the `start` of a builder. The test can use the result anywhere.
    pub fn run<F: Future>(&self, future: F) -> impl Future<Output = F::Output> + use<F> {
        self.process().supervise(Box::pin(future))
    }

    /// Starts a task, which ends when the host crashes. Its panic fails the test.
    ///
    /// tokio does not reveal the parent of a task. Those that the task starts with `tokio::spawn` therefore count as part
    /// of the host `test`, and outlive a crash unless they are in a `JoinSet`.
    pub fn spawn<F: Future + 'static>(&self, future: F) -> JoinHandle<F::Output> {
        let task = spawn_local(self.run(future));
        self.process().adopt(task.abort_handle());
        task
    }

    /// Ends the host's nodes and tasks, as `kill -9` does. They release no lock, and their stores lose the changes that
    /// were not durable yet. Calls on remaining handles fail. To restart a node, start it on this host again.
    ///
    /// Peers see their connections close. For a host that vanishes in silence, [partition](super::Sim::partition) it first.
    pub fn crash(&self) {
        self.end();
        self.0.replace_with(|old| Process::new(old.world.clone(), old.host, &old.name));
    }

    /// A path in this host's temporary folder, which survives crashes and ends with the simulation. A root and `..` are left out.
    ///
    /// # Panics
    /// The folder cannot be created.
    #[must_use]
    #[expect(clippy::expect_used, reason = "it fails a test")]
    pub fn path(&self, name: impl AsRef<Path>) -> PathBuf {
        let within = name.as_ref().components().filter(|it| matches!(it, Component::Normal(_)));
        let folder = self.process().world.folder().map(|all| all.join(self.ip().to_string()));
        let folder = folder.and_then(|it| std::fs::create_dir_all(&it).map(|()| it));
        folder.expect("cannot create a temporary folder").join(PathBuf::from_iter(within))
    }

    /// The host's own address.
    #[must_use]
    pub fn ip(&self) -> IpAddr {
        self.id().ip()
    }

    pub(super) fn id(&self) -> HostId {
        self.process().host
    }

    pub(super) fn process(&self) -> Arc<Process> {
        self.0.borrow().clone()
    }

    pub(super) fn end(&self) {
        self.process().crash();
    }
}
