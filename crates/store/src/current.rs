//! Format 3: a log for the latest writes, and the database for all earlier ones.
//!
//! | module | responsibility |
//! | --- | --- |
//! | `log`, `op` | makes a write durable, with one sync |
//! | `checkpoint` | moves the log into the database |
//! | `tree`, `deferred` | the entries, and the changes that wait for them |
//! | `view` | reads through all three, and verifies values |
//! | `salvage` | reads what is left of a damaged file |
//!
//! A key is stored behind a tag, and a value before a checksum of both. That is computed once, and then only copied.
//!
//! A file of format 3 has three parts: a first page that states its purpose, a *log* of 256 KiB,
//! and the database.
//!
//! | step | when | cost |
//! | --- | --- | --- |
//! | a frame in the log | each write. A thread writes all waiting changes together | one sequential write and one sync |
//! | a *checkpoint* moves the log into the database | the log is three quarters full, a write does not fit, over 128 large values are removed, or the file is closed | one transaction |
//! | a *pass* moves deferred changes into their buckets | they reach a third of the entries or bytes, or 6 MiB of keys; a sixteenth after a minute without writes | 1 to 8 MiB of buckets with each checkpoint. If it falls behind, each write is followed by one |
//!
//! A checkpoint rewrites a bucket only if that gets many changes, or the database has less than 1
//! MiB. It *defers* the others: it appends them to pages of their own, and keeps their keys in
//! memory. An overwrite of a random key thus shares the cost of its bucket with its neighbours.

mod checkpoint;
mod deferred;
mod log;
mod op;
pub(crate) mod salvage;
mod tree;
mod view;

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use redb::{ReadableDatabase as _, ReadableTable as _};

use self::checkpoint::{Progress, State};
use self::deferred::{CHUNKS, Chunks, Deferred};
pub(crate) use self::log::LOG_BYTES;
use self::log::{Draft, Log};
use self::op::Op;
use self::tree::{Editor, INDEX, Place};
pub(crate) use self::view::DamagedValue;
use self::view::{Batch, Tables, View};
use crate::changes::Changes;
use crate::compaction::{Load, Sweep};
use crate::file::StoreFile;
use crate::layout::Snapshot;
use crate::layout::pages::PAGES;

/// The content of an open file.
#[derive(Debug)]
pub(crate) struct Current {
    view: RwLock<View>,
    writing: Mutex<Writing>,
}

#[derive(Debug)]
struct Writing {
    log: Log,
    progress: Progress,
    /// Removals in the log that may free the pages of a large value. A checkpoint reads all of those.
    freeing: usize,
}

impl Current {
    /// Fills an empty database, with bounded memory.
    pub(crate) fn create(
        file: &StoreFile,
        database: &redb::Database,
        original: Option<&dyn Snapshot>,
    ) -> Result<Self, redb::Error> {
        let salt = crate::system::random();
        Log::reserve(file, salt)?;
        let transaction = database.begin_write()?;
        let mut editor = Editor::new(&transaction, None)?;
        let (mut batch, mut bytes) = (Batch::new(), 0);
        let mut add = |tag, key: &[u8], value: &[u8]| {
            batch.extend([stored(tag, key, Some(value))]);
            bytes += key.len() + value.len() + 64;
            if bytes >= COPIED_AT_ONCE {
                checkpoint::settle_all(&mut editor, &Vec::from_iter(borrowed(&batch)))?;
                (batch, bytes) = (Batch::new(), 0);
            }
            Ok(())
        };
        if let Some(original) = original {
            for name in original.meta_names()? {
                add(NAME, name.as_bytes(), &original.meta(&name)?.unwrap_or_default())?;
            }
            original.visit(&[], &mut |key, value| add(ENTRY, key, value))?;
        }
        checkpoint::settle_all(&mut editor, &Vec::from_iter(borrowed(&batch)))?;
        State { salt, checkpoint: 0, counts: editor.counts, first: 1, next: 1 }
            .save(&transaction)?;
        drop((editor, transaction.open_table(CHUNKS)?));
        transaction.commit()?;
        Self::open(file, database)
    }

