//! A checkpoint: one transaction that empties the log.
//!
//! A change goes into its bucket if that gets many, and is deferred otherwise. When many are deferred, a *pass* goes
//! through the keys, a bounded step with each checkpoint. At its end, the chunks from before it are obsolete.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};

use redb::{ReadTransaction, ReadableTable as _, TableDefinition, WriteTransaction};

use super::deferred::{self, CHUNKS, Chunks};
use super::op::Op;
use super::tree::{Counts, Editor};
use super::view::View;
use crate::layout::pages::{Change, PAGE, PIECE};

/// What each checkpoint saves besides the entries.
#[derive(Clone, Copy, Debug)]
pub(super) struct State {
    /// See [`Log`](super::log::Log).
    pub(super) salt: u64,
    pub(super) checkpoint: u32,
    pub(super) counts: Counts,
    /// The number of the first chunk, and that of the next one.
    pub(super) first: u64,
    pub(super) next: u64,
}

impl State {
    pub(super) fn load(transaction: &ReadTransaction) -> Result<Self, redb::Error> {
        let table = transaction.open_table(STATE)?;
        let [salt, checkpoint, entries, heavy, first, next] =
            table.get(0)?.ok_or_else(deferred::damaged)?.value();
        Ok(Self {
            salt,
            checkpoint: checkpoint as u32,
            counts: Counts { entries, heavy },
            first,
            next,
        })
    }

    pub(super) fn save(self, transaction: &WriteTransaction) -> Result<(), redb::Error> {
        let Self { salt, checkpoint, counts, first, next } = self;
        let numbers = [salt, checkpoint.into(), counts.entries, counts.heavy, first, next];
        transaction.open_table(STATE)?.insert(0, numbers)?;
        Ok(())
    }

    pub(super) fn chunk_bytes(&self) -> u64 {
        (self.next - self.first) * PAGE as u64
    }
}

/// How far the deferred changes are on their way into the buckets. A new opening begins anew.
#[derive(Clone, Debug, Default)]
pub(super) struct Progress {
    /// The key at which the pass continues, and the next chunk at its beginning.
    pub(super) pass: Option<(Vec<u8>, u64)>,
    /// Chunks before this one only wait for their removal.
    pub(super) obsolete: u64,
}

/// Puts changes into the buckets of a transaction.
pub(super) fn settle_all(
    editor: &mut Editor<'_>,
    mut changes: &[Change<'_>],
) -> Result<(), redb::Error> {
    while let Some((first, _)) = changes.first() {
        let place = editor.find(first)?;
        let count =
            changes.partition_point(|(key, _)| place.end.as_deref().is_none_or(|end| *key < end));
        editor.change(&place, changes.split_off(..count).unwrap_or_default())?;
    }
    Ok(())
}

/// Writes the changes, and takes a step of the pass. Returns the new state and the new chunks.
pub(super) fn write(
    transaction: &WriteTransaction,
    view: &View,
    changes: &BTreeMap<&[u8], Option<&[u8]>>,
    may_defer: bool,
    progress: &mut Progress,
) -> Result<(State, Chunks), redb::Error> {
    let mut editor = Editor::new(transaction, Some(view.state.counts))?;
    let (mut state, mut chunks) = (view.state, Chunks::default());
    // The pass has to outrun new changes.
    let bytes: usize = changes.iter().map(|(key, value)| size(key, *value)).sum();
    let least = if super::is_behind(view) { GREATEST_STEP } else { LEAST_STEP };
    let mut budget = (8 * bytes).clamp(least, GREATEST_STEP);
    let mut next = Some(Vec::new());
    while let Some(from) = next {
        let cursor = progress.pass.as_ref().filter(|_| budget > 0).map(|it| (&it.0).max(&from));
        let old = cursor.and_then(|it| view.deferred.range((Included(it), Unbounded)).next());
        let new = changes.range::<[u8], _>((Included(&from[..]), Unbounded)).next();
        let keys = old.map(|it| it.0).into_iter().chain(new.map(|it| *it.0));
        let Some(key) = keys.min() else { break };
        let place = editor.find(key)?;
        // A bucket that has joined an earlier one begins with keys that are done.
        let range = place.from(&from);
        let group = || changes.range::<[u8], _>(range).map(|(key, value)| (*key, *value));
        let is_passed = old.is_some_and(|it| place.end.as_deref().is_none_or(|end| it.0 < end));
        if may_defer && !is_passed && !place.is_heavy && is_sparse(group()) {
            group().for_each(|(key, value)| chunks.push(Op::Change(key, value)));
        } else {
            let mut all = BTreeMap::new();
            for (key, location) in
                view.deferred.range(range).filter(|it| !changes.contains_key(it.0))
            {
                all.insert(key, deferred::load(&view.tables.chunks, location)?.map(Cow::from));
            }
            all.extend(group().map(|(key, value)| (key, value.map(Cow::from))));
            let all = Vec::from_iter(all.iter().map(|(key, value)| (*key, value.as_deref())));
            let read = editor.change(&place, &all)?;
            if view.deferred.range(range).next().is_some() {
                chunks.push(Op::Settled(from.as_slice().max(&place.start), place.end.as_deref()));
            }
            if let Some((cursor, _)) = progress.pass.as_mut().filter(|_| is_passed) {
                budget = budget
                    .saturating_sub(read + all.iter().map(|it| size(it.0, it.1)).sum::<usize>());
                match &place.end {
                    Some(end) => cursor.clone_from(end),
                    None => budget = usize::MAX,
                }
            }
        }
        next = place.end;
    }
    if let Some((_, began)) = progress.pass.take_if(|_| budget > 0) {
        progress.obsolete = began;
    }

    let mut table = transaction.open_table(CHUNKS)?;
    chunks.save(&mut table, state.next)?;
    state.next += chunks.0.len() as u64;
    let kept = progress.obsolete.clamp(state.first, state.first + REMOVED_AT_ONCE);
    table.retain_in(state.first..kept, |_, _| false)?;
    state = State {
        checkpoint: state.checkpoint.wrapping_add(1),
        counts: editor.counts,
        first: kept,
        ..state
    };
    state.save(transaction)?;
    Ok((state, chunks))
}

/// Whether the changes of a bucket are too few to pay for rewriting it, and each fits into a chunk.
fn is_sparse<'a>(changes: impl Iterator<Item = Change<'a>>) -> bool {
    let (mut count, mut bytes) = (0, 0);
    for size in changes.map(|(key, value)| size(key, value)) {
        (count, bytes) = (count + 1, bytes + size);
        if count > MANY || bytes > 2 * PIECE || size > PIECE - 16 {
            return false;
        }
    }
    true
}

fn size(key: &[u8], value: Option<&[u8]>) -> usize {
    key.len() + value.map_or(0, <[u8]>::len)
}

const STATE: TableDefinition<'_, u8, [u64; 6]> = TableDefinition::new("state");
/// A quarter of the entries of a full bucket.
const MANY: usize = 24;
/// The bytes of buckets that one step of a pass rewrites.
const LEAST_STEP: usize = if cfg!(test) { 64 << 10 } else { 1 << 20 };
const GREATEST_STEP: usize = 8 << 20;
const REMOVED_AT_ONCE: u64 = 1_024;
