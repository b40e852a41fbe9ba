//! The processes below this one, also those that have left their process group. Only Linux shows
//! them; elsewhere there seem to be none.

use std::collections::BTreeMap;
use std::fs;

use nix::unistd::{Pid, getpid};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Process {
    pub(super) id: Pid,
    pub(super) parent: Pid,
    pub(super) group: Pid,
    pub(super) session: Pid,
    /// Whether it has ended, and only waits for its parent to notice.
    pub(super) is_zombie: bool,
}

/// Makes this process the parent of descendants whose own parent ends. So they can be found, and
/// they are reaped also in a container whose first process reaps nothing.
pub(super) fn adopt_orphans() {
    // Without it, the process group is still supervised.
    #[cfg(target_os = "linux")]
    let _ = nix::sys::prctl::set_child_subreaper(true);
}

pub(super) fn all() -> Vec<Process> {
    let mut children = BTreeMap::<Pid, Vec<Process>>::new();
    // A `/proc` of another process id namespace would name strangers.
    let own = fs::read_link("/proc/self").ok().and_then(|it| it.to_str()?.parse::<i32>().ok());
    let is_ours = own == Some(getpid().as_raw());
    let entries = fs::read_dir("/proc").ok().filter(|_| is_ours).into_iter().flatten().flatten();
    for id in entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()) {
        if let Some(process) = Process::read(Pid::from_raw(id)) {
            children.entry(process.parent).or_default().push(process);
        }
    }
    let mut found = children.remove(&getpid()).unwrap_or_default();
    let mut next = 0;
    while let Some(process) = found.get(next) {
        found.extend(children.remove(&process.id).unwrap_or_default());
        next += 1;
    }
    found
}

impl Process {
    pub(super) fn read(id: Pid) -> Option<Self> {
        Self::parse(id, &String::from_utf8_lossy(&fs::read(format!("/proc/{id}/stat")).ok()?))
    }

    /// See `proc_pid_stat(5)`. The name, in parentheses, can contain anything.
    fn parse(id: Pid, stat: &str) -> Option<Self> {
        let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
        let state = fields.next()?;
        let mut next_id = || fields.next()?.parse().ok().map(Pid::from_raw);
        let (parent, group, session) = (next_id()?, next_id()?, next_id()?);
        // The state is that of the first thread, which others can outlive.
        let threads: u32 = fields.nth(13)?.parse().ok()?;
        Some(Self { id, parent, group, session, is_zombie: state == "Z" && threads <= 1 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_is_a_zombie_only_without_threads_whatever_its_name() {
        let parse = |threads: u8| {
            let stat = format!("9 (a) S 1 (b) Z 2 3 4 0 -1 0 0 0 0 0 0 0 0 0 20 0 {threads} 0 77");
            Process::parse(Pid::from_raw(9), &stat).unwrap()
        };
        let [id, parent, group, session] = [9, 2, 3, 4].map(Pid::from_raw);
        assert_eq!(parse(1), Process { id, parent, group, session, is_zombie: true });
        assert!(!parse(2).is_zombie);
    }
}