    pub(crate) fn open(file: &StoreFile, database: &redb::Database) -> Result<Self, redb::Error> {
        let transaction = database.begin_read()?;
        let (state, tables) = (State::load(&transaction)?, Tables::new(&transaction)?);
        let (mut deferred, mut recent) = (Deferred::default(), Batch::new());
        for number in state.first..state.next {
            deferred.replay(
                number,
                tables.chunks.get(number)?.ok_or_else(deferred::damaged)?.value(),
            )?;
        }
        let log = Log::open(file, state.salt, state.checkpoint, |op| {
            if let Op::Change(key, value) = op {
                recent.insert(key.to_vec(), value.map(<[u8]>::to_vec));
            }
        })?;
        let (deferred, recent) = (Arc::new(deferred), Arc::new(recent));
        let view = View { tables, state, deferred, recent, damage: Arc::default() };
        let writing = Writing { log, progress: Progress::default(), freeing: 0 };
        Ok(Self { view: RwLock::new(view), writing: Mutex::new(writing) })
    }

    /// The database may have copied damage into a page with a valid checksum.
    pub(crate) fn verify(&self) -> Result<(), redb::Error> {
        self.view().visit_tagged(&[], &mut |_, _| Ok(()))
    }

    /// Writes go on meanwhile.
    pub(crate) fn snapshot(&self) -> impl Snapshot + use<> {
        self.view().clone()
    }

    /// A snapshot would make the next write copy the keys of all changes.
    pub(crate) fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, redb::Error> {
        self.view().get(key)
    }

    /// Whether a snapshot is in use, which keeps pages from being reused.
    pub(crate) fn has_readers(&self) -> bool {
        Arc::strong_count(&self.view().damage) > 1
    }

    /// Whether deferred changes are on their way into the buckets.
    pub(crate) fn is_passing(&self) -> bool {
        let progress = &self.writing().progress;
        progress.pass.is_some() || progress.obsolete > self.view().state.first
    }

    pub(crate) fn is_ours(&self) -> io::Result<bool> {
        self.writing().log.is_ours()
    }

    /// A number that rises with each write.
    pub(crate) fn position(&self) -> u64 {
        self.writing().log.position()
    }

    /// If a damaged value was found since the last call: the keys of all damaged entries.
    pub(crate) fn take_damaged(&self) -> Option<Vec<Vec<u8>>> {
        let view = self.view();
        let mut damage = view.damage();
        let is_new = std::mem::take(&mut damage.is_new);
        let keys = damage.keys.iter().filter_map(|key| key.strip_prefix(&[ENTRY]));
        is_new.then(|| keys.map(<[u8]>::to_vec).collect())
    }

    pub(crate) fn write(
        &self,
        database: &redb::Database,
        changes: &Changes,
    ) -> Result<(), redb::Error> {
        let names = changes.meta().map(|(name, value)| stored(NAME, name.as_bytes(), Some(value)));
        let entries = changes.entries().map(|(key, value)| stored(ENTRY, key, value));
        let mut batch: Batch = names.chain(entries).collect();
        let mut writing = self.writing();
        if changes.clears() {
            return self.clear(database, &mut writing, &batch);
        }
        let view = self.view();
        // The next opening would find the damage that a deferred change has left behind.
        let is_repair = view.damage().keys.iter().any(|key| batch.contains_key(key));
        for (key, _) in batch.iter().filter(|it| it.1.is_none() && view.state.counts.heavy > 0) {
            writing.freeing +=
                usize::from(Place::of(&view.tables.index, key).is_ok_and(|it| it.is_heavy));
        }
        if changes.bytes() <= LOG_BYTES / 2 && writing.freeing <= MAX_FREEING && !is_repair {
            // The memory of a node comes with each write, and seldom changes.
            batch.retain(|key, value| view.recent.get(key) != Some(value));
            let mut frame = Draft::with_room(changes.bytes());
            borrowed(&batch).for_each(|(key, value)| frame.push(Op::Change(key, value)));
            if writing.log.has_room(frame.len()) {
                drop(view);
                writing.log.append(frame)?;
                Arc::make_mut(&mut self.view_mut().recent).extend(batch);
                return Ok(());
            }
        }
        if is_repair {
            writing.progress.pass = Some((Vec::new(), view.state.next));
        }
        drop(view);
        self.checkpoint(database, &mut writing, &batch, !is_repair)?;
        self.view().damage().keys.retain(|key| !batch.contains_key(key));
        Ok(())
    }

