//! The values and signed records of a node, and the copies of its own values.

mod announcer;
mod confirmed;
mod publishers;
mod reads;
mod schedule;
mod signed;
mod stamps;
mod values;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rs2p_base::{RequestId, Time};
use rs2p_kad::Key;
use tracing::info;

use self::announcer::Announcer;
use self::confirmed::{Confirmation, Confirmed};
pub(crate) use self::publishers::Publisher;
use self::reads::{Outcome, Reads, Terms};
pub use self::reads::{Read, ReadDone};
use self::schedule::{Grid, Schedule};
pub(crate) use self::signed::{Held, Signed};
use self::stamps::Stamps;
use self::values::Values;
pub(crate) use self::values::{Verdict, lifetime};
use crate::codec::compact::Keys;
use crate::codec::frame::Refusal;
use crate::codec::packet::Contact;
use crate::codec::value::ValueId;
use crate::config::DhtConfig;
use crate::contents::{Contents, Library, MemoryContents, Record};
use crate::dht::outbox::Outbox;
use crate::error::{ContentsError, Unpublished};
use crate::event::DhtEvent;
use crate::status::Availability;
use crate::transfer::Unread;

/// Keeps the schedules in step with the values.
pub(crate) struct Store {
    values: Values,
    /// For this node's own values.
    publisher: Schedule,
    confirmed: Confirmed,
    /// Shared values whose files have changed or gone. They are only renewed if they can be read.
    doubtful: BTreeSet<ValueId>,
    /// How long copies last.
    expire: Duration,
    signed: Signed,
    pub(crate) announcer: Announcer,
    /// The reads that the driver carries out, if it does.
    reads: Option<Reads<Waiter>>,
    /// Reads the backend on another thread, unless that is in memory.
    reader: Option<Arc<dyn Library>>,
    /// The read error that was reported last.
    failing: Option<String>,
}

/// What waits for the bytes of a value.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Waiter {
    Transfer(Unread),
    /// The answer with this number, to this address, which can do without them.
    Answer(u64, SocketAddr),
    Get(RequestId),
    Put(RequestId),
}

/// The bytes of a value, or the reason that a peer gets.
pub(crate) type Loaded = Result<Bytes, Refusal>;

impl Store {
    pub(crate) fn new(config: &DhtConfig, id: &Key) -> Self {
        let grid = Grid(id.as_bytes().last_chunk().map_or(0, |bytes| u32::from_be_bytes(*bytes)));
        Self {
            values: Values::new(Box::new(MemoryContents::default())),
            publisher: Schedule::new(config.republish, grid),
            confirmed: Confirmed::default(),
            doubtful: BTreeSet::new(),
            expire: config.expire,
            signed: Signed::default(),
            announcer: Announcer::new(grid),
            reads: None,
            reader: None,
            failing: None,
        }
    }

    /// Replaces the backend, and schedules the values that it holds.
    pub(crate) fn restore(
        &mut self,
        now: Time,
        contents: Box<dyn Contents>,
    ) -> Result<(), ContentsError> {
        self.values = Values::new(contents);
        for id in self.values.restore()? {
            self.publisher.add(now, id);
        }
        self.signed = Signed::restore(&*self.values.contents)?;
        Ok(())
    }

    pub(crate) const fn values(&self) -> &Values {
        &self.values
    }

    pub(crate) const fn stamps(&self) -> Stamps {
        self.values.stamps
    }

    pub(crate) fn set_system_time(&mut self, now: Time, system: Time) {
        self.values.stamps.set_system_time(now, system);
    }

    // Reads.

    pub(crate) fn defer_reads(
        &mut self,
        reader: Option<Arc<dyn Library>>,
        submit: Box<dyn FnMut(Read) + Send>,
    ) {
        self.reader = reader;
        self.reads = Some(Reads::new(submit));
    }

