//! The requests of this node. Each is repeated until an owner answers it, or its time is up.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use rand::seq::IteratorRandom as _;
use rs2p_base::{Deadlines, NodeId, Time};

use super::message::{Answer, Op, Reply, Request, Route};
use crate::context::{Cx, Timer};
use crate::error::Unavailable;
use crate::ring::Peers;

/// Requests in progress.
#[derive(Debug, Default)]
pub(crate) struct Calls {
    count: u64,
    calls: BTreeMap<u64, Call>,
    /// When each is sent again.
    retries: Deadlines<u64>,
    unsent: VecDeque<u64>,
    completed: VecDeque<Completed>,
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
}

#[derive(Debug)]
struct Call {
    caller: Caller,
    op: Op,
    deadline: Time,
    /// The node that the last reply named.
    moved_to: Option<NodeId>,
    /// Whether an attempt is on its way.
    is_sent: bool,
    timeouts: u32,
    rejections: u32,
    /// Whether an earlier attempt may have been executed.
    is_uncertain: bool,
    /// Why the last attempt failed.
    failure: Unavailable,
}

/// A request that has ended.
#[derive(Debug)]
pub(crate) struct Completed {
    pub(crate) caller: Caller,
    pub(crate) number: u64,
    pub(crate) op: Op,
    pub(crate) deadline: Time,
    pub(crate) result: Result<Reply, Unavailable>,
}

impl Calls {
    /// Starts a request, and returns its number. Each caller limits how many it starts.
    pub(crate) fn start(
        &mut self,
        cx: &Cx<'_>,
        caller: Caller,
        mut op: Op,
        timeout: Duration,
    ) -> u64 {
        self.count += 1;
        // Replies to an earlier incarnation can still arrive.
        let number = (cx.incarnation >> 16) + self.count;
        if let Op::Write { id, .. } = &mut op {
            // Each writer has one write per slot in progress.
            let writer = cx.incarnation ^ u64::from(caller == Caller::Legacy);
            (id.writer, id.number) = (writer, self.count);
        }
        let call = Call {
            caller,
            op,
            deadline: cx.now + timeout,
            moved_to: None,
            is_sent: false,
            timeouts: 0,
            rejections: 0,
            is_uncertain: false,
            failure: Unavailable::NoReply,
        };
        self.calls.insert(number, call);
        self.unsent.push_back(number);
        number
    }

    /// The next request to send, and its first hop if that is not the usual one.
    pub(crate) fn poll_request(
        &mut self,
        cx: &mut Cx<'_>,
        peers: &Peers,
    ) -> Option<(Request, Option<NodeId>)> {
        let number = std::iter::from_fn(|| self.unsent.pop_front())
            .find(|it| self.calls.contains_key(it))?;
        let call = self.calls.get_mut(&number)?;
        call.is_sent = true;
        // A node on the usual route may drop requests although it answers pings.
        let is_detour = call.caller == Caller::Locator
            || call.timeouts >= 3 && (call.timeouts + call.rejections) % 2 == 1;
        let first = is_detour.then(|| peers.members().choose(cx.rng)).flatten();
        let route = Route { number, is_retry: call.timeouts > 0, hops: vec![cx.id] };
        let request = Request { route, to: call.moved_to, op: call.op.clone() };
        self.retry_after(cx, number, REPLY_TIMEOUT);
        Some((request, first))
    }

    pub(crate) fn has_unsent(&self) -> bool {
        !self.unsent.is_empty()
    }

    pub(crate) fn poll_completed(&mut self) -> Option<Completed> {
        self.completed.pop_front()
    }

    pub(crate) fn on_reply(&mut self, cx: &mut Cx<'_>, reply: Reply) {
        let number = reply.route.number;
        let Some(call) = self.calls.get_mut(&number) else { return };
        match (&reply.answer, &mut call.op) {
            (Answer::Moved { to }, _) if call.moved_to.is_none() => {
                call.moved_to = Some(*to);
                self.unsent.push_back(number);
            }
            (Answer::NotReady | Answer::Moved { .. }, _) => {
                // An owner that loses its lease also answers this to writes that it has executed.
                call.is_uncertain = true;
                self.on_rejected(cx, number, Unavailable::NotReady);
            }
            (Answer::Counter { rejected, counter }, Op::Write { id, .. }) => {
                if *rejected != id.after {
                    return;
                }
                if id.after.is_some() && call.is_uncertain || cx.now >= call.deadline {
                    return self.complete(number, Err(Unavailable::Contended));
                }
                (id.after, call.is_uncertain) = (Some(*counter), false);
                self.unsent.push_back(number);
            }
            // The caller decodes the value, which takes many times its size.
            (Answer::Value { value } | Answer::Written { value: Some(value), .. }, _)
                if value.len() > cx.config.max_value.max(cx.limits().items as usize) =>
            {
                self.complete(number, Err(Unavailable::InvalidReply))
            }
            _ => self.complete(number, Ok(reply)),
        }
    }

    /// An attempt has failed at once. The next one follows after a pause that doubles.
    pub(crate) fn on_rejected(&mut self, cx: &mut Cx<'_>, number: u64, failure: Unavailable) {
        let Some(call) = self.calls.get_mut(&number).filter(|call| call.is_sent) else { return };
        // No user waits for the others.
        let doublings = if matches!(call.caller, Caller::Client | Caller::Legacy) { 0 } else { 4 };
        let pause = FIRST_PAUSE * (1 << (call.rejections + doublings).min(6 + doublings / 2));
        (call.failure, call.is_sent, call.moved_to) = (failure, false, None);
        call.rejections += 1;
        self.retry_after(cx, number, pause);
    }

    pub(crate) fn on_timer(&mut self, cx: &mut Cx<'_>) {
        while let Some(number) = self.retries.pop_due(cx.now) {
            let Some(call) = self.calls.get_mut(&number) else { continue };
            if cx.now >= call.deadline || cx.mesh.check_id().is_err() {
                let failure = call.failure;
                self.complete(number, Err(failure));
                continue;
            }
            if call.is_sent {
                (call.failure, call.is_uncertain, call.moved_to) =
                    (Unavailable::NoReply, true, None);
                call.timeouts += 1;
            }
            cx.counts.retried += 1;
            self.unsent.push_back(number);
        }
        if let Some(next) = self.retries.next() {
            cx.wake(Timer::Requests, next.since(cx.now));
        }
    }

    fn retry_after(&mut self, cx: &mut Cx<'_>, number: u64, pause: Duration) {
        let Some(call) = self.calls.get(&number) else { return };
        let at = call.deadline.min(cx.now + pause);
        self.retries.set(number, Some(at));
        cx.wake(Timer::Requests, at.since(cx.now));
    }

    fn complete(&mut self, number: u64, result: Result<Reply, Unavailable>) {
        self.retries.set(number, None);
        if let Some(Call { caller, op, deadline, .. }) = self.calls.remove(&number) {
            self.completed.push_back(Completed { caller, number, op, deadline, result });
        }
    }
}

const REPLY_TIMEOUT: Duration = Duration::from_secs(1);
const FIRST_PAUSE: Duration = Duration::from_millis(5);
