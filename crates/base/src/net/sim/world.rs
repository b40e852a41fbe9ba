//! What the hosts of a simulation share: the clock, the network, a folder and the outcome.

use std::fmt;
use std::io;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use rs2p_machine::Time;
use tempfile::TempDir;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use super::network::Network;

pub(super) struct World {
    pub(super) seed: u64,
    pub(super) runtime: Handle,
    started: Instant,
    network: Mutex<Network>,
    folder: Mutex<Option<TempDir>>,
    time_limit: Mutex<Duration>,
    failure: OnceLock<String>,
    /// Notified of a failure, and of a new time limit.
    changed: Notify,
}

impl World {
    pub(super) fn new(seed: u64, runtime: Handle) -> Self {
        let started = now(&runtime);
        Self {
            seed,
            runtime,
            started,
            network: Network::new(seed, started).into(),
            folder: Mutex::default(),
            time_limit: Duration::from_hours(24).into(),
            failure: OnceLock::new(),
            changed: Notify::new(),
        }
    }

    pub(super) fn network(&self) -> MutexGuard<'_, Network> {
        self.network.lock()
    }

    pub(super) fn elapsed(&self) -> Duration {
        now(&self.runtime) - self.started
    }

    pub(super) fn time_of_day(&self) -> Time {
        Time::from_secs(1_800_000_000) + self.elapsed()
    }

    pub(super) fn folder(&self) -> io::Result<PathBuf> {
        let mut slot = self.folder.lock();
        let folder = slot.take().map_or_else(|| TempDir::with_prefix("rs2p-sim-"), Ok)?;
        Ok(slot.insert(folder).path().to_owned())
    }

    pub(super) fn remove_folder(&self) {
        self.folder.lock().take();
    }

    pub(super) fn set_time_limit(&self, limit: Duration) {
        *self.time_limit.lock() = limit;
        self.changed.notify_one();
    }

    pub(super) fn fail(&self, failure: String) {
        self.failure.get_or_init(|| failure);
        self.changed.notify_one();
    }

    pub(super) fn failure(&self) -> Option<String> {
        self.failure.get().cloned()
    }

    /// Waits for the first failure.
    pub(super) async fn failed(&self) -> String {
        loop {
            if let Some(failure) = self.failure() {
                return failure;
            }
            let limit = *self.time_limit.lock();
            if timeout(limit.saturating_sub(self.elapsed()), self.changed.notified()).await.is_err()
            {
                return format!(
                    "the test still waits after {limit:?} of virtual time; if it needs longer, call `Sim::set_time_limit`"
                );
            }
        }
    }
}

impl fmt::Debug for World {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("World").field("seed", &self.seed).finish_non_exhaustive()
    }
}

fn now(runtime: &Handle) -> Instant {
    let _entered = runtime.enter();
    Instant::now()
}
