//! The values of a node, and when each is republished or replicated.

mod announcer;
mod publishers;
mod reads;
mod schedule;
mod stamps;
mod values;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rand::Rng;
use rs2p_base::{RequestId, Time};
use tracing::info;

use self::announcer::Announcer;
pub(crate) use self::publishers::Publisher;
use self::reads::{Outcome, Reads, Terms};
pub use self::reads::{Read, ReadDone};
use self::schedule::Schedule;
use self::stamps::Stamps;
use self::values::Values;
pub(crate) use self::values::{Verdict, lifetime};
use crate::codec::frame::Refusal;
use crate::codec::value::ValueId;
use crate::config::DhtConfig;
use crate::contents::{Contents, Library, MemoryContents, Record};
use crate::dht::outbox::Outbox;
use crate::error::{ContentsError, Unpublished};
use crate::event::DhtEvent;
use crate::transfer::Unread;

/// Keeps the schedules in step with the values.
pub(crate) struct Store {
    values: Values,
    /// For this node's own values.
    publisher: Schedule,
    /// For those of other nodes.
    replicator: Schedule,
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
    Republication,
    Replication,
}

/// The bytes of a value, or the reason that a peer gets.
pub(crate) type Loaded = Result<Bytes, Refusal>;

impl Store {
    pub(crate) fn new(config: &DhtConfig) -> Self {
        Self {
            values: Values::new(Box::new(MemoryContents::default())),
            publisher: Schedule::new(config.republish, PUBLISHED_AT_ONCE),
            replicator: Schedule::new(config.replicate, PUBLISHED_AT_ONCE),
            announcer: Announcer::default(),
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
        rng: &mut impl Rng,
    ) -> Result<(), ContentsError> {
        self.values = Values::new(contents);
        for id in self.values.restore()? {
            self.publisher.add(now, id);
        }
        for (id, _) in self.values.foreign() {
            self.replicator.done(now, *id, rng);
        }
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
        (self.reader, self.reads) = (reader, Some(Reads::new(submit)));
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
                Waiter::Transfer(it) => Terms { timeout: READ_TIMEOUT, unproven: it.unproven() },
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
        let is_shared = matches!(error, ContentsError::Library(_));
        if is_shared { Refusal::Changed } else { Refusal::Absent }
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
        self.publisher.remove(id);
        self.announcer.remove_refused(id);
        self.values.remove(id).is_some()
    }

    /// Returns the next own value that is due. It takes one of a few places until
    /// [`end_republication`](Self::end_republication).
    pub(crate) fn begin_republication(&mut self, now: Time) -> Option<ValueId> {
        self.publisher.pop_due(now)
    }

    pub(crate) fn end_republication(&mut self) {
        self.publisher.release();
    }

    /// Schedules the next publication of an own value, unless it was withdrawn. `attempt` has the
    /// timestamp with which other nodes have the value.
    pub(crate) fn reschedule(
        &mut self,
        now: Time,
        id: ValueId,
        attempt: Result<Time, Unpublished>,
        rng: &mut impl Rng,
    ) {
        if !self.values.is_original(&id) {
            return self.publisher.remove(&id);
        }
        match attempt {
            Ok(stamp) => {
                self.values.stamp(&id, stamp);
                let was_waiting = self.unpublished() > 0;
                self.publisher.done(now, id, rng);
                if was_waiting && self.unpublished() == 0 {
                    let values = self.values.own_count();
                    info!(values, "other nodes have all values that this node publishes");
                }
            }
            Err(reason) => self.publisher.failed(now, id, reason, rng),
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

    /// As [`Values::judge`]. A value that was just republished needs no replication for a while.
    pub(crate) fn judge(
        &mut self,
        now: Time,
        id: ValueId,
        offer: (i64, i64),
        lives: Duration,
        config: &DhtConfig,
        rng: &mut impl Rng,
    ) -> Verdict {
        let verdict = self.values.judge(now, &id, offer, lives, config);
        if verdict == Verdict::Renewed {
            self.replicator.done(now, id, rng);
        }
        verdict
    }

    /// Keeps the value of a peer. If it displaces another one, returns which.
    pub(crate) fn keep_foreign(
        &mut self,
        now: Time,
        from: SocketAddr,
        (id, record, value): (ValueId, Record, &Bytes),
        config: &DhtConfig,
        rng: &mut impl Rng,
    ) -> Result<Option<ValueId>, ContentsError> {
        let displaced = self.values.keep_foreign(id, record, value, (from.into(), config))?;
        if let Some(id) = &displaced {
            self.replicator.remove(id);
        }
        self.replicator.done(now, id, rng);
        Ok(displaced)
    }

    /// Returns the next value of another node that is due. It takes one of a few places until
    /// [`end_replication`](Self::end_replication).
    pub(crate) fn begin_replication(&mut self, now: Time) -> Option<ValueId> {
        self.replicator.pop_due(now)
    }

    pub(crate) fn end_replication(&mut self, now: Time, id: ValueId, rng: &mut impl Rng) {
        self.replicator.release();
        if self.values.record(&id).is_some() {
            self.replicator.done(now, id, rng);
        }
    }

    /// Removes the values that have expired.
    pub(crate) fn expire(&mut self, now: Time, out: &mut Outbox) {
        while let Some(id) = self.values.pop_expired(now) {
            self.replicator.remove(&id);
            out.emit(DhtEvent::Expired { id });
        }
    }

    /// When the next value expires, or a read times out.
    pub(crate) fn poll_timeout(&self) -> Option<Time> {
        let read = self.reads.as_ref().and_then(Reads::poll_timeout);
        self.values.poll_timeout().into_iter().chain(read).min()
    }

    /// When the next value is to be republished or replicated, if there is a place for it.
    pub(crate) fn next_due(&self) -> Option<Time> {
        self.publisher.poll_timeout().into_iter().chain(self.replicator.poll_timeout()).min()
    }
}

/// Own values that are republished at a time, and others' that are replicated.
const PUBLISHED_AT_ONCE: usize = 4;

/// How long a read may take: a disk that spins up needs up to 20 s.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// How long an answer waits for a short value: half of the shortest timeout of a request.
const ANSWER_WAITS: Duration = Duration::from_millis(50);