    /// Makes a checkpoint if one is due, and returns whether it was. If it `looks`, also to free the pages of values.
    pub(crate) fn checkpoint_if_due(
        &self,
        database: &redb::Database,
        load: Load,
        looks: bool,
    ) -> Result<bool, redb::Error> {
        let is_pending = self.is_passing();
        let (mut writing, view) = (self.writing(), self.view());
        let mut is_due = !writing.log.has_room(LOG_BYTES / 4)
            || is_pending && (load != Load::Busy || is_behind(&view))
            || load == Load::Idle && !view.recent.is_empty();
        if looks && view.state.counts.heavy > 0 {
            for key in view.recent.keys().filter(|key| key.starts_with(&[ENTRY])) {
                is_due = is_due || Place::of(&view.tables.index, key)?.is_heavy;
            }
        }
        if !is_pending && load == Load::Idle && needs_pass(&view, 16)? {
            (writing.progress.pass, is_due) = (Some((Vec::new(), view.state.next)), true);
        }
        drop(view);
        if is_due {
            self.checkpoint(database, &mut writing, &Batch::new(), true)?;
        }
        Ok(is_due)
    }

    /// Empties the log, so that the end of the file's last write is known for sure.
    pub(crate) fn close(&self, database: &redb::Database) -> Result<(), redb::Error> {
        let mut writing = self.writing();
        if self.view().recent.is_empty() || !writing.log.is_ours()? {
            return Ok(());
        }
        self.checkpoint(database, &mut writing, &Batch::new(), true)
    }

    /// Writes the next so many bytes of the database anew.
    pub(crate) fn sweep(
        &self,
        database: &redb::Database,
        sweep: &mut Sweep,
        bytes: u64,
    ) -> Result<(), redb::Error> {
        let mut writing = self.writing();
        let transaction = database.begin_write()?;
        match sweep.stage.wrapping_sub(Sweep::WAIT) {
            0 => sweep.rewrite(&mut transaction.open_table(PAGES)?, bytes)?,
            1 => sweep.rewrite(&mut transaction.open_table(CHUNKS)?, bytes)?,
            2 => sweep.rewrite(&mut transaction.open_table(INDEX)?, bytes)?,
            _ => {
                self.view().state.save(&transaction)?;
                sweep.stage += 1;
            }
        }
        transaction.commit()?;
        self.view_mut().tables = Tables::new(&database.begin_read()?)?;
        Ok(writing.log.advance()?)
    }

    /// Opens the file again after the database has compacted it.
    pub(crate) fn reopen(file: &StoreFile, database: &redb::Database) -> Result<Self, redb::Error> {
        let current = Self::open(file, database)?;
        current.writing().log.advance()?;
        Ok(current)
    }

    fn checkpoint(
        &self,
        database: &redb::Database,
        writing: &mut Writing,
        later: &Batch,
        may_defer: bool,
    ) -> Result<(), redb::Error> {
        let view = self.view();
        let changes: BTreeMap<_, _> = borrowed(&view.recent).chain(borrowed(later)).collect();
        let may_defer = may_defer
            && view.tables.size()? > SMALL
            && view.deferred.memory() < 2 * DEFERRED_MEMORY;
        let transaction = database.begin_write()?;
        let (state, chunks) =
            checkpoint::write(&transaction, &view, &changes, may_defer, &mut writing.progress)?;
        transaction.commit()?;
        drop(view);
        self.publish(database, writing, state, Some(&chunks))
    }

