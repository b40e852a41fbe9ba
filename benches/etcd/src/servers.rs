//! The processes of a cluster, their directories, and the resources that they use.

use std::fs::{self, File};
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{env, io};

use rs2p_harness::Process;
use tempfile::TempDir;
use tokio::time::{sleep, timeout};

use crate::Result;

pub(crate) const MEMBERS: usize = 3;

/// Dropping it ends the processes, and removes their data.
pub(crate) struct Servers {
    children: Vec<Process>,
    directory: TempDir,
}

impl Servers {
    pub(crate) fn new() -> Result<Self> {
        let directory = tempfile::Builder::new().prefix("rs2p-bench-").tempdir()?;
        Ok(Self { children: Vec::new(), directory })
    }

    pub(crate) fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// The directory for the data of a member.
    pub(crate) fn home(&self, member: usize) -> PathBuf {
        self.directory().join(member.to_string())
    }

    pub(crate) fn spawn(&mut self, command: &mut Command) -> Result<()> {
        let log = File::create(self.log(self.children.len()))?;
        self.children
            .push(Process::spawn(command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log)));
        Ok(())
    }

    pub(crate) fn len(&self) -> usize {
        self.children.len()
    }

    pub(crate) async fn stop_last(&mut self) {
        let Some(child) = self.children.pop() else { return };
        child.signal("SIGTERM");
        let start = Instant::now();
        while !child.is_zombie() && start.elapsed() < STARTING {
            sleep(Duration::from_millis(10)).await;
        }
    }

    /// Repeats an attempt until it succeeds, for at most five minutes.
    pub(crate) async fn wait_for<T>(&self, attempt: impl AsyncFn() -> Result<T>) -> Result<T> {
        let start = Instant::now();
        loop {
            let error = match timeout(STARTING, attempt()).await.unwrap_or_else(|it| Err(it.into()))
            {
                Ok(result) => return Ok(result),
                Err(error) => error,
            };
            if start.elapsed() > STARTING {
                let last_line = |member| {
                    let log = fs::read_to_string(self.log(member)).unwrap_or_default();
                    format!("\n  member {member}: {}", log.lines().last().unwrap_or("no log"))
                };
                let logs: String = (0..self.len()).map(last_line).collect();
                return Err(format!("the cluster has not started: {error}{logs}").into());
            }
            sleep(Duration::from_millis(100)).await;
        }
    }

    /// User and system time of all members.
    pub(crate) fn cpu_time(&self) -> Duration {
        self.children.iter().map(Process::cpu_time).sum()
    }

    /// The bytes that all members have caused their disks to write.
    pub(crate) fn written(&self) -> Result<u64> {
        self.children.iter().try_fold(0, |sum, process| {
            let counts = fs::read_to_string(format!("/proc/{}/io", process.child.id()))?;
            let bytes = counts.lines().find_map(|line| line.strip_prefix("write_bytes: "));
            Ok(sum
                + bytes
                    .ok_or("the kernel does not count the writes of processes")?
                    .parse::<u64>()?)
        })
    }

    /// The most bytes that any member has had in memory.
    pub(crate) fn peak_memory(&self) -> Result<u64> {
        self.children.iter().try_fold(0, |most, child| {
            Ok(most.max(child.peak_memory().ok_or("a member has ended")?))
        })
    }

    /// Bytes in the largest directory of a member.
    pub(crate) fn disk(&self) -> Result<u64> {
        (0..MEMBERS).try_fold(0, |most, member| Ok(most.max(size(&self.home(member))?)))
    }

    fn log(&self, member: usize) -> PathBuf {
        self.directory().join(format!("{member}.log"))
    }
}

/// A command that inherits no variable with this prefix, from which it would take options.
pub(crate) fn command(program: &Path, prefix: &str) -> Command {
    let mut command = Command::new(program);
    for (name, _) in env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with(prefix)) {
        command.env_remove(name);
    }
    command
}

/// Different addresses on loopback that are free at the moment.
pub(crate) fn free_addresses(count: usize) -> io::Result<Vec<SocketAddr>> {
    let listeners = (0..count).map(|_| TcpListener::bind("127.0.0.1:0"));
    listeners.collect::<io::Result<Vec<_>>>()?.iter().map(TcpListener::local_addr).collect()
}

fn size(path: &Path) -> io::Result<u64> {
    let metadata = fs::symlink_metadata(path)?;
    if !metadata.is_dir() {
        return Ok(metadata.len());
    }
    fs::read_dir(path)?.map(|entry| size(&entry?.path())).sum()
}

const STARTING: Duration = Duration::from_secs(300);
