//! Counters of Linux, which measure all libraries alike.

use std::fs::read_to_string;
use std::time::Duration;

use crate::Result;

/// The bytes that all processes have sent over loopback, with packet headers and acknowledgements.
pub(crate) fn loopback_bytes() -> Result<u64> {
    let devices = read("/proc/net/dev")?;
    let counters = devices.lines().find_map(|line| line.trim_start().strip_prefix("lo:"));
    Ok(counters.and_then(|it| it.split_whitespace().next()).ok_or("no device `lo`")?.parse()?)
}

/// The user and system time of all threads of this process, in steps of 10 ms.
pub(crate) fn cpu_time() -> Result<Duration> {
    let status = read("/proc/self/stat")?;
    let (_, fields) = status.rsplit_once(')').ok_or("/proc/self/stat has an unknown format")?;
    let mut ticks = 0;
    for field in fields.split_whitespace().skip(11).take(2) {
        ticks += field.parse::<u64>()?;
    }
    Ok(Duration::from_millis(10 * ticks))
}

fn read(path: &str) -> Result<String> {
    Ok(read_to_string(path).map_err(|error| format!("{path}: {error}; run this on Linux"))?)
}
