//! The attempts of one request: what it sends next, and what follows from each answer.
//!
//! A request or an answer can be large, and still on its way. A late request is therefore followed
//! by an [inquiry](Op::Inquire), and repeated only if the owner answers that it is missing.
//!
//! A large offer in the background follows a [check](Op::Check), which finds the owner, and whether that needs it.
//!
//! A write must take effect at most once. So a call remembers whether one of its attempts may have
//! been executed. If an owner then cannot tell, the call fails with an unknown outcome.

use std::mem;
use std::time::Duration;

use rand::seq::IteratorRandom as _;
use rs2p_base::{NodeId, Time};
use rs2p_wire::RawValue;

use super::message::{Answer, Offered, Op, Reply, Route};
use crate::context::{Cx, LARGE};
use crate::error::{Refusal, Unavailable};
use crate::ring::Peers;
use crate::space::{Wire as _, WriteId};

/// Numbers the dated writes of this node.
#[derive(Debug, Default)]
pub(super) struct WriteNumbers {
    last: u64,
}

impl WriteNumbers {
    /// The next number, which follows the network time, and exceeds the last one and the `floor`.
    pub(super) fn next_above(&mut self, cx: &Cx<'_>, floor: u64) -> u64 {
        let now = WriteId::number_at(cx.mesh.network_time(cx.now));
        self.last = now.max(self.last.max(floor.min(WriteId::DATED.end)) + 1);
        self.last
    }
}

/// The module that waits for a reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Caller {
    Locator,
    Fingers,
    Client,
    Replica,
    Mirrors,
    Legacy,
    Watch,
}

/// A request in progress.
#[derive(Debug)]
pub(super) struct Call {
    pub(super) caller: Caller,
    pub(super) op: Op,
    /// When it began, or its check ended.
    pub(super) began: Time,
    pub(super) deadline: Time,
    /// By how much the deadline has moved, and may move.
    pub(super) extension: Duration,
    pub(super) max_extension: Duration,
    pub(super) step: Step,
    pub(super) state: State,
    /// When it entered that state.
    pub(super) since: Time,
    /// The node that the last reply named.
    pub(super) moved_to: Option<NodeId>,
    /// The first hop of a detour that has reached the owner.
    detour: Option<NodeId>,
    /// How often the operation itself was sent.
    attempts: u64,
    /// How many of these attempts have found no first hop.
    unrouted: u64,
    timeouts: u32,
    rejections: u32,
    /// Whether it waits for a large message that is making progress, or until this node has created its ring.
    is_moving: bool,
    /// Whether it has skipped its check by a guess.
    is_unchecked: bool,
    /// Whether an earlier attempt may have been executed.
    is_uncertain: bool,
    /// Why the last attempt failed.
    pub(super) failure: Unavailable,
}

/// What a call sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// See [`Op::Check`].
    Check,
    Operation,
    /// See [`Op::Inquire`].
    Inquiry,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// Its next attempt is due.
    Queued,
    /// A message is on its way, through this peer.
    Sent(Option<NodeId>),
    /// It backs off after a rejection.
    Paused,
}

/// What a reply means for its call.
#[derive(Clone, Copy, Debug)]
pub(super) enum Next {
    /// Another reply will follow, or this one belongs to an earlier attempt.
    Wait,
    /// The next attempt follows at once.
    Resend,
    /// The next attempt follows after a pause.
    BackOff,
    /// The reply is the result.
    Complete,
    /// The check has found no value, so the write fails without being sent.
    CompleteAsAbsent,
    Fail(Unavailable),
}

/// Sending.
impl Call {
    pub(super) fn new(
        caller: Caller,
        op: Op,
        now: Time,
        timeout: Duration,
        max_extension: Duration,
    ) -> Self {
        Self {
            caller,
            op,
            began: now,
            deadline: now + timeout,
            extension: Duration::ZERO,
            max_extension,
            step: Step::Operation,
            state: State::Queued,
            since: now,
            moved_to: None,
            detour: None,
            attempts: 0,
            unrouted: 0,
            timeouts: 0,
            rejections: 0,
            is_moving: false,
            is_unchecked: false,
            is_uncertain: false,
            failure: Unavailable::NoReply,
        }
    }

    /// Notes that a write goes without its check, because its key probably has a value.
    pub(super) fn skip_check(&mut self) {
        self.is_unchecked = true;
    }

    /// Whether it offers a record that costs much more than a check, and no user waits for it.
    pub(super) fn is_large_offer(&self) -> bool {
        matches!(self.caller, Caller::Mirrors | Caller::Replica)
            && matches!(self.op, Op::Offer { .. })
            && self.op.weight() >= LARGE
    }

    /// Whether an attempt has timed out.
    pub(super) fn is_retry(&self) -> bool {
        self.timeouts > 0
    }