    /// Reads a value. Returns nothing if the driver does that: then the result comes from
    /// [`on_read`](Self::on_read) or [`pop_late_read`](Self::pop_late_read).
    pub(crate) fn read(
        &mut self,
        now: Time,
        id: ValueId,
        waiter: Waiter,
        out: &mut Outbox,
    ) -> Option<Loaded> {
        if let Some(reads) = &mut self.reads
            && let Some(source) = self.values.source(&id, self.reader.as_ref())
        {
            let terms = match waiter {
                Waiter::Answer(_, to) => Terms { timeout: ANSWER_WAITS, unproven: Some(to) },
                Waiter::Transfer(transfer) => {
                    Terms { timeout: READ_TIMEOUT, unproven: transfer.unproven() }
                }
                _ => Terms { timeout: READ_TIMEOUT, unproven: None },
            };
            return reads.push(now, (id, source), terms, waiter).map(|_| Err(Refusal::Busy));
        }
        let value = self.values.read(&id);
        Some(self.report((waiter, id, value), out).2)
    }

    /// The driver has ended a read.
    pub(crate) fn on_read(
        &mut self,
        done: ReadDone,
        out: &mut Outbox,
    ) -> Option<(Waiter, ValueId, Loaded)> {
        let ended = self.reads.as_mut()?.on_done(done)?;
        Some(self.report(ended, out))
    }

    /// The next read that has taken too long.
    pub(crate) fn pop_late_read(
        &mut self,
        now: Time,
        out: &mut Outbox,
    ) -> Option<(Waiter, ValueId, Loaded)> {
        let ended = self.reads.as_mut()?.pop_late(now)?;
        Some(self.report(ended, out))
    }

    /// Begins the waits for reads anew.
    pub(crate) fn wait_again(&mut self, now: Time) {
        if let Some(reads) = &mut self.reads {
            reads.wait_again(now);
        }
    }

    fn report(
        &mut self,
        (waiter, id, value): (Waiter, ValueId, Outcome),
        out: &mut Outbox,
    ) -> (Waiter, ValueId, Loaded) {
        let value = match value {
            Ok(value) => value.ok_or(Refusal::Absent),
            // The peer requests the value next, which shows whether it is readable.
            Err(_) if matches!(waiter, Waiter::Answer(..)) => Err(Refusal::Absent),
            Err(error) => Err(self.report_error(id, &error, out)),
        };
        (waiter, id, value)
    }

    /// Reports an error, but not again for each part of the same file.
    fn report_error(&mut self, id: ValueId, error: &ContentsError, out: &mut Outbox) -> Refusal {
        let reason = error.to_string();
        if self.failing.as_ref() != Some(&reason) {
            self.failing = Some(reason.clone());
            out.emit(DhtEvent::Failing { id, reason });
        }
        match error {
            ContentsError::Library(_) => Refusal::Changed,
            _ if self.values.record(&id).is_none() => Refusal::Unreadable,
            _ => Refusal::Absent,
        }
    }

    // Own values.

    /// Replaces the values that lie in shared files. New ones are due at once.
    pub(crate) fn share(
        &mut self,
        now: Time,
        library: Arc<dyn Library>,
        values: BTreeMap<ValueId, u64>,
    ) {
        self.failing = None;
        let [added, removed] = self.values.share(library, values);
        for id in removed {
            self.confirmed.remove(&id);
            self.publisher.remove(&id);
            self.announcer.remove_refused(&id);
        }
        for id in added {
            self.publisher.add(now, id);
        }
    }

    /// Keeps a value that the caller publishes now. It is scheduled when that attempt has ended.
    pub(crate) fn keep_own(
        &mut self,
        id: ValueId,
        record: Record,
        value: &Bytes,
    ) -> Result<(), ContentsError> {
        self.values.keep(id, record, value)?;
        self.publisher.begun(id);
        Ok(())
    }

    /// Removes a value, and returns whether it was there.
    pub(crate) fn withdraw(&mut self, id: &ValueId) -> bool {
        self.confirmed.remove(id);
        self.publisher.remove(id);
        self.announcer.remove_refused(id);
        self.values.remove(id).is_some()
    }

