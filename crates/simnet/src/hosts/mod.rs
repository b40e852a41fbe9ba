//! Tests an application in virtual time, under partitions and crashes.
//!
//! Within [`run`], every node uses a simulated network, tokio's paused clock, and random numbers from a seed. The code
//! that starts and uses the nodes stays as it is. [`Sim::chaos`] draws faults, and [`explore`] searches for a seed that
//! fails. `docs/tutorial/test.md` is the tutorial. The layers export this module as `sim`, with their feature of that name.
//!
//! ```
//! # use rs2p_simnet::hosts as sim;
//! # use std::time::Duration;
//! # async fn service() { std::future::pending().await }
//! sim::run(7, async |sim| {
//!     let (a, b) = (sim.host("a"), sim.host("b"));
//!     let (first, second) = (a.spawn(service()), b.spawn(service()));
//!     sim.partition([&a]);
//!     b.crash();
//!     tokio::time::sleep(Duration::from_secs(3_600)).await;
//!     assert!(!first.is_finished() && second.is_finished());
//! });
//! ```
//!
//! # The same run for the same seed
//!
//! rs2p's part of a run depends only on the seed, and on the versions of rs2p and tokio. The application has to avoid
//! threads, the system's clocks and random numbers, and the order of hash maps.
//!
//! tokio draws random numbers of its own: for a `select!` without `biased;`, and for the order of several tasks that
//! wait on one `watch` channel or lock guard. They follow the seed only in a build with `--cfg tokio_unstable`.

mod cadence;
mod chaos;
mod datagram;
mod host;
mod logs;
mod network;
mod outcome;
mod panics;
mod process;
mod runtime;
mod schedule;
mod scheduler;
mod seam;
mod search;
mod stream;
mod supervised;
mod task;
mod traffic;
mod world;

use std::cell::RefCell;
use std::ops::RangeInclusive;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

pub use self::chaos::{Chaos, FaultKind};
pub use self::host::Host;
use self::network::HostId;
use self::outcome::Outcome;
use self::scheduler::Scheduler;
pub use self::search::{check_repeatable, explore};
use self::supervised::{Code, Supervised};
pub use self::task::Task;
pub use self::world::Disk;
use self::world::{Options, World};

/// Runs `test` on this thread, in a simulation of its own. Call it from a plain `#[test]`.
///
/// Time passes only while all tasks wait. The test itself runs on the host `test`. If a `tracing` subscriber is
/// installed before the call, each message begins with its host and the virtual time.
///
/// Keys and identities that are generated within a simulation follow from the seed, so they are not secret.
///
/// # Panics
/// The test or a [task](Sim::allow_panic) panics, a [`Task`] returns an error that nobody reads, or the
/// [time limit](Sim::set_time_limit) has passed. The message names the seed, the host and the virtual time. It also
/// panics within a tokio runtime.
#[track_caller]
pub fn run<T>(seed: u64, test: impl AsyncFnOnce(Sim) -> T) -> T {
    simulate(seed, Options::default(), test).finish()
}

/// Creates the hosts of a simulation, and controls the network between them.
#[derive(Clone, Debug)]
pub struct Sim {
    world: Arc<World>,
    scheduler: Rc<Scheduler>,
    hosts: Rc<RefCell<Vec<Host>>>,
}

impl Sim {
    /// The host with this name, which is created at the first call. The name resolves to the host's address.
    ///
    /// # Panics
    /// The name is `localhost` or an IP address.
    #[must_use]
    pub fn host(&self, name: &str) -> Host {
        assert!(
            name != "localhost" && name.parse::<std::net::IpAddr>().is_err(),
            "{name} already is an address: choose another name for the host"
        );
        let (id, mut hosts) = (self.world.network().add_host(name), self.hosts.borrow_mut());
        if id.0 == hosts.len() {
            hosts.push(Host::new(self.scheduler.clone(), id, name));
        }
        hosts[id.0].clone()
    }

    /// Prepares to run `service` on each of these hosts, under faults that are drawn from the seed. After a crash, it is
    /// called again. A service that returns drops its nodes, so end it with `std::future::pending`.
    ///
    /// # Panics
    /// There is no name, a name occurs twice, or one is `test` or [an address](Self::host).
    #[track_caller]
    pub fn chaos(
        &self,
        hosts: impl IntoIterator<Item: AsRef<str>>,
        service: impl AsyncFn(Host) + 'static,
    ) -> Chaos {
        let hosts = Vec::from_iter(hosts.into_iter().map(|name| self.host(name.as_ref())));
        let ids = std::collections::BTreeSet::from_iter(hosts.iter().map(Host::id));
        assert!(
            !ids.is_empty() && ids.len() == hosts.len() && !ids.contains(&HostId::TEST),
            "a chaos needs one or more hosts with different names, other than `test`"
        );
        self.set_strict();
        let service = Rc::new(service);
        let start = move |host: &Host| {
            let (service, own) = (service.clone(), host.clone());
            host.spawn(async move { service(own).await });
        };
        Chaos::new(hosts, Box::new(start))
    }

