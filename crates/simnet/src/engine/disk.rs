//! A simulated disk, and the data that survives a crash.

use std::collections::{BTreeMap, VecDeque};
use std::mem;

use bytes::Bytes;
use thiserror::Error;

use crate::engine::streams::Draws;

/// The simulated disk of a node: a key-value map, like files in a directory or entries in a store.
///
/// A [trial](crate::Trial::persist) writes to it on behalf of the node's driver. A write takes
/// time, and is lost if the node stops first. There are two kinds of write:
///
/// - [`commit`](Self::commit) is a database transaction. It is atomic across a crash, and never
///   survives without the earlier transactions. Corruption is detected, and nothing is read from a
///   corrupt disk. `rs2p-store` behaves like this.
/// - [`write`](Self::write) is a plain file write. Until a [`sync`](Self::sync), it is only in the
///   host's memory, so it survives a process crash but not always a host crash. After a host crash,
///   any unsynced write can be missing, regardless of order, or torn: only a prefix of the value
///   remains.
#[derive(Debug)]
pub struct Disk {
    values: BTreeMap<Bytes, Stored>,
    /// Writes that are not durable yet, in order.
    queue: VecDeque<Pending>,
    results: VecDeque<(WriteId, Result<(), DiskError>)>,
    started: u64,
    /// Microseconds since the start.
    now: u64,
    draws: Draws,
    faults: Vec<ActiveFault>,
    power_fails_at: Option<u64>,
}

/// The id of a transaction or sync on a [`Disk`]. Ids increase in start order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct WriteId(u64);

/// An error writing to a [`Disk`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum DiskError {
    /// There is no space left. Nothing was written.
    #[error("no space left on the disk")]
    Full,
    /// The disk failed. Nothing was written.
    #[error("input/output error of the disk")]
    Io,
}

/// What is wrong with a disk at the moment.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum DiskFault {
    /// Each write takes this much longer, in microseconds.
    Slow(u64),
    /// No transaction or sync ends.
    Hung,
    Full,
    /// This share of the writes fails.
    Errors(f64),
    /// The power fails during the next transaction or sync.
    Power,
}

#[derive(Debug)]
struct ActiveFault {
    /// Of the fault in the run.
    number: usize,
    fault: DiskFault,
    /// How many writes it has changed.
    hits: u64,
}

#[derive(Clone, Debug)]
struct Stored {
    value: Bytes,
    /// Whether damage would be detected.
    is_checked: bool,
}

#[derive(Debug)]
struct Pending {
    id: WriteId,
    what: Write,
    done_at: u64,
    result: Result<(), DiskError>,
}

/// A key, and its new value or nothing.
type Change = (Bytes, Option<Bytes>);

#[derive(Debug)]
enum Write {
    Plain(Change),
    Commit(Vec<Change>),
    Sync,
}

impl Disk {
    /// How long a transaction or a sync takes: from half a millisecond to 20, as with flash memory.
    const LATENCY: (u64, u64) = (500, 20_000);
    /// The time after which the system writes unsynced data to the disk: 30 s, as on Linux.
    const WRITE_BACK: u64 = 30_000_000;

    pub(crate) fn new(draws: Draws) -> Self {
        Self {
            values: BTreeMap::new(),
            queue: VecDeque::new(),
            results: VecDeque::new(),
            started: 0,
            now: 0,
            draws,
            faults: Vec::new(),
            power_fails_at: None,
        }
    }

    /// Starts a transaction that sets each key to its value, or removes it if the value is `None`.
    /// [`poll_result`](Self::poll_result) returns the result.
    pub fn commit(&mut self, changes: impl IntoIterator<Item = Change>) -> WriteId {
        self.start(Write::Commit(changes.into_iter().collect()))
    }

    /// Writes or removes a value, without waiting for durability.
    ///
    /// # Errors
    /// The disk is full or fails. Nothing has changed.
    pub fn write(&mut self, key: Bytes, value: Option<Bytes>) -> Result<(), DiskError> {
        self.check()?;
        let done_at = self.now.saturating_add(Self::WRITE_BACK);
        let what = Write::Plain((key, value));
        self.queue.push_back(Pending { id: WriteId(self.started), what, done_at, result: Ok(()) });
        Ok(())
    }

    /// Starts making all earlier writes durable. [`poll_result`](Self::poll_result) returns the
    /// result.
    pub fn sync(&mut self) -> WriteId {
        self.start(Write::Sync)
    }

    /// Returns the next result of a transaction or sync, in start order. A failed one has changed
    /// nothing.
    pub fn poll_result(&mut self) -> Option<(WriteId, Result<(), DiskError>)> {
        self.results.pop_front()
    }

