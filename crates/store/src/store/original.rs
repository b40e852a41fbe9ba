//! Keeps the [origin and the mark](crate::origin) of a node's file up to date.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::{Open, Store, Writing, database_of};
use crate::changes::Changes;
use crate::compaction::Load;
use crate::error::StoreError;
use crate::origin;

#[derive(Debug, Default)]
pub(super) struct Original {
    /// Whether a node writes to this store. No other store records its file.
    is_followed: bool,
    /// The position in the last mark, and when that was made.
    marked: Option<(u64, Instant)>,
}

impl Store {
    /// Whether the file is a copy of the one with which its node last ran.
    pub(crate) fn is_copy(&self) -> Result<bool, StoreError> {
        let open = self.shared();
        let Some((open, database)) = database_of(&open) else { return Ok(false) };
        self.guarded(|| origin::is_copy(&open.file, database))
    }

    /// With the next write, the file becomes the original.
    pub(crate) fn become_original(&self) {
        self.writing().original.is_followed = true;
    }

    /// The changes and the origin, if this is a node's first write to the file.
    pub(super) fn with_origin(
        &self,
        writing: &Writing,
        open: &Open,
        changes: &Changes,
    ) -> Result<Option<Changes>, StoreError> {
        if !writing.original.is_followed || open.has_origin.load(Ordering::Acquire) {
            return Ok(None);
        }
        let mut changes = changes.clone();
        origin::stamp(&open.file, &mut changes).map_err(|error| self.io(error))?;
        Ok(Some(changes))
    }

    /// Lets the mark follow the log. Some file systems then have more to sync, so writes that follow each other share one.
    pub(super) fn mark(&self, writing: &mut Writing, load: Load, now: Instant) {
        let marked = &mut writing.original.marked;
        if load == Load::Busy && marked.is_some_and(|(_, at)| now < at + MARK_EVERY) {
            return;
        }
        let open = self.shared();
        if let Some((open, database)) = database_of(&open)
            && let Ok((current, _)) = database.parts()
            && open.has_origin.load(Ordering::Acquire)
            && !writing.last_failed
            && marked.is_none_or(|(position, _)| position != current.position())
            // The mark is the only sign of a copy that has just been written over the file.
            && open.is_ours().unwrap_or(false)
        {
            origin::mark(&open.file, current.position());
            *marked = Some((current.position(), now));
        }
    }
}

const MARK_EVERY: Duration = Duration::from_millis(250);
