//! Measures the memory use of a run that has the process to itself.

use std::sync::atomic::{AtomicU64, Ordering};

/// The memory of the process at the start of a run.
#[derive(Debug)]
pub(crate) struct Memory {
    /// Runs that had started in this process, with this one.
    started: u64,
    before: Option<u64>,
}

static RUNNING: AtomicU64 = AtomicU64::new(0);
static STARTED: AtomicU64 = AtomicU64::new(0);

impl Memory {
    pub(crate) fn measure() -> Self {
        RUNNING.fetch_add(1, Ordering::SeqCst);
        Self { started: STARTED.fetch_add(1, Ordering::SeqCst) + 1, before: resident() }
    }

    /// Bytes by which the process has grown since. `None` if another run has shared it meanwhile, or if the
    /// system does not report it.
    pub(crate) fn grown(&self) -> Option<u64> {
        let is_alone =
            RUNNING.load(Ordering::SeqCst) == 1 && STARTED.load(Ordering::SeqCst) == self.started;
        let (now, before) = resident().zip(self.before).filter(|_| is_alone)?;
        Some(now.saturating_sub(before))
    }
}

impl Drop for Memory {
    fn drop(&mut self) {
        RUNNING.fetch_sub(1, Ordering::SeqCst);
    }
}

/// Bytes of memory that the process uses, as proc(5) reports them in `statm`.
fn resident() -> Option<u64> {
    let text = std::fs::read_to_string("/proc/self/statm").ok()?;
    let pages: u64 = text.split_whitespace().nth(1)?.parse().ok()?;
    Some(pages * 4_096)
}
