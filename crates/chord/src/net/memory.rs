//! How many records fit into the memory of this process.

use std::fs;
use std::path::Path;

/// `None` where the memory is unknown: on other systems than Linux.
pub(super) fn max_records() -> Option<usize> {
    let bytes = memory(|path| fs::read_to_string(path).ok())?;
    (bytes / BYTES_PER_RECORD).try_into().ok()
}

/// The memory of the machine, or the lowest limit of the control groups above this process, in either version.
fn memory(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let info = read(Path::new("/proc/meminfo"))?;
    let total = info.lines().find_map(|line| line.strip_prefix("MemTotal:")?.strip_suffix("kB"))?;
    let mut bytes = total.trim().parse::<u64>().ok()?.saturating_mul(1 << 10);
    for line in read(Path::new("/proc/self/cgroup")).unwrap_or_default().lines() {
        let (root, file, group) = match line.splitn(3, ':').collect::<Vec<_>>()[..] {
            [_, "", group] => ("/sys/fs/cgroup", "memory.max", group),
            [_, "memory", group] => ("/sys/fs/cgroup/memory", "memory.limit_in_bytes", group),
            _ => continue,
        };
        for group in Path::new(group.trim_start_matches('/')).ancestors() {
            let limit = read(&Path::new(root).join(group).join(file));
            bytes = limit.and_then(|it| it.trim().parse().ok()).unwrap_or(bytes).min(bytes);
        }
    }
    Some(bytes)
}

/// Twice as many records as the limit still fit, if they are small.
const BYTES_PER_RECORD: u64 = 600;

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
        let version_1 = "/sys/fs/cgroup/memory/memory.limit_in_bytes";
        assert_eq!(with("3:cpu:/\n2:memory:/docker/1\n", version_1), Some(100));
    }
}
