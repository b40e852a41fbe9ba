//! A program under test in a home of its own, and the resources that it uses.

use std::fs::{self, File};
use std::process::{Child, Command};
use std::thread;
use std::time::Duration;

use super::scratch::Directory;
use super::{Result, TIMEOUT};
use crate::step::now;

/// Dropping it ends the process, and removes its home.
pub(super) struct Process {
    pub(super) child: Child,
    home: Directory,
    peak: u64,
}

/// What a process has used since its start.
#[derive(Clone, Copy)]
pub(super) struct Usage {
    /// User and system time.
    pub(super) cpu: Duration,
    /// The most bytes in memory.
    pub(super) peak: u64,
}

impl Process {
    pub(super) fn spawn(command: &mut Command, home: Directory) -> Result<Self> {
        command.env("HOME", home.path()).stderr(File::create(home.path().join(LOG))?);
        Ok(Self { child: command.spawn()?, home, peak: 0 })
    }

    /// Its standard error so far.
    pub(super) fn log(&self) -> String {
        let log = fs::read(self.home.path().join(LOG)).unwrap_or_default();
        String::from_utf8_lossy(&log).into_owned()
    }

    /// The last line of its standard error.
    pub(super) fn last_words(&self) -> String {
        self.log().trim_end().rsplit(['\n', '\r']).next().unwrap_or_default().to_owned()
    }

    /// Does not collect the process, so that its usage stays readable.
    pub(super) fn has_ended(&self) -> Result<bool> {
        Ok(self.stat()?.first().is_some_and(|state| state == "Z"))
    }

    /// The peak of a process that has ended is the one of the last call before its end.
    pub(super) fn usage(&mut self) -> Result<Usage> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.child.id()))?;
        if let Some(peak) = status.lines().find_map(|line| line.strip_prefix("VmHWM:")) {
            self.peak = peak.trim_end_matches("kB").trim().parse::<u64>()? * 1024;
        }
        let mut ticks = 0;
        for field in self.stat()?.iter().skip(11).take(2) {
            ticks += field.parse::<u32>()?;
        }
        Ok(Usage { cpu: TICK * ticks, peak: self.peak })
    }

    /// The fields of `/proc/ID/stat` that follow the name.
    fn stat(&self) -> Result<Vec<String>> {
        let stat = fs::read_to_string(format!("/proc/{}/stat", self.child.id()))?;
        let (_, fields) = stat.rsplit_once(')').ok_or("/proc has an unknown format")?;
        Ok(fields.split_whitespace().map(str::to_owned).collect())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // It may have ended by itself.
        _ = self.child.kill();
        _ = self.child.wait();
    }
}

/// Tests a condition every few milliseconds, until it holds.
pub(super) fn wait_until(what: &str, mut holds: impl FnMut() -> Result<bool>) -> Result<()> {
    let start = now();
    while !holds()? {
        if start.elapsed() > TIMEOUT {
            return Err(format!("waited {TIMEOUT:?} until {what}").into());
        }
        thread::sleep(TICK);
    }
    Ok(())
}

const LOG: &str = "log";
/// The unit of times in `/proc`.
const TICK: Duration = Duration::from_millis(10);
