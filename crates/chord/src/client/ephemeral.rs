//! Keys that end with their holder. This node sets each with an expiry, renews that, and deletes the key at the end.
//!
//! The value identifies the holder: it is the condition of each renewal, and of the deletion. So owners keep no state
//! for a holder, and any node can continue for it.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use rs2p_base::{Deadlines, RequestId, Time};
use rs2p_wire::RawValue;

use super::Client;
use crate::context::{Cx, Timer};
use crate::error::{TooManyOperations, Unavailable, WriteError};
use crate::event::ChordEvent;
use crate::lock_state::{LockError, LockState};
use crate::route::{Calls, Change};

#[derive(Debug, Default)]
pub(crate) struct Ephemeral {
    requests: BTreeMap<RequestId, Request>,
    /// The writes in progress, each with its request, which may have ended.
    writes: BTreeMap<RequestId, RequestId>,
    /// When each request is renewed or lost.
    due: Deadlines<RequestId>,
}

#[derive(Debug)]
struct Request {
    id: RequestId,
    key: Bytes,
    value: RawValue,
    ttl: Duration,
    state: LockState,
    /// The write whose result it waits for, and when that began.
    write: Option<(RequestId, Time)>,
    /// Sets whose acknowledgements have arrived too late to be of use.
    late_sets: u32,
    taking: Taking,
}

/// How a request that does not hold its key yet tries to get it. Each is one atomic step at the owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Taking {
    Always,
    /// If the key has the holder's value. Otherwise it goes on with `IfAbsent`.
    IfOwn,
    IfAbsent,
}

impl Taking {
    fn change(self, value: RawValue, ttl: Duration) -> Change {
        let (millis, is_relative) = (ttl.as_millis() as u64, true);
        match self {
            Self::Always => Change::SetExpiring { value, millis, is_relative },
            Self::IfOwn => {
                Change::Expire { expected: Some(value), millis: Some(millis), is_relative }
            }
            Self::IfAbsent => {
                Change::Replace { expected: None, value, millis: Some(millis), is_relative }
            }
        }
    }
}

impl Client {
    pub(crate) fn set_ephemeral(
        &mut self,
        cx: &mut Cx<'_>,
        calls: &mut Calls,
        key: &[u8],
        value: RawValue,
        ttl: Duration,
        taking: Taking,
    ) -> Result<RequestId, WriteError> {
        if self.ephemeral.requests.len() >= MAX_REQUESTS {
            return Err(TooManyOperations { limit: MAX_REQUESTS }.into());
        }
        let ttl = ttl.clamp(SHORTEST_TTL, LONGEST_TTL);
        let id = self.write(cx, calls, key, Some(taking.change(value.clone(), ttl)))?;
        let request = Request {
            id,
            key: Bytes::copy_from_slice(key),
            value,
            ttl,
            state: LockState::Waiting,
            write: Some((id, cx.now)),
            late_sets: 0,
            taking,
        };
        self.ephemeral.requests.insert(id, request);
        self.ephemeral.writes.insert(id, id);
        Ok(id)
    }

    /// Ends a request, and deletes its key if it has that, or may get it.
    pub(crate) fn release_ephemeral(&mut self, cx: &mut Cx<'_>, calls: &mut Calls, id: RequestId) {
        let is_shared = self.ephemeral.is_shared(id);
        let Some(request) = self.ephemeral.requests.get_mut(&id) else { return };
        if request.is_live() && !is_shared {
            // The deletion waits behind a write in progress.
            request.write = None;
            request.enter(cx, LockState::Releasing);
            self.advance_ephemeral(cx, calls, id);
        } else if request.state != LockState::Releasing {
            self.ephemeral.remove(cx, id);
        }
    }

    pub(crate) fn on_timer(&mut self, cx: &mut Cx<'_>, calls: &mut Calls) {
        while let Some(id) = self.ephemeral.due.pop_due(cx.now) {
            self.advance_ephemeral(cx, calls, id);
        }
        if let Some(next) = self.ephemeral.due.next() {
            cx.wake(Timer::Ephemeral, next.since(cx.now));
        }
    }

    /// Begins the next write of a request, unless one is in progress.
    fn advance_ephemeral(&mut self, cx: &mut Cx<'_>, calls: &mut Calls, id: RequestId) {
        let Ephemeral { requests, due, .. } = &mut self.ephemeral;
        due.set(id, None);
        let Some(request) = requests.get_mut(&id) else { return };
        match request.state {
            LockState::Held { until, .. } if until <= cx.now => {
                return request.enter(cx, LockState::Lost);
            }
            LockState::Held { until, .. } => due.set(id, Some(until)),
            _ => {}
        }
        if request.write.is_some() {
            return;
        }
        let Some(change) = request.change() else { return };
        let key = request.key.clone();
        match self.write(cx, calls, &key, Some(change)) {
            Ok(write) => {
                self.ephemeral.writes.insert(write, id);
                self.ephemeral
                    .requests
                    .entry(id)
                    .and_modify(|request| request.write = Some((write, cx.now)));
            }
            Err(error) => self.ephemeral.on_written(cx, id, cx.now, Err(error)),
        }
    }
}

