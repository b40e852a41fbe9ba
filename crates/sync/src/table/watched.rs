//! The changes of a few keys, for a reader that would otherwise have to look at all of them after each step.

use std::collections::BTreeSet;

/// Keys by their [positions](crate::key::position).
#[derive(Debug, Default)]
pub(crate) struct Watched {
    keys: BTreeSet<u64>,
    changed: BTreeSet<u64>,
}

impl Watched {
    pub(crate) fn add(&mut self, position: u64) {
        self.keys.insert(position);
    }

    pub(crate) fn remove(&mut self, position: u64) {
        self.keys.remove(&position);
    }

    /// The watched keys whose records have changed since the last call.
    pub(crate) fn take_changed(&mut self) -> BTreeSet<u64> {
        std::mem::take(&mut self.changed)
    }

    pub(super) fn note(&mut self, position: u64) {
        if self.keys.contains(&position) {
            self.changed.insert(position);
        }
    }
}
