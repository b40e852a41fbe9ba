//! Renews or releases a lock for a holder that knows only its name and token, whichever node has requested it.
//!
//! The node reads the record of the lock, and takes the step with the ticket that it finds there. The owner checks the
//! ticket again, so the step cannot affect a later holder.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use rs2p_base::{RequestId, Time};
use rs2p_wire::RawValue;

use super::{LONGEST_LEASE, answer_of, check, deadline, unavailable};
use crate::context::Cx;
use crate::error::Unavailable;
use crate::event::ChordEvent;
use crate::lock_state::{LockError, LockState};
use crate::route::{Answer, Caller, Calls, Completed, LockAnswer, LockStep, Op, Ticket};
use crate::space::{Expiry, Slot, Table, lock_key};

#[derive(Debug, Default)]
pub(crate) struct ByToken {
    /// By the number of their call.
    running: BTreeMap<u64, Operation>,
}

#[derive(Debug)]
struct Operation {
    request: RequestId,
    name: Bytes,
    token: u64,
    step: LockStep,
    /// The deadline that a confirmation gives the holder. `None` while the record is being read.
    until: Option<Time>,
}

impl ByToken {
    pub(crate) fn start(
        &mut self,
        cx: &mut Cx<'_>,
        calls: &mut Calls,
        name: &[u8],
        token: u64,
        step: LockStep,
    ) -> Result<RequestId, LockError> {
        check(cx, name)?;
        if self.running.len() >= MAX_OPERATIONS {
            return Err(LockError::TooManyWaiters);
        }
        let (request, key) = (cx.mesh.request_id(), lock_key(name));
        let op = Op::Get { slot: Slot::of(Table::HOME, &key), key: Some(key) };
        let call = calls.start(cx, Caller::Client, op, cx.config.timeout);
        let name = Bytes::copy_from_slice(name);
        self.running.insert(call, Operation { request, name, token, step, until: None });
        Ok(request)
    }

    pub(super) fn has_made(&self, call: &Completed) -> bool {
        self.running.contains_key(&call.number)
    }

    pub(super) fn on_completed(&mut self, cx: &mut Cx<'_>, calls: &mut Calls, call: Completed) {
        let Some(operation) = self.running.remove(&call.number) else { return };
        let Operation { request, token, step, .. } = operation;
        let state = match operation.until {
            None => match self.on_read(cx, calls, operation, call) {
                Some(state) => state,
                None => return,
            },
            Some(until) => match answer_of(cx, call.result) {
                Ok(_) if step == LockStep::Release => LockState::Ended,
                Ok(answer) if answer == (LockAnswer::Held { token }) => {
                    LockState::Held { token, until }
                }
                Ok(_) => LockState::Lost,
                Err(error) => LockState::Failed(error),
            },
        };
        cx.events.push(ChordEvent::LockChanged { request, state });
    }

    /// Sends the step if the token has the lock, and otherwise returns the result.
    fn on_read(
        &mut self,
        cx: &Cx<'_>,
        calls: &mut Calls,
        operation: Operation,
        call: Completed,
    ) -> Option<LockState> {
        let (ticket, lease) = match call.result.map(|reply| reply.answer) {
            Ok(Answer::Expiring { value, expiry: Expiry::LOCK })
                if let Some(holder) = holder(&value, operation.token) =>
            {
                holder
            }
            Ok(Answer::Absent | Answer::Value { .. } | Answer::Expiring { .. }) => {
                return Some(LockState::Lost);
            }
            other => {
                let reason = other.err().unwrap_or(Unavailable::InvalidReply);
                return Some(LockState::Failed(unavailable(cx, reason)));
            }
        };
        let (name, step) = (operation.name.clone(), operation.step);
        let op = Op::Lock { slot: Slot::of(Table::HOME, &lock_key(&name)), name, ticket, step };
        let call = calls.start(cx, Caller::Client, op, call.deadline.since(cx.now));
        self.running.insert(call, Operation { until: Some(deadline(cx.now, lease)), ..operation });
        None
    }
}

/// The ticket and the lease in the record of a lock, if it has this token. The owner can append further fields.
fn holder(record: &RawValue, token: u64) -> Option<(Ticket, Duration)> {
    let mut fields = record.element().as_array()?;
    let [client, number, held, lease] = [(); 4].map(|()| fields.next()?.as_u64());
    let lease = Duration::from_millis(lease?).min(LONGEST_LEASE);
    (held? == token).then_some((Ticket { client: client?, number: number? }, lease))
}

const MAX_OPERATIONS: usize = 4_096;