    /// From now on, a task's panic whose message contains `text` only reaches its `JoinHandle`.
    ///
    /// Other panics fail the test. [`run`] without a [`chaos`](Self::chaos) has one exception: a task of `tokio::spawn`
    /// panics while the test, or a future of [`Host::run`] or [`Host::spawn`], awaits its `JoinHandle`.
    pub fn allow_panic(&self, text: &str) {
        self.world.allow_panic(text);
    }

    /// Separates these hosts from all others, including later ones, until [`heal`](Self::heal).
    ///
    /// As with a pulled cable, no node is notified: datagrams are lost, and streams and dials stall.
    pub fn partition<'a>(&self, side: impl IntoIterator<Item = &'a Host>) {
        let side = side.into_iter().map(Host::id).collect();
        self.world.network().partition(side);
    }

    /// Blocks one direction between two hosts, until [`heal`](Self::heal).
    pub fn cut(&self, from: &Host, to: &Host) {
        self.world.network().cut(from.id(), to.id());
    }

    /// Ends all partitions and cuts, except drawn ones. Streams that are still open deliver what has stalled.
    pub fn heal(&self) {
        self.world.network().heal();
    }

    /// Sets the range from which the one-way delay of each write and datagram is drawn: 1 to 10 ms by default. Delays are
    /// whole milliseconds, and at least one.
    ///
    /// # Panics
    /// The range is empty.
    #[track_caller]
    pub fn set_latency(&self, latency: RangeInclusive<Duration>) {
        assert!(!latency.is_empty(), "the latency {latency:?} ends before it starts");
        self.world.network().latency = latency;
    }

    /// Sets the share of datagrams that are lost: 0 by default. Streams lose nothing.
    ///
    /// # Panics
    /// The share is not between 0 and 1.
    #[track_caller]
    pub fn set_loss(&self, share: f64) {
        assert!((0.0..=1.0).contains(&share), "the loss {share} is not between 0 and 1");
        self.world.network().loss = share;
    }

    /// Sets the virtual time at which the test fails, so that an endless wait ends: 24 hours by default.
    pub fn set_time_limit(&self, limit: Duration) {
        self.world.set_time_limit(limit);
    }

    /// The virtual time since the start.
    #[must_use]
    pub fn elapsed(&self) -> Duration {
        self.world.elapsed()
    }

    /// A hash of the time, hosts and content of all traffic so far. [`check_repeatable`] names the first difference
    /// between two runs. Traffic over TLS differs in any case.
    #[must_use]
    pub fn digest(&self) -> u64 {
        self.world.network().traffic.digest()
    }

    fn set_strict(&self) {
        self.world.is_strict.store(true, std::sync::atomic::Ordering::Relaxed);
    }
}

#[track_caller]
fn simulate<T>(seed: u64, options: Options, test: impl AsyncFnOnce(Sim) -> T) -> Outcome<T> {
    assert_no_runtime();
    seam::install();
    panics::install_hook();
    let _logs = logs::stamp();
    let runtime = runtime::shared(seed, Scheduler::on_idle);
    let world = Arc::new(World::new(seed, runtime.handle().clone(), options));
    let scheduler = Rc::new(Scheduler::new(world.clone()));
    let sim = Sim { world: world.clone(), scheduler: scheduler.clone(), hosts: Rc::default() };
    let process = sim.host("test").process();
    let entered = process.enter();
    let whole = async {
        let result = tokio::select! {
            biased;
            failure = world.failed() => Err(failure),
            result = Supervised::new(&process, Code::Test, Box::pin(async { test(sim.clone()).await })) => Ok(result),
        };
        // Stores close before their folder is removed.
        for host in &sim.hosts.take() {
            host.end();
        }
        (result, world.network().traffic.packets.take().unwrap_or_default())
    };
    let (result, packets) = scheduler.run(&runtime, pin!(whole));
    scheduler.shut_down();
    drop(runtime);
    drop(entered);
    world.remove_folder();
    let faults = std::mem::take(&mut *world.faults.lock());
    Outcome { seed, result: world.failure().map_or(result, Err), faults, packets }
}

#[track_caller]
fn assert_no_runtime() {
    assert!(
        tokio::runtime::Handle::try_current().is_err(),
        "a simulation has its own runtime: use `#[test]` instead of `#[tokio::test]`"
    );
}

/// The beginning of the name of a simulation's temporary folder.
const FOLDER_PREFIX: &str = "rs2p-sim-";
