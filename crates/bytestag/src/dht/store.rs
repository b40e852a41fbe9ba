//! The values of a node, and when each is republished or replicated.

mod publishers;
mod schedule;
mod values;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rand::Rng;
use rs2p_base::Time;
use tracing::info;

use self::schedule::Schedule;
use self::values::Values;
pub(crate) use self::values::{Verdict, lifetime};
use crate::codec::frame::Refusal;
use crate::codec::value::ValueId;
use crate::config::DhtConfig;
use crate::contents::{Contents, Library, MemoryContents, Record};
use crate::dht::outbox::Outbox;
use crate::error::ContentsError;
use crate::event::DhtEvent;

/// Keeps the schedules in step with the values.
pub(crate) struct Store {
    values: Values,
    /// For this node's own values.
    publisher: Schedule,
    /// For those of other nodes.
    replicator: Schedule,
    /// The read error that was reported last.
    failing: Option<String>,
}

/// How an attempt to publish an own value has ended.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Attempt {
    /// Other nodes have the value, with this timestamp.
    Published(Time),
    /// The node has no contacts.
    Alone,
    Failed,
}

impl Store {
    pub(crate) fn new(config: &DhtConfig) -> Self {
        Self {
            values: Values::new(Box::new(MemoryContents::default())),
            publisher: Schedule::new(config.republish, PUBLISHED_AT_ONCE),
            replicator: Schedule::new(config.replicate, PUBLISHED_AT_ONCE),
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

    /// Returns the bytes of a value, or the reason that a peer gets. Reports an error, but not
    /// again for each part of the same file.
    pub(crate) fn read(&mut self, id: &ValueId, out: &mut Outbox) -> Result<Bytes, Refusal> {
        let error = match self.values.read(id) {
            Ok(value) => return value.ok_or(Refusal::Absent),
            Err(error) => error,
        };
        let reason = error.to_string();
        if self.failing.as_ref() != Some(&reason) {
            self.failing = Some(reason.clone());
            out.emit(DhtEvent::Failing { id: *id, reason });
        }
        let is_shared = matches!(error, ContentsError::Library(_));
        Err(if is_shared { Refusal::Changed } else { Refusal::Absent })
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
        self.values.remove(id).is_some()
    }

    /// Returns the next own value that is due and readable. It takes one of a few places until
    /// [`end_republication`](Self::end_republication).
    pub(crate) fn begin_republication(
        &mut self,
        now: Time,
        rng: &mut impl Rng,
        out: &mut Outbox,
    ) -> Option<(ValueId, Bytes)> {
        loop {
            let id = self.publisher.pop_due(now)?;
            if let Ok(value) = self.read(&id, out) {
                return Some((id, value));
            }
            self.publisher.release();
            if self.values.is_original(&id) {
                self.publisher.failed(now, id, rng);
            } else {
                self.publisher.remove(&id);
            }
        }
    }

    pub(crate) fn end_republication(&mut self) {
        self.publisher.release();
    }

    /// Schedules the next publication of an own value, unless it was withdrawn.
    pub(crate) fn reschedule(
        &mut self,
        now: Time,
        id: ValueId,
        attempt: Attempt,
        rng: &mut impl Rng,
    ) {
        if !self.values.is_original(&id) {
            return;
        }
        match attempt {
            Attempt::Published(stamp) => {
                self.values.stamp(&id, stamp);
                let was_waiting = self.unpublished() > 0;
                self.publisher.done(now, id, rng);
                if was_waiting && self.unpublished() == 0 {
                    let values = self.values.own_count();
                    info!(values, "other nodes have all values that this node publishes");
                }
            }
            // It waits for the first contact.
            Attempt::Alone => self.publisher.add(now, id),
            Attempt::Failed => self.publisher.failed(now, id, rng),
        }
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

    /// Returns the next value of another node that is due and readable. It takes one of a few
    /// places until [`end_replication`](Self::end_replication).
    pub(crate) fn begin_replication(
        &mut self,
        now: Time,
        out: &mut Outbox,
    ) -> Option<(ValueId, Bytes)> {
        loop {
            let id = self.replicator.pop_due(now)?;
            if let Ok(value) = self.read(&id, out) {
                return Some((id, value));
            }
            self.replicator.release();
        }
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

    /// When the next value expires.
    pub(crate) fn poll_timeout(&self) -> Option<Time> {
        self.values.poll_timeout()
    }

    /// When the next value is to be republished or replicated, if there is a place for it.
    pub(crate) fn next_due(&self) -> Option<Time> {
        self.publisher.poll_timeout().into_iter().chain(self.replicator.poll_timeout()).min()
    }
}

/// Own values that are republished at a time, and others' that are replicated.
const PUBLISHED_AT_ONCE: usize = 4;
