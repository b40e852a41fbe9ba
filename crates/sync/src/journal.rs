//! What has changed and is not on the disk yet.

use std::collections::BTreeSet;

use crate::key::Key;

/// Keys whose records are to be written down. There are never more than the table has, or has had
/// since they were last taken.
#[derive(Debug, Default)]
pub(crate) struct Journal {
    is_kept: bool,
    keys: BTreeSet<Key>,
    /// How many changes have been noted so far.
    noted: u64,
}

impl Journal {
    pub(crate) fn keep(&mut self) {
        self.is_kept = true;
    }

    /// Whether the node has a store.
    pub(crate) fn is_kept(&self) -> bool {
        self.is_kept
    }

    pub(crate) fn note(&mut self, key: &Key) {
        if self.is_kept {
            self.keys.insert(key.clone());
            self.noted += 1;
        }
    }

    pub(crate) fn noted(&self) -> u64 {
        self.noted
    }

    pub(crate) fn take(&mut self) -> BTreeSet<Key> {
        std::mem::take(&mut self.keys)
    }
}
