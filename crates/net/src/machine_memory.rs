//! The memory that this process may use. Default limits are shares of it.

use std::fs;
use std::path::Path;
use std::sync::LazyLock;

use super::system::System;

/// In bytes, as it was at the first call. `None` where it is unknown: on other systems than Linux, and in a
/// simulation.
#[must_use]
pub fn machine_memory() -> Option<usize> {
    static BYTES: LazyLock<Option<u64>> =
        LazyLock::new(|| memory(|path| fs::read_to_string(path).ok()));
    if System::current().is_simulated() {
        return None;
    }
    BYTES.map(|bytes| bytes.try_into().unwrap_or(usize::MAX))
}

/// `limit`, or the memory divided by `divisor` if that is less.
#[must_use]
pub fn fit_memory(limit: usize, divisor: usize) -> usize {
    machine_memory().map_or(limit, |bytes| limit.min(bytes / divisor))
}

/// The lowest of the machine's memory, the limits of this process, and those of its control groups in either version.
fn memory(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let info = read(Path::new("/proc/meminfo"))?;
    let total = info.lines().find_map(|line| line.strip_prefix("MemTotal:")?.strip_suffix("kB"))?;
    let mut bytes = total.trim().parse::<u64>().ok()?.saturating_mul(1 << 10);
    for line in read(Path::new("/proc/self/limits")).unwrap_or_default().lines() {
        let limits = line.strip_prefix("Max data size").or(line.strip_prefix("Max address space"));
        let soft = limits.and_then(|columns| columns.split_whitespace().next()?.parse().ok());
        bytes = soft.unwrap_or(bytes).min(bytes);
    }
    for line in read(Path::new("/proc/self/cgroup")).unwrap_or_default().lines() {
        let (root, files, group): (_, &[_], _) = match line.splitn(3, ':').collect::<Vec<_>>()[..] {
            [_, "", group] => ("/sys/fs/cgroup", &["memory.max", "memory.high"], group),
            [_, "memory", group] => ("/sys/fs/cgroup/memory", &["memory.limit_in_bytes"], group),
            _ => continue,
        };
        for group in Path::new(group.trim_start_matches('/')).ancestors() {
            for file in files {
                let limit = read(&Path::new(root).join(group).join(file));
                bytes = limit.and_then(|text| text.trim().parse().ok()).unwrap_or(bytes).min(bytes);
            }
        }
    }
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_limit_counts() {
        let with = |group: &str, limited: &str| {
            memory(|path| match path.to_str()? {
                "/proc/meminfo" => Some("MemTotal:   8 kB\nMemFree: 1 kB\n".to_owned()),
                "/proc/self/cgroup" => Some(group.to_owned()),
                _ => Some(if path == Path::new(limited) { "100\n" } else { "max\n" }.to_owned()),
            })
        };
        assert_eq!(with("0::/\n", ""), Some(8_192));
        assert_eq!(with("0::/\n", "/sys/fs/cgroup/memory.max"), Some(100));
        assert_eq!(with("0::/a/b\n", "/sys/fs/cgroup/a/memory.max"), Some(100));
        assert_eq!(with("0::/a\n", "/sys/fs/cgroup/a/memory.high"), Some(100));
        let version_1 = "/sys/fs/cgroup/memory/memory.limit_in_bytes";
        assert_eq!(with("3:cpu:/\n2:memory:/docker/1\n", version_1), Some(100));
    }
}