impl Ephemeral {
    pub(crate) fn state(&self, id: RequestId) -> Option<LockState> {
        Some(self.requests.get(&id)?.state.clone())
    }

    /// All requests, and their states.
    #[cfg(feature = "plain")]
    pub(crate) fn states(&self) -> impl Iterator<Item = (RequestId, &LockState)> {
        self.requests.iter().map(|(id, request)| (*id, &request.state))
    }

    /// Ends a request, and lets its key expire.
    pub(crate) fn remove(&mut self, cx: &mut Cx<'_>, id: RequestId) {
        let Some(mut request) = self.requests.remove(&id) else { return };
        self.due.set(id, None);
        request.enter(cx, LockState::Ended);
    }

    /// Takes the results of this module's writes. Returns any other event.
    pub(super) fn intercept(&mut self, cx: &mut Cx<'_>, event: ChordEvent) -> Option<ChordEvent> {
        match event {
            ChordEvent::Written { request: write, result } if self.writes.contains_key(&write) => {
                let id = self.writes.remove(&write)?;
                let (_, began) =
                    self.requests.get_mut(&id)?.write.take_if(|(id, _)| *id == write)?;
                self.on_written(cx, id, began, result.map(drop));
                None
            }
            event => Some(event),
        }
    }

    fn on_written(
        &mut self,
        cx: &mut Cx<'_>,
        id: RequestId,
        began: Time,
        result: Result<(), WriteError>,
    ) {
        let Some(request) = self.requests.get_mut(&id) else { return };
        let next = match request.state {
            LockState::Waiting => request.on_set(cx, began, result),
            LockState::Held { until, .. } if cx.now < until => {
                request.on_renewed(cx, began, result).min(until)
            }
            // If the deletion has not reached the owner, the key expires.
            LockState::Releasing => return self.remove(cx, id),
            _ => cx.now,
        };
        self.due.set(id, Some(next));
        cx.wake(Timer::Ephemeral, next.since(cx.now));
    }

    /// Whether another request of this node keeps the same key with the same value.
    fn is_shared(&self, id: RequestId) -> bool {
        let Some(own) = self.requests.get(&id) else { return false };
        let is_same =
            |other: &Request| other.is_live() && other.key == own.key && other.value == own.value;
        self.requests.iter().any(|(other, request)| *other != id && is_same(request))
    }
}

impl Request {
    fn is_live(&self) -> bool {
        matches!(self.state, LockState::Waiting | LockState::Held { .. })
    }

    /// The write that its state needs.
    fn change(&self) -> Option<Change> {
        let value = self.value.clone();
        match self.state {
            LockState::Waiting => Some(self.taking.change(value, self.ttl)),
            LockState::Held { .. } => Some(Taking::IfOwn.change(value, self.ttl)),
            LockState::Releasing => Some(Change::Swap { expected: Some(value), value: None }),
            _ => None,
        }
    }

    /// Returns the time of the next step.
    fn on_set(&mut self, cx: &mut Cx<'_>, began: Time, result: Result<(), WriteError>) -> Time {
        let error = match result {
            // A renewal that takes as long has to end before the deadline.
            Ok(()) if cx.now.since(began) < self.ttl * 2 / 5 => return self.hold(cx, began),
            Ok(()) if self.late_sets < MAX_LATE_SETS => {
                self.late_sets += 1;
                if self.taking == Taking::IfAbsent {
                    self.taking = Taking::IfOwn;
                }
                return cx.now;
            }
            Ok(()) => WriteError::NotAcknowledged {
                after: self.ttl * 2 / 5,
                reason: Unavailable::NoReply,
            },
            Err(WriteError::Conflict) if self.taking == Taking::IfOwn => {
                self.taking = Taking::IfAbsent;
                return cx.now;
            }
            Err(error) => error,
        };
        self.enter(cx, LockState::Failed(LockError::Write(error)));
        cx.now
    }

    /// Returns the time of the next step.
    fn on_renewed(&mut self, cx: &mut Cx<'_>, began: Time, result: Result<(), WriteError>) -> Time {
        match result {
            Ok(()) => self.hold(cx, began),
            Err(WriteError::Conflict) => {
                self.enter(cx, LockState::Lost);
                cx.now
            }
            Err(_) => cx.now + self.ttl / 20,
        }
    }

    /// The owner counts from a moment after `began`. A tenth is left for clocks that differ.
    fn hold(&mut self, cx: &mut Cx<'_>, began: Time) -> Time {
        self.enter(cx, LockState::Held { token: 0, until: began + self.ttl * 9 / 10 });
        began + self.ttl / 4
    }

    fn enter(&mut self, cx: &mut Cx<'_>, state: LockState) {
        if self.state != state {
            self.state = state.clone();
            cx.events.push(ChordEvent::Lock { request: self.id, state });
        }
    }
}

const SHORTEST_TTL: Duration = Duration::from_secs(1);
/// 136 years, which keeps the deadlines from overflowing.
const LONGEST_TTL: Duration = Duration::from_secs(u32::MAX as u64);
const MAX_LATE_SETS: u32 = 3;
const MAX_REQUESTS: usize = 4_096;