    /// Whether an attempt of the operation has found a first hop.
    pub(super) fn was_sent(&self) -> bool {
        self.attempts > self.unrouted
    }

    /// Whether at most one attempt has found a first hop.
    pub(super) fn was_sent_once(&self) -> bool {
        self.attempts <= self.unrouted + 1
    }

    /// The first hop of the next attempt, if that is not the usual one.
    pub(super) fn choose_detour(&mut self, cx: &mut Cx<'_>, peers: &Peers) -> Option<NodeId> {
        let proven = self.detour.take();
        // A node on the usual route may drop requests although it answers pings.
        let avoids_usual_route =
            self.timeouts >= DETOUR_AFTER && (self.timeouts + self.rejections) % 2 == 1;
        if avoids_usual_route || self.caller == Caller::Locator {
            proven.or_else(|| peers.members().choose(cx.rng))
        } else {
            None
        }
    }

    /// What the call sends now. Only the operation itself counts as an attempt.
    pub(super) fn next_op(&mut self) -> Op {
        match (self.step, &self.op) {
            (Step::Check, Op::Write { slot, key, .. }) => {
                Op::Check { slot: *slot, key: key.clone(), offered: None }
            }
            (Step::Check, Op::Offer { slot, record }) => {
                Op::Check { slot: *slot, key: None, offered: Some(Offered::of(*slot, record)) }
            }
            (Step::Inquiry, op) => Op::Inquire { point: op.point(), attempt: self.attempts },
            (_, op) => {
                self.attempts += 1;
                op.clone()
            }
        }
    }
}

/// Replies.
impl Call {
    pub(super) fn on_reply(
        &mut self,
        cx: &Cx<'_>,
        numbers: &mut WriteNumbers,
        reply: &Reply,
    ) -> Next {
        match &reply.answer {
            // A call follows one redirection at once, and backs off at a second one.
            Answer::Moved { to } if self.moved_to.is_none() => {
                self.moved_to = Some(*to);
                // The reply can be that to an inquiry, while the attempt is still on its way.
                if self.is_retry() {
                    self.is_uncertain = true;
                }
                Next::Resend
            }
            Answer::NotReady | Answer::Moved { .. } => {
                // An owner that loses its lease also answers this to writes that it has executed.
                self.is_uncertain = true;
                Next::BackOff
            }
            Answer::Pending { is_moving } => {
                self.is_moving = *is_moving;
                // The route works, so the call needs no detours.
                self.timeouts = self.timeouts.min(1);
                Next::Wait
            }
            Answer::Missing { attempt } => self.on_missing(*attempt, &reply.route),
            Answer::Checked { has_value } => self.on_checked(cx.now, *has_value),
            // A wrong guess needs room for a tombstone, so the call makes up for its check.
            Answer::Refused { reason: Refusal::Full }
                if self.is_unchecked && self.attempts == 1 =>
            {
                self.step = Step::Check;
                self.is_unchecked = false;
                Next::Resend
            }
            Answer::Counter { rejected, counter: floor } if self.has_dated_number(*rejected) => {
                self.on_declined(cx, numbers, *floor)
            }
            Answer::Counter { rejected, counter } => self.on_counter(cx.now, *rejected, *counter),
            Answer::Unsupported => {
                // Only a write that has had no other attempt is known to be without effect.
                if matches!(self.op, Op::Write { .. } | Op::Step { .. }) && self.was_sent_once() {
                    Next::Complete
                } else {
                    Next::Fail(Unavailable::Unsupported)
                }
            }
            Answer::Forgotten => Next::Fail(Unavailable::Forgotten),
            Answer::Voted { vote, .. }
                if vote.value().is_some_and(|value| is_too_large(cx, value)) =>
            {
                Next::Fail(Unavailable::InvalidReply)
            }
            Answer::Value { value, .. }
            | Answer::Expiring { value, .. }
            | Answer::Written { value: Some(value), .. }
                if is_too_large(cx, value) =>
            {
                Next::Fail(Unavailable::InvalidReply)
            }
            _ => Next::Complete,
        }
    }

    /// An inquiry has found that an attempt, or the answer to it, was lost.
    fn on_missing(&mut self, attempt: u64, route: &Route) -> Next {
        if self.step != Step::Inquiry || attempt != self.attempts {
            return Next::Wait;
        }
        self.step = Step::Operation;
        self.is_uncertain = true;
        self.detour = route.hops.get(1).copied();
        Next::Resend
    }

    fn on_checked(&mut self, now: Time, has_value: bool) -> Next {
        if self.step != Step::Check {
            return Next::Wait;
        }
        if !has_value && matches!(self.op, Op::Write { .. }) {
            return Next::CompleteAsAbsent;
        }
        self.began = now;
        self.step = Step::Operation;
        // A check is a read, so its attempts have had no effect.
        self.is_uncertain = false;
        Next::Resend
    }