    /// Replaces all entries. It reads only the named values, so it also replaces damage.
    fn clear(
        &self,
        database: &redb::Database,
        writing: &mut Writing,
        later: &Batch,
    ) -> Result<(), redb::Error> {
        let view = self.view();
        let mut names = Batch::new();
        view.scan(&[NAME], &mut |key, value| {
            names.insert(key.to_vec(), Some(value.to_vec()));
            Ok(())
        })?;
        let changes: BTreeMap<_, _> = borrowed(&names).chain(borrowed(later)).collect();
        let transaction = database.begin_write()?;
        let mut editor = Editor::new(&transaction, None)?;
        checkpoint::settle_all(&mut editor, &Vec::from_iter(changes))?;
        transaction.open_table(CHUNKS)?.retain(|_, _| false)?;
        let (checkpoint, first) = (view.state.checkpoint.wrapping_add(1), view.state.next);
        let state = State { checkpoint, counts: editor.counts, first, ..view.state };
        state.save(&transaction)?;
        drop(editor);
        transaction.commit()?;
        view.damage().keys.clear();
        drop(view);
        self.publish(database, writing, state, None)
    }

    /// Shows a checkpoint to readers. Without `chunks`, all deferred changes are gone.
    fn publish(
        &self,
        database: &redb::Database,
        Writing { log, progress, freeing }: &mut Writing,
        state: State,
        chunks: Option<&Chunks>,
    ) -> Result<(), redb::Error> {
        log.restart(state.checkpoint);
        *freeing = 0;
        let tables = Tables::new(&database.begin_read()?)?;
        let mut view = self.view_mut();
        match chunks {
            Some(chunks) => (view.state.next..).zip(&chunks.0).try_for_each(|(number, it)| {
                Arc::make_mut(&mut view.deferred).replay(number, it)
            })?,
            None => view.deferred = Arc::default(),
        }
        (view.tables, view.state, view.recent) = (tables, state, Arc::default());
        if view.deferred.len() == 0 {
            *progress = Progress { pass: None, obsolete: state.next };
        } else if progress.pass.is_none()
            && progress.obsolete <= state.first
            && needs_pass(&view, 3)?
        {
            progress.pass = Some((Vec::new(), state.next));
        }
        Ok(())
    }

    fn view(&self) -> RwLockReadGuard<'_, View> {
        self.view.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn view_mut(&self) -> RwLockWriteGuard<'_, View> {
        self.view.write().unwrap_or_else(PoisonError::into_inner)
    }

    fn writing(&self) -> MutexGuard<'_, Writing> {
        self.writing.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether the deferred changes exceed this part of the entries, or their memory.
fn needs_pass(view: &View, part: u64) -> Result<bool, redb::Error> {
    Ok(view.deferred.len() as u64 > view.state.counts.entries / part
        || view.state.chunk_bytes() > view.tables.size()? / part
        || view.deferred.memory() > DEFERRED_MEMORY)
}

/// Whether a pass is slower than new changes. Removals fill the log slowly, so they bring few checkpoints. Once nothing can
/// be deferred, a single one would rewrite all buckets.
fn is_behind(view: &View) -> bool {
    view.deferred.memory() > DEFERRED_MEMORY + DEFERRED_MEMORY / 4
}

fn tagged(tag: u8, key: &[u8]) -> Vec<u8> {
    [&[tag], key].concat()
}

/// A change as it is stored.
fn stored(tag: u8, key: &[u8], value: Option<&[u8]>) -> (Vec<u8>, Option<Vec<u8>>) {
    let key = tagged(tag, key);
    let value = value.map(|value| [value, &checksum(&[&key, value]).to_le_bytes()].concat());
    (key, value)
}

fn borrowed(batch: &Batch) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
    batch.iter().map(|(key, value)| (&key[..], value.as_deref()))
}

/// The CRC-32 of these bytes.
fn checksum(parts: &[&[u8]]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    parts.iter().for_each(|part| hasher.update(part));
    hasher.finalize()
}

/// The tags of named values and of entries.
const NAME: u8 = 0;
const ENTRY: u8 = 1;
/// Up to this size, rewriting all buckets costs little more than deferring.
const SMALL: u64 = if cfg!(test) { 128 << 10 } else { 1 << 20 };
const DEFERRED_MEMORY: usize = 6 << 20;
const MAX_FREEING: usize = 128;
const COPIED_AT_ONCE: usize = 1 << 20;

#[cfg(test)]
mod tests;
