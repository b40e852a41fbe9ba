//! When a failed write is retried, and which of its changes can be dropped.

use std::time::Duration;

use crate::changes::Changes;
use crate::store::Store;

/// How long to wait after a failed attempt.
#[derive(Debug)]
pub(super) struct Pause {
    /// Even if somebody waits.
    pub(super) least: Duration,
    pub(super) most: Duration,
    /// How many changes were left when some were last dropped.
    pub(super) kept: usize,
}

impl Default for Pause {
    fn default() -> Self {
        Self { least: FIRST_PAUSE, most: FIRST_PAUSE / 2, kept: 0 }
    }
}

impl Pause {
    /// After an attempt that took so long.
    pub(super) fn extend(&mut self, took: Duration) {
        self.least = FIRST_PAUSE.max(took * 4);
        self.most = (self.most * 2).min(LONGEST_PAUSE).max(self.least);
    }
}

/// Removals of keys that the file does not have. Without a look at them, keys that come and go while
/// nothing can be written would fill the memory.
pub(super) fn absent_removals(changes: &Changes, store: &Store) -> Vec<Vec<u8>> {
    let removed = changes.entries().filter(|(_, value)| value.is_none()).map(|(key, _)| key);
    let looked_up = removed.map_while(|key| Some((key, store.get(key).ok()?)));
    looked_up.filter(|(_, found)| found.is_none()).map(|(key, _)| key.to_vec()).collect()
}

/// Between a failed attempt and the next.
pub(super) const FIRST_PAUSE: Duration = Duration::from_millis(100);
pub(super) const LONGEST_PAUSE: Duration = Duration::from_secs(5);
