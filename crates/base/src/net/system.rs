//! What the layers take from the machine that they run on, which can be a simulated one.

use std::io;
use std::net::IpAddr;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::path::Path;
#[cfg(feature = "sim")]
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use rs2p_machine::Time;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::Instant;

#[cfg(feature = "sim")]
use super::sim::{FOLDER_PREFIX, process::Process, supervised::Code};

/// The real machine, or a host of a simulation. Without the feature `sim`, it has no size and no branches.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct System {
    #[cfg(feature = "sim")]
    process: Option<Arc<Process>>,
}

// The feature must not take these traits from the types that contain one.
impl UnwindSafe for System {}
impl RefUnwindSafe for System {}

impl System {
    /// The system on which the caller runs. Within a call that changes a node, it is the node's.
    #[must_use]
    pub fn current() -> Self {
        Self {
            #[cfg(feature = "sim")]
            process: Process::current(),
        }
    }

    /// Whether it is a host of a simulation, which has no threads and no real network.
    #[must_use]
    pub fn is_simulated(&self) -> bool {
        self.simulated_ip().is_some()
    }

    /// The address of a simulated host.
    #[must_use]
    pub fn simulated_ip(&self) -> Option<IpAddr> {
        cfg_select! {
            feature = "sim" => self.process.as_deref().map(Process::ip),
            _ => None,
        }
    }

    /// The system's clock. If tokio's clock is paused, it moves with that.
    #[must_use]
    #[expect(clippy::disallowed_methods, reason = "drivers make the time")]
    pub fn time_of_day(&self) -> Time {
        #[cfg(feature = "sim")]
        if let Some(process) = &self.process {
            return process.time_of_day();
        }
        let mut time = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        if is_time_virtual() {
            let (real, paused) = (Instant::from_std(std::time::Instant::now()), Instant::now());
            time = (time + paused.duration_since(real)).saturating_sub(real.duration_since(paused));
        }
        Time::default() + time
    }

    /// As tokio's `Instant::now`, but exactly the same on all hosts of a simulation.
    #[must_use]
    pub fn now(&self) -> Instant {
        #[cfg(feature = "sim")]
        if let Some(process) = &self.process {
            return process.now();
        }
        Instant::now()
    }

    /// Checks that the disk takes a write.
    ///
    /// # Errors
    /// The disk of a simulated host is full, or fails.
    pub fn check_disk(&self) -> io::Result<()> {
        #[cfg(feature = "sim")]
        if let Some(process) = &self.process {
            return process.check_disk();
        }
        Ok(())
    }

    /// The path without the temporary folder of a simulation, whose name differs in each run.
    #[must_use]
    pub fn repeatable_path<'a>(&self, path: &'a Path) -> &'a Path {
        #[cfg(feature = "sim")]
        if self.is_simulated() {
            let mut parts = path.iter();
            if parts.any(|part| part.as_encoded_bytes().starts_with(FOLDER_PREFIX.as_bytes())) {
                return parts.as_path();
            }
        }
        path
    }

    /// Draws random bytes, which in a simulation follow from its seed.
    ///
    /// # Errors
    /// The system's random number generator failed.
    pub fn fill_random(&self, bytes: &mut [u8]) -> Result<(), getrandom::Error> {
        #[cfg(feature = "sim")]
        if let Some(process) = &self.process {
            process.fill_random(bytes);
            return Ok(());
        }
        getrandom::fill(bytes)
    }

    /// As `tokio::spawn`, for rs2p's own code. The task ends when a simulated host crashes.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
        self.spawn_own(task, &Handle::current())
    }

    /// As [`spawn`](Self::spawn), on a given runtime.
    pub(super) fn spawn_own(
        &self,
        task: impl Future<Output = ()> + Send + 'static,
        runtime: &Handle,
    ) -> JoinHandle<()> {
        #[cfg(feature = "sim")]
        if let Some(process) = &self.process {
            return process.spawn(Code::Library, Box::pin(task));
        }
        runtime.spawn(task)
    }

    /// As [`spawn`](Self::spawn), on a given runtime, for a task that can contain code of the application.
    pub fn spawn_on(
        &self,
        task: impl Future<Output = ()> + Send + 'static,
        runtime: &Handle,
    ) -> JoinHandle<()> {
        #[cfg(feature = "sim")]
        if let Some(process) = &self.process {
            return process.spawn(Code::Application, Box::pin(task));
        }
        runtime.spawn(task)
    }

    /// As tokio's `spawn_blocking`. A simulation does the work on its own thread, in no virtual time.
    pub fn spawn_blocking<R: Send + 'static>(
        &self,
        work: impl FnOnce() -> R + Send + 'static,
    ) -> JoinHandle<R> {
        self.spawn_blocking_on(work, &Handle::current())
    }

    /// As [`spawn_blocking`](Self::spawn_blocking), on a given runtime.
    pub fn spawn_blocking_on<R: Send + 'static>(
        &self,
        work: impl FnOnce() -> R + Send + 'static,
        runtime: &Handle,
    ) -> JoinHandle<R> {
        #[cfg(feature = "sim")]
        if let Some(process) = &self.process {
            return process.spawn_blocking(work);
        }
        runtime.spawn_blocking(work)
    }

    /// Runs `act` when a simulated host crashes, or at once if it has.
    pub fn on_crash(&self, act: impl FnOnce() + Send + 'static) {
        #[cfg(feature = "sim")]
        if let Some(process) = &self.process {
            return process.on_crash(Box::new(act));
        }
        drop(act);
    }

    /// Makes it the current system, until the result is dropped.
    #[cfg(feature = "sim")]
    pub(super) fn enter(&self) -> impl Sized {
        self.process.as_ref().map(|process| (process.enter(), process.enter_runtime()))
    }
}

/// Whether the clock of the current runtime is paused, or has been. tokio has no method for that.
#[expect(clippy::disallowed_methods, reason = "drivers make the time")]
pub(super) fn is_time_virtual() -> bool {
    let (before, now) = (std::time::Instant::now(), Instant::now().into_std());
    !(before..=std::time::Instant::now()).contains(&now)
}