    /// Makes an own value due. It counts as unpublished until nodes have confirmed it again.
    pub(crate) fn renew(&mut self, now: Time, id: ValueId) {
        if self.values.is_original(&id) {
            self.publisher.add(now, id);
        }
    }

    /// Returns the next own value that is to be published.
    pub(crate) fn pop_due(&mut self, now: Time) -> Option<ValueId> {
        self.publisher.pop_due(now)
    }

    pub(crate) fn set_doubtful(&mut self, now: Time, ids: BTreeSet<ValueId>) {
        if !self.doubtful.is_subset(&ids) {
            self.failing = None;
            self.publisher.retry_failed(now);
        }
        self.doubtful = ids;
    }

    pub(crate) fn is_doubtful(&self, id: &ValueId) -> bool {
        self.doubtful.contains(id)
    }

    /// The timestamp with which other nodes should have a value. An own value without copies has none.
    pub(crate) fn stamp_of(&self, id: &ValueId) -> Option<Time> {
        if self.values.is_original(id) {
            self.confirmation(id).map(|confirmation| confirmation.stamp)
        } else {
            self.values.record(id).map(|record| record.stamp)
        }
    }

    /// A check has found these holders. That counts for an own value that was not renewed meanwhile.
    pub(crate) fn on_checked(
        &mut self,
        now: Time,
        id: ValueId,
        stamp: Time,
        holders: Vec<Contact>,
    ) {
        if self.confirmation(&id).is_some_and(|confirmation| confirmation.stamp == stamp) {
            if holders.is_empty() {
                self.publisher.add(now, id);
            }
            self.confirmed.set(id, stamp, holders);
        }
    }

    /// A node has gone. Values without another holder are due at once. Returns the fewest copies
    /// among its other values.
    pub(crate) fn on_gone(&mut self, now: Time, node: &Contact) -> Option<usize> {
        let (lost, others): (Vec<_>, Vec<_>) =
            self.confirmed.lose(node).into_iter().partition(|(_, left)| *left == 0);
        for (id, _) in lost {
            self.publisher.add(now, id);
        }
        others.into_iter().map(|(_, left)| left).min()
    }

    /// The copies of these own values, or of all.
    pub(crate) fn availability(&self, now: Time, ids: Option<&[ValueId]>) -> Availability {
        let all: Option<Vec<_>> = match ids {
            Some(ids) => ids.iter().map(|id| self.confirmation(id)).collect(),
            None => (self.unpublished() == 0).then(|| self.confirmed.all().collect()),
        };
        let all = all.unwrap_or_default();
        let until =
            all.iter().map(|confirmation| confirmation.stamp.whole_secs() + self.expire).min();
        match (all.iter().map(|confirmation| confirmation.holders.len()).min(), until) {
            (Some(copies), Some(until)) if now < until => {
                Availability { copies, until: Some(self.clock(until)) }
            }
            _ => Availability::default(),
        }
    }

    fn confirmation(&self, id: &ValueId) -> Option<&Confirmation> {
        if self.publisher.is_fresh(id) {
            return None;
        }
        self.confirmed.get(id)
    }

    /// Schedules the next publication of an own value, unless it was withdrawn. `attempt` has the
    /// timestamp with which other nodes have the value, and these nodes.
    pub(crate) fn reschedule(
        &mut self,
        now: Time,
        id: ValueId,
        attempt: Result<(Time, Vec<Contact>), Unpublished>,
    ) {
        if !self.values.is_original(&id) {
            return self.publisher.remove(&id);
        }
        match attempt {
            Ok((stamp, holders)) => {
                self.confirmed.set(id, stamp, holders);
                self.values.stamp(&id, stamp);
                let was_waiting = self.unpublished() > 0;
                self.publisher.done(now, id);
                if was_waiting && self.unpublished() == 0 {
                    let values = self.values.own_count();
                    info!(values, "other nodes have all values that this node publishes");
                }
            }
            Err(reason) => {
                // The copies of an unreadable value last until they expire.
                if reason != Unpublished::Unreadable
                    || self.availability(now, Some(&[id])).copies == 0
                {
                    self.confirmed.remove(&id);
                    self.publisher.unconfirm(id);
                }
                self.publisher.failed(now, id, reason);
            }
        }
    }