    /// Returns `true` if a transaction or sync is pending, or its result has not been polled.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        !self.results.is_empty() || self.queue.iter().any(Pending::is_barrier)
    }

    fn start(&mut self, what: Write) -> WriteId {
        self.started += 1;
        let id = WriteId(self.started);
        let result = self.check();
        let before = self.queue.iter().rev().find(|write| write.is_barrier());
        let start = before.map_or(self.now, |write| write.done_at.max(self.now));
        let mut took = self.draws.between(Self::LATENCY.0, Self::LATENCY.1);
        let mut power_fails = false;
        for active in &mut self.faults {
            match active.fault {
                DiskFault::Slow(by) => took = took.saturating_add(by),
                DiskFault::Hung => took = u64::MAX,
                DiskFault::Power if active.hits == 0 => power_fails = true,
                _ => continue,
            }
            active.hits += 1;
        }
        if power_fails {
            self.power_fails_at = Some(start.saturating_add(self.draws.between(0, took - 1)));
        }
        self.queue.push_back(Pending { id, what, done_at: start.saturating_add(took), result });
        id
    }

    /// Whether the disk accepts a write now.
    fn check(&mut self) -> Result<(), DiskError> {
        let mut result = Ok(());
        for active in &mut self.faults {
            let error = match active.fault {
                DiskFault::Full => DiskError::Full,
                DiskFault::Errors(share) if self.draws.chance(share) => DiskError::Io,
                _ => continue,
            };
            active.hits += 1;
            result = result.and(Err(error));
        }
        result
    }

    /// Time has passed.
    pub(crate) fn pass(&mut self, now: u64) {
        self.now = now;
        // A transaction or a sync takes what was written before it along.
        let Some(last) = self.queue.iter().rposition(|write| write.done_at <= now) else { return };
        for write in self.queue.drain(..=last) {
            if write.is_barrier() {
                self.results.push_back((write.id, write.result));
            }
            if write.result.is_ok() {
                write.apply(&mut self.values);
            }
        }
    }

    /// When a result comes next, or the power fails.
    pub(crate) fn next_at(&self) -> Option<u64> {
        let barrier = self.queue.iter().find(|write| write.is_barrier());
        barrier.map(|write| write.done_at).into_iter().chain(self.power_fails_at).min()
    }

    /// The node has stopped: its process, or its host.
    pub(crate) fn crash(&mut self, now: u64, is_host: bool) {
        self.pass(now);
        self.results.clear();
        self.power_fails_at = None;
        for mut write in mem::take(&mut self.queue) {
            // What the disk is doing right now can go either way, and nothing behind it has begun.
            let is_last = write.is_barrier();
            let is_open = is_last || is_host;
            if write.result.is_ok() && (!is_open || self.draws.chance(0.5)) {
                if is_host && self.draws.chance(0.5) {
                    write.tear(&mut self.draws);
                }
                write.apply(&mut self.values);
            }
            if is_last {
                break;
            }
        }
    }

    /// All values, for a node that starts.
    pub(crate) fn contents(&self) -> BTreeMap<Bytes, Bytes> {
        let values = self.values.iter();
        values.map(|(key, stored)| (key.clone(), stored.value.clone())).collect()
    }

    /// Everything is lost.
    pub(crate) fn clear(&mut self) {
        self.values.clear();
    }

    /// A copy of what is durable, as a backup.
    pub(crate) fn copy(&self) -> DiskCopy {
        DiskCopy(self.values.clone())
    }

    /// Puts a copy back. `false` if nothing has changed since.
    pub(crate) fn restore(&mut self, copy: &DiskCopy) -> bool {
        let is_same = self.values.len() == copy.0.len()
            && self.values.iter().zip(&copy.0).all(|((key, one), (other_key, other))| {
                key == other_key && one.value == other.value
            });
        self.values.clone_from(&copy.0);
        !is_same
    }

    /// A part of the disk goes bad. `false` if there was nothing on it.
    pub(crate) fn damage(&mut self) -> bool {
        let place = self.draws.between(0, (self.values.len() as u64).saturating_sub(1));
        let Some((_, stored)) = self.values.iter_mut().nth(place as usize) else { return false };
        if stored.is_checked {
            self.values.retain(|_, stored| !stored.is_checked);
            return true;
        }
        let mut bytes = stored.value.to_vec();
        let bit = self.draws.between(0, (bytes.len() as u64 * 8).saturating_sub(1));
        if let Some(byte) = bytes.get_mut(bit as usize / 8) {
            *byte ^= 1 << (bit % 8);
        }
        stored.value = bytes.into();
        true
    }

    /// Something is wrong until [`mend`](Self::mend) is called with the same number.
    pub(crate) fn disturb(&mut self, number: usize, fault: DiskFault) {
        self.faults.push(ActiveFault { number, fault, hits: 0 });
    }

    /// A fault ends. Returns how many writes it has changed.
    pub(crate) fn mend(&mut self, number: usize) -> u64 {
        let hits = self.hits(number);
        self.faults.retain(|active| active.number != number);
        if self.faults.iter().all(|active| active.fault != DiskFault::Hung) {
            let hung = self.queue.iter_mut().filter(|write| write.done_at == u64::MAX);
            hung.for_each(|write| write.done_at = self.now);
        }
        hits
    }

    /// How many writes a fault has changed.
    pub(crate) fn hits(&self, number: usize) -> u64 {
        let active = self.faults.iter().filter(|active| active.number == number);
        active.map(|active| active.hits).sum()
    }

    /// Whether the power has failed by now.
    pub(crate) fn take_power_failure(&mut self, now: u64) -> bool {
        self.power_fails_at.take_if(|at| *at <= now).is_some()
    }
}

/// What was on a disk.
#[derive(Clone, Debug)]
pub(crate) struct DiskCopy(BTreeMap<Bytes, Stored>);

impl Pending {
    fn is_barrier(&self) -> bool {
        !matches!(self.what, Write::Plain(_))
    }

    /// Only the beginning of a plain write is on the disk.
    fn tear(&mut self, draws: &mut Draws) {
        if let Write::Plain((_, Some(value))) = &mut self.what {
            value.truncate(draws.between(0, value.len() as u64) as usize);
        }
    }

    fn apply(self, values: &mut BTreeMap<Bytes, Stored>) {
        let is_checked = self.is_barrier();
        let changes = match self.what {
            Write::Plain(change) => vec![change],
            Write::Commit(changes) => changes,
            Write::Sync => Vec::new(),
        };
        for (key, value) in changes {
            match value {
                Some(value) => values.insert(key, Stored { value, is_checked }),
                None => values.remove(&key),
            };
        }
    }
}

#[cfg(test)]
mod tests;