    fn has_dated_number(&self, number: Option<u64>) -> bool {
        matches!(&self.op, Op::Write { id, .. } if id.is_dated() && number == Some(id.number))
    }

    /// An attempt of a dated write has had no effect: see [`Answer::declining`].
    fn on_declined(&mut self, cx: &Cx<'_>, numbers: &mut WriteNumbers, floor: u64) -> Next {
        let Op::Write { id, .. } = &mut self.op else { return Next::Complete };
        let is_below_floor = id.number <= floor;
        if !self.is_uncertain {
            // Every attempt was declined, so the write begins anew.
            id.number = numbers.next_above(cx, floor);
            id.after = None;
        } else if is_below_floor {
            // The owner no longer knows whether an earlier attempt was executed.
            return Next::Fail(Unavailable::Forgotten);
        }
        // A write above the floor was declined because the node is not ready.
        if !is_below_floor || cx.now >= self.deadline {
            return Next::BackOff;
        }
        self.step = Step::Operation;
        Next::Resend
    }

    /// The owner does not know this writer, and wants the write with the `counter` of its record.
    fn on_counter(&mut self, now: Time, rejected: Option<u64>, counter: u64) -> Next {
        let Op::Write { id, .. } = &mut self.op else { return Next::Complete };
        if rejected != id.after {
            return Next::Wait;
        }
        // With a new counter, an attempt that was executed with the old one could count twice.
        let may_be_executed = id.after.is_some() && self.is_uncertain;
        if may_be_executed || now >= self.deadline {
            return Next::Fail(Unavailable::Contended);
        }
        // Another owner can have executed a dated write without a counter.
        if !id.is_dated() {
            self.is_uncertain = false;
        }
        id.after = Some(counter);
        self.step = Step::Operation;
        Next::Resend
    }
}

/// Failed attempts.
impl Call {
    /// A large request is repeated only when an inquiry or a check has found its range in service.
    pub(super) fn on_not_ready(&mut self, route: &Route) {
        if self.step == Step::Check || self.is_large_offer() {
            self.step = Step::Check;
            return;
        }
        let is_remote = route.hops.len() > 1;
        let is_costly = is_remote && self.op.weight() >= LARGE && self.op.has_payload();
        self.step = if is_costly { Step::Inquiry } else { Step::Operation };
    }

    pub(super) fn on_unrouted(&mut self) {
        if self.step == Step::Operation {
            self.unrouted += 1;
        }
    }

    /// Begins the pause after a rejected attempt, and returns its length.
    pub(super) fn pause(&mut self, now: Time, failure: Unavailable) -> Duration {
        let (fewest_doublings, most_doublings) = match self.caller {
            Caller::Client => (0, 5),
            Caller::Legacy | Caller::Watch => (0, 6),
            // No user waits for these.
            Caller::Locator | Caller::Fingers | Caller::Replica | Caller::Mirrors => (4, 8),
        };
        let doublings = self.rejections.saturating_add(fewest_doublings).min(most_doublings);
        // Without a route, no inquiry can find out what has become of the attempt.
        if failure == Unavailable::NoRoute && self.step == Step::Inquiry {
            self.step = Step::Operation;
            self.is_uncertain = true;
        }
        self.failure = failure;
        self.moved_to = None;
        self.is_moving = failure == Unavailable::Listening;
        self.state = State::Paused;
        self.since = now;
        self.rejections += 1;
        FIRST_PAUSE * (1 << doublings)
    }

    /// A relay drops what it has sent to a failed owner, so the end of a takeover shows only at the
    /// next attempt.
    pub(super) fn reply_timeout(&self) -> Duration {
        if self.caller == Caller::Client && self.timeouts >= DETOUR_AFTER {
            REPLY_TIMEOUT / 2
        } else {
            REPLY_TIMEOUT
        }
    }

    pub(super) fn on_timeout(&mut self) {
        self.failure = Unavailable::NoReply;
        self.moved_to = None;
        self.state = State::Queued;
        self.timeouts += 1;
        if self.step == Step::Operation && self.op.has_payload() {
            self.step = Step::Inquiry;
        }
    }

    /// Moves the deadline by the time that the call has `waited`, if there was progress meanwhile.
    pub(super) fn extend_if_moving(&mut self, waited: Duration) {
        if mem::take(&mut self.is_moving) {
            let extension = waited.min(self.max_extension.saturating_sub(self.extension));
            self.extension += extension;
            self.deadline = self.deadline + extension;
        }
    }
}

/// The caller decodes the value of an answer, which takes many times its size.
fn is_too_large(cx: &Cx<'_>, value: &RawValue) -> bool {
    value.len() > cx.config.max_value.max(cx.limits().items as usize)
}

const REPLY_TIMEOUT: Duration = Duration::from_secs(1);
const FIRST_PAUSE: Duration = Duration::from_millis(5);
/// In timeouts.
const DETOUR_AFTER: u32 = 3;