    /// Records whether most nodes have refused an own value, which is announced then.
    pub(crate) fn set_refused(&mut self, id: ValueId, is_refused: bool) {
        if is_refused && self.values.is_original(&id) {
            self.announcer.add_refused(id, self.values.record(&id).is_none());
        } else {
            self.announcer.remove_refused(&id);
        }
    }

    pub(crate) fn why_unpublished(&self, id: &ValueId) -> Option<Unpublished> {
        self.publisher.reason(id)
    }

    /// Makes the own values due whose publication has failed.
    pub(crate) fn retry_failed(&mut self, now: Time) {
        self.publisher.retry_failed(now);
    }

    /// The number of own values that wait for their next publication.
    pub(crate) fn scheduled(&self) -> usize {
        self.publisher.len()
    }

    /// The number of own values that no other node is known to have.
    pub(crate) fn unpublished(&self) -> usize {
        self.publisher.fresh()
    }

    // Values of other nodes.

    /// As [`Values::judge`].
    pub(crate) fn judge(
        &mut self,
        now: Time,
        id: ValueId,
        offer: (i64, i64),
        lives: Duration,
        config: &DhtConfig,
    ) -> Verdict {
        self.values.judge(now, &id, offer, lives, config)
    }

    /// Keeps the value of a peer. If it displaces another one, returns which.
    pub(crate) fn keep_foreign(
        &mut self,
        from: SocketAddr,
        (id, record, value): (ValueId, Record, &Bytes),
        config: &DhtConfig,
    ) -> Result<Option<ValueId>, ContentsError> {
        self.values.keep_foreign(id, record, value, (from.into(), config))
    }

    // Signed records.

    pub(crate) const fn signed(&self) -> &Signed {
        &self.signed
    }

    /// Saves a verified record, if the limits allow it.
    pub(crate) fn keep_signed(
        &mut self,
        now: Time,
        config: &DhtConfig,
        held: Held,
    ) -> Result<(), ContentsError> {
        let clock = self.clock(now);
        self.signed.keep(&mut *self.values.contents, (clock, config), held)
    }

    /// A time of the driver, as the system's clock shows it.
    pub(crate) fn clock(&self, time: Time) -> Time {
        self.stamps().to_stored(time)
    }

    // Both.

    /// The values and records in a range, ordered by key.
    pub(crate) fn range(&self, keys: &Keys) -> impl Iterator<Item = ValueId> + use<'_> {
        values::merge(self.values.range(keys), self.signed.range(keys).map(|(id, _)| id))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.values.own_count() + self.values.foreign_count().0 + self.signed.len() == 0
    }

    /// Removes the values that have expired.
    pub(crate) fn expire(&mut self, now: Time, out: &mut Outbox) {
        let clock = self.clock(now);
        self.signed.expire(&mut *self.values.contents, clock);
        while let Some(id) = self.values.pop_expired(now) {
            out.emit(DhtEvent::Expired { id });
        }
    }

    /// When the next value expires, or a read times out.
    pub(crate) fn poll_timeout(&self) -> Option<Time> {
        let read = self.reads.as_ref().and_then(Reads::poll_timeout);
        let lead = Duration::from_secs(self.stamps().lead().unsigned_abs());
        let record = self.signed.poll_timeout().map(|clock| clock + lead);
        self.values.poll_timeout().into_iter().chain(read).chain(record).min()
    }

    /// When the next own value is to be published.
    pub(crate) fn next_due(&self) -> Option<Time> {
        self.publisher.poll_timeout()
    }
}

/// How long a read may take: a disk that spins up needs up to 20 s.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// How long an answer waits for a short value: half of the shortest timeout of a request.
const ANSWER_WAITS: Duration = Duration::from_millis(50);
