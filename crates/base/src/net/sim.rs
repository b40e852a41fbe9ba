//! Tests an application in virtual time, under partitions and crashes.
//!
//! Within [`run`], every node uses a simulated network, tokio's paused clock, and random numbers from a seed. The code
//! that starts and uses the nodes stays as it is. `docs/tutorial/test.md` is the tutorial.
//!
//! ```
//! # use rs2p_base::net::sim;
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

// All hosts share one runtime, whose clock jumps from one deadline to the next. A runtime for each host, as in turmoil,
// would also own the tasks of `tokio::spawn`, but the runtimes would have to step through idle time together.

pub(super) mod datagram;
mod host;
mod logs;
mod network;
mod panics;
pub(super) mod process;
pub(super) mod stream;
mod world;

use std::cell::RefCell;
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::{Builder, LocalOptions, LocalRuntime};

pub use self::host::Host;
use self::world::World;

/// Runs `test` on this thread, in a simulation of its own. Call it from a plain `#[test]`.
///
/// Time passes only while all tasks wait. The test itself runs on the host `test`. If a `tracing` subscriber is
/// installed before the call, each message begins with its host and the virtual time.
///
/// Keys and identities that are generated within a simulation follow from the seed, so they are not secret.
///
/// # Panics
/// The test or a task of a host panics, or the [time limit](Sim::set_time_limit) has passed. The message names the seed,
/// the host and the virtual time. It also panics within a tokio runtime.
#[track_caller]
#[expect(clippy::panic, reason = "it fails a test")]
pub fn run<T>(seed: u64, test: impl AsyncFnOnce(Sim) -> T) -> T {
    assert!(
        tokio::runtime::Handle::try_current().is_err(),
        "a simulation has its own runtime: use `#[test]` instead of `#[tokio::test]`"
    );
    panics::install_hook();
    let _logs = logs::stamp();
    let runtime = runtime(seed);
    let world = Arc::new(World::new(seed, runtime.handle().clone()));
    let sim = Sim { world: world.clone(), hosts: Rc::default() };
    let process = sim.host("test").process();
    let entered = process.enter();
    let result = runtime.block_on(async {
        let result = tokio::select! {
            biased;
            failure = world.failed() => Err(failure),
            result = process.supervise(Box::pin(async { test(sim.clone()).await })) => Ok(result),
        };
        // Stores close before their folder is removed.
        sim.hosts.take().iter().for_each(Host::end);
        result
    });
    drop(runtime);
    drop(entered);
    world.remove_folder();
    match world.failure().map_or(result, Err) {
        Ok(result) => result,
        Err(failure) => panic!("the simulation with the seed {seed} has failed: {failure}"),
    }
}

/// Creates the hosts of a simulation, and controls the network between them.
#[derive(Clone, Debug)]
pub struct Sim {
    world: Arc<World>,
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
            hosts.push(Host::new(self.world.clone(), id, name));
        }
        hosts[id.0].clone()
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

    /// Ends all partitions and cuts. Streams that are still open deliver what has stalled.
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

    /// A hash of the time, hosts and size of all traffic so far. Compare it between two runs to check that a test
    /// depends only on its seed. The sizes of TLS handshakes vary in any case.
    #[must_use]
    pub fn digest(&self) -> u64 {
        self.world.network().digest()
    }
}

/// It has no I/O driver, so a real socket panics instead of racing the virtual clock.
#[expect(clippy::expect_used, reason = "only an I/O driver can fail to start")]
fn runtime(seed: u64) -> LocalRuntime {
    let mut builder = Builder::new_current_thread();
    cfg_select! {
        tokio_unstable => {
            builder.rng_seed(tokio::runtime::RngSeed::from_bytes(&seed.to_le_bytes()));
        }
        _ => {
            let _ = seed;
        }
    }
    builder
        .enable_time()
        .start_paused(true)
        .build_local(LocalOptions::default())
        .expect("a runtime")
}
