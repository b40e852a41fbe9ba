//! The requests of this node. Each is pursued until an owner answers it, or its time is up.
//!
//! A request or an answer can be large, and still on its way. A late request is therefore followed by
//! an [inquiry](Op::Inquire), and repeated only if the owner answers that it is missing.
//!
//! After `NotReady`, a client pauses for 5 to 160 ms. From its third timeout on, it waits half as
//! long for a reply, and sends every other attempt through a random member.

use std::collections::{BTreeMap, VecDeque};
use std::mem;
use std::time::Duration;

use rand::seq::IteratorRandom as _;
use rs2p_base::{Deadlines, NodeId, Time};

use super::message::{Answer, Op, Reply, Request, Route};
use super::seen::Seen;
use crate::context::{Cx, LARGE, Timer};
use crate::error::{Refusal, Unavailable};
use crate::ring::{Peers, Reach};
use crate::space::{Signed, Version, Wire as _, WriteId};

/// Requests in progress.
#[derive(Debug, Default)]
pub(crate) struct Calls {
    count: u64,
    dates: Dates,
    calls: BTreeMap<u64, Call>,
    /// When each needs attention.
    retries: Deadlines<u64>,
    unsent: VecDeque<u64>,
    completed: VecDeque<Completed>,
    seen: Seen,
}

/// Numbers the dated writes of this node.
#[derive(Debug, Default)]
struct Dates {
    last: u64,
}

impl Dates {
    fn next_above(&mut self, cx: &Cx<'_>, floor: u64) -> u64 {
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

#[derive(Debug)]
struct Call {
    caller: Caller,
    op: Op,
    deadline: Time,
    /// By how much the deadline has moved, and may move.
    extension: Duration,
    max_extension: Duration,
    step: Step,
    state: State,
    /// When it entered that state.
    since: Time,
    /// The node that the last reply named.
    moved_to: Option<NodeId>,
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
    failure: Unavailable,
}

/// What a call sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// See [`Op::Check`].
    Check,
    Operation,
    Inquiry,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Queued,
    /// A message is on its way, through this peer.
    Sent(Option<NodeId>),
    Paused,
}

/// A request that has ended.
#[derive(Debug)]
pub(crate) struct Completed {
    pub(crate) caller: Caller,
    pub(crate) number: u64,
    pub(crate) op: Op,
    pub(crate) deadline: Time,
    /// Time that it has spent on slow links or before the creation of the ring, which does not count towards a timeout.
    pub(crate) extension: Duration,
    /// Whether an attempt of the operation has found a first hop.
    pub(crate) was_sent: bool,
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
        let (mut step, mut is_unchecked) = (Step::Operation, false);
        if let Op::Write { slot, key, id, change, .. } = &mut op {
            // Each writer has one write per slot in progress.
            (id.writer, id.number) = match caller {
                // Legacy peers also write mirrors, which have no horizons.
                Caller::Legacy => (cx.incarnation ^ 1, self.count),
                Caller::Replica => (cx.incarnation ^ 3, self.dates.next_above(cx, 0)),
                _ => (cx.incarnation, self.dates.next_above(cx, 0)),
            };
            if caller == Caller::Client
                && change.needs_value()
                && !key.as_deref().is_some_and(Signed::is_key)
            {
                is_unchecked = self.seen.has_value(*slot);
                step = if is_unchecked { Step::Operation } else { Step::Check };
            }
        }
        let call = Call {
            caller,
            op,
            deadline: cx.now + timeout,
            extension: Duration::ZERO,
            max_extension: timeout.saturating_mul(MAX_EXTENSION).max(MIN_EXTENSION),
            step,
            state: State::Queued,
            since: cx.now,
            moved_to: None,
            detour: None,
            attempts: 0,
            unrouted: 0,
            timeouts: 0,
            rejections: 0,
            is_moving: false,
            is_unchecked,
            is_uncertain: false,
            failure: Unavailable::NoReply,
        };
        self.calls.insert(number, call);
        self.unsent.push_back(number);
        number
    }

    /// Makes a request end at its deadline, whatever it waits for.
    pub(crate) fn forbid_extension(&mut self, number: u64) {
        if let Some(call) = self.calls.get_mut(&number) {
            call.max_extension = Duration::ZERO;
        }
    }

    /// The next request to send, and its first hop if that is not the usual one.
    pub(crate) fn poll_request(
        &mut self,
        cx: &mut Cx<'_>,
        peers: &Peers,
    ) -> Option<(Request, Option<NodeId>)> {
        let number = std::iter::from_fn(|| self.unsent.pop_front()).find(|number| {
            self.calls.get(number).is_some_and(|call| call.state == State::Queued)
        })?;
        let call = self.calls.get_mut(&number)?;
        call.state = State::Sent(None);
        call.since = cx.now;
        // A node on the usual route may drop requests although it answers pings.
        let is_detour = call.caller == Caller::Locator
            || call.timeouts >= DETOUR_AFTER && (call.timeouts + call.rejections) % 2 == 1;
        let detour = call.detour.take();
        let first = is_detour.then(|| detour.or_else(|| peers.members().choose(cx.rng))).flatten();
        let op = match (call.step, &call.op) {
            (Step::Check, Op::Write { slot, key, .. }) => {
                Op::Check { slot: *slot, key: key.clone() }
            }
            (Step::Inquiry, op) => Op::Inquire { point: op.point(), attempt: call.attempts },
            (_, op) => {
                call.attempts += 1;
                op.clone()
            }
        };
        let route = Route { number, is_retry: call.timeouts > 0, hops: vec![cx.id] };
        let request = Request { route, to: call.moved_to, op };
        let is_held = matches!(&request.op, Op::Watch { poll } if poll.may_wait);
        let is_held = is_held && !request.route.is_retry;
        self.wake_after(cx, number, if is_held { HELD_TIMEOUT } else { LATE });
        Some((request, first))
    }

    /// The last request of a call has left through this peer.
    pub(crate) fn on_sent(&mut self, number: u64, peer: NodeId) {
        if let Some(call) = self.calls.get_mut(&number) {
            call.state = State::Sent(Some(peer));
        }
    }

    pub(crate) fn has_unsent(&self) -> bool {
        !self.unsent.is_empty()
    }

    pub(crate) fn poll_completed(&mut self) -> Option<Completed> {
        self.completed.pop_front()
    }

    pub(crate) fn on_reply(&mut self, cx: &mut Cx<'_>, mut reply: Reply) {
        let number = reply.route.number;
        let Some(call) = self.calls.get_mut(&number) else { return };
        // Every release knows this operation, so a faulty node has damaged the request.
        if matches!(reply.answer, Answer::Unsupported) && call.op.is_basic() {
            reply.answer = Answer::NotReady;
        }
        match (&reply.answer, &mut call.op) {
            (Answer::Moved { to }, _) if call.moved_to.is_none() => {
                call.moved_to = Some(*to);
                // The reply can be that to an inquiry, while the attempt is still on its way.
                call.is_uncertain |= call.timeouts > 0;
            }
            (Answer::NotReady | Answer::Moved { .. }, _) => {
                // An owner that loses its lease also answers this to writes that it has executed.
                call.is_uncertain = true;
                return self.on_not_ready(cx, &reply.route);
            }
            (Answer::Pending { is_moving }, _) => {
                call.is_moving = *is_moving;
                call.timeouts = call.timeouts.min(1);
                return;
            }
            (Answer::Missing { attempt }, _) => {
                if call.step != Step::Inquiry || *attempt != call.attempts {
                    return;
                }
                call.step = Step::Operation;
                call.is_uncertain = true;
                call.detour = reply.route.hops.get(1).copied();
            }
            (Answer::Checked { .. }, _) if call.step != Step::Check => return,
            (Answer::Checked { has_value: true }, _) => {
                call.step = Step::Operation;
                call.is_uncertain = false;
            }
            (Answer::Checked { has_value: false }, _) => {
                self.seen.on_missed();
                let version = Version::default();
                let answer =
                    Answer::Written { is_applied: false, version, replicas: 0, value: None };
                return self.complete(number, Ok(Reply { answer, ..reply }));
            }
            // A wrong guess needs room for a tombstone.
            (Answer::Refused { reason: Refusal::Full }, _)
                if call.is_unchecked && call.attempts == 1 =>
            {
                call.step = Step::Check;
                call.is_unchecked = false;
            }
            (&Answer::Counter { rejected, counter: floor }, Op::Write { id, .. })
                if id.is_dated() && rejected == Some(id.number) =>
            {
                let is_below = id.number <= floor;
                if is_below && call.is_uncertain {
                    return self.complete(number, Err(Unavailable::Forgotten));
                }
                if !call.is_uncertain {
                    // Every attempt was declined, so the write begins anew.
                    id.number = self.dates.next_above(cx, floor);
                    id.after = None;
                }
                if !is_below || cx.now >= call.deadline {
                    return self.on_not_ready(cx, &reply.route);
                }
                call.step = Step::Operation;
            }
            (Answer::Counter { rejected, counter }, Op::Write { id, .. }) => {
                if *rejected != id.after {
                    return;
                }
                if id.after.is_some() && call.is_uncertain || cx.now >= call.deadline {
                    return self.complete(number, Err(Unavailable::Contended));
                }
                // Another owner can have executed a dated write without a counter, and so at any.
                call.is_uncertain &= id.is_dated();
                id.after = Some(if call.is_uncertain { 0 } else { *counter });
                call.step = Step::Operation;
            }
            // Only a write that has had no other attempt is known to be without effect.
            (Answer::Unsupported, Op::Write { .. }) if call.attempts <= call.unrouted + 1 => {
                return self.complete(number, Ok(reply));
            }
            (Answer::Unsupported, _) => {
                return self.complete(number, Err(Unavailable::Unsupported));
            }
            (Answer::Forgotten, _) => return self.complete(number, Err(Unavailable::Forgotten)),
            // The caller decodes the value, which takes many times its size.
            (
                Answer::Value { value }
                | Answer::Expiring { value, .. }
                | Answer::Written { value: Some(value), .. },
                _,
            ) if value.len() > cx.config.max_value.max(cx.limits().items as usize) => {
                return self.complete(number, Err(Unavailable::InvalidReply));
            }
            (answer, op) => {
                self.seen.note(op, answer);
                return self.complete(number, Ok(reply));
            }
        }
        call.state = State::Queued;
        self.unsent.push_back(number);
    }

    /// The last request of a call has not left this node.
    pub(crate) fn on_unrouted(&mut self, cx: &mut Cx<'_>, number: u64, failure: Unavailable) {
        if let Some(call) = self.calls.get_mut(&number).filter(|call| call.step == Step::Operation)
        {
            call.unrouted += 1;
        }
        self.on_rejected(cx, number, failure);
    }

    /// A large request is repeated only when an inquiry has found its range in service.
    fn on_not_ready(&mut self, cx: &mut Cx<'_>, route: &Route) {
        if let Some(call) = self.calls.get_mut(&route.number)
            && call.step != Step::Check
        {
            let is_remote = route.hops.len() > 1;
            let inquires = is_remote && call.op.weight() >= LARGE && call.op.has_payload();
            call.step = if inquires { Step::Inquiry } else { Step::Operation };
        }
        self.on_rejected(cx, route.number, Unavailable::NotReady);
    }

    /// An attempt has failed at once. The next one follows after a pause that doubles.
    fn on_rejected(&mut self, cx: &mut Cx<'_>, number: u64, failure: Unavailable) {
        let call = self.calls.get_mut(&number);
        let Some(call) = call.filter(|call| matches!(call.state, State::Sent(_))) else { return };
        let (fewest, most) = match call.caller {
            Caller::Client => (0, 5),
            Caller::Legacy | Caller::Watch => (0, 6),
            // No user waits for these.
            Caller::Locator | Caller::Fingers | Caller::Replica | Caller::Mirrors => (4, 8),
        };
        let pause = FIRST_PAUSE * (1 << call.rejections.saturating_add(fewest).min(most));
        if failure == Unavailable::NoRoute && call.step == Step::Inquiry {
            call.step = Step::Operation;
            call.is_uncertain = true;
        }
        call.failure = failure;
        call.moved_to = None;
        call.is_moving = failure == Unavailable::Listening;
        call.state = State::Paused;
        call.since = cx.now;
        call.rejections += 1;
        self.wake_after(cx, number, pause);
    }

    /// Takes another route for the requests whose first hop has failed.
    pub(crate) fn on_peers_changed(&mut self, cx: &mut Cx<'_>, peers: &Peers) {
        for (number, call) in &mut self.calls {
            if matches!(call.state, State::Sent(Some(hop)) if peers.reach(hop) != Reach::Live) {
                call.on_timeout();
                cx.counts.retried += 1;
                self.unsent.push_back(*number);
            }
        }
    }

    pub(crate) fn on_timer(&mut self, cx: &mut Cx<'_>, peers: &mut Peers) {
        while let Some(number) = self.retries.pop_due(cx.now) {
            let Some(call) = self.calls.get_mut(&number) else { continue };
            let waited = cx.now.since(call.since);
            let reply_timeout = call.reply_timeout();
            let is_early = matches!(call.state, State::Sent(_)) && waited < reply_timeout;
            if (!is_early || cx.now >= call.deadline) && mem::take(&mut call.is_moving) {
                let extension = waited.min(call.max_extension.saturating_sub(call.extension));
                call.extension += extension;
                call.deadline = call.deadline + extension;
            }
            if cx.now >= call.deadline || cx.mesh.check_id().is_err() {
                let failure = call.failure;
                self.complete(number, Err(failure));
                continue;
            }
            match call.state {
                State::Sent(hop) if is_early => {
                    if let Some(hop) = hop {
                        peers.expect_reply(cx, hop);
                        let is_large = call.op.weight() >= LARGE || peers.is_receiving(hop);
                        if call.caller == Caller::Client && is_large {
                            peers.watch_line(cx, hop);
                        }
                    }
                    self.wake_after(cx, number, reply_timeout.saturating_sub(waited));
                    continue;
                }
                State::Sent(_) => call.on_timeout(),
                State::Paused | State::Queued => call.state = State::Queued,
            }
            cx.counts.retried += 1;
            self.unsent.push_back(number);
        }
        if let Some(next) = self.retries.next() {
            cx.wake(Timer::Requests, next.since(cx.now));
        }
    }

    fn wake_after(&mut self, cx: &mut Cx<'_>, number: u64, pause: Duration) {
        let Some(call) = self.calls.get(&number) else { return };
        let at = call.deadline.min(cx.now + pause);
        self.retries.set(number, Some(at));
        cx.wake(Timer::Requests, at.since(cx.now));
    }

    fn complete(&mut self, number: u64, result: Result<Reply, Unavailable>) {
        self.retries.set(number, None);
        let Some(call) = self.calls.remove(&number) else { return };
        let was_sent = call.attempts > call.unrouted;
        let Call { caller, op, deadline, extension, .. } = call;
        let call = Completed { caller, number, op, deadline, extension, was_sent, result };
        self.completed.push_back(call);
    }
}

impl Call {
    /// A relay drops what it has sent to a failed owner, so the end of a takeover shows only at the next attempt.
    fn reply_timeout(&self) -> Duration {
        if self.caller == Caller::Client && self.timeouts >= DETOUR_AFTER {
            REPLY_TIMEOUT / 2
        } else {
            REPLY_TIMEOUT
        }
    }

    fn on_timeout(&mut self) {
        self.failure = Unavailable::NoReply;
        self.moved_to = None;
        self.state = State::Queued;
        self.timeouts += 1;
        if self.step == Step::Operation && self.op.has_payload() {
            self.step = Step::Inquiry;
        }
    }
}

/// From when the first hop has to show that it is alive.
const LATE: Duration = Duration::from_millis(250);
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);
/// For a request that the owner holds: a little more than the default time between two heartbeats.
pub(crate) const HELD_TIMEOUT: Duration = Duration::from_secs(7);
const FIRST_PAUSE: Duration = Duration::from_millis(5);
/// In timeouts.
const DETOUR_AFTER: u32 = 3;
/// In multiples of the timeout of a call.
const MAX_EXTENSION: u32 = 30;
/// More than a node listens before it creates a ring.
const MIN_EXTENSION: Duration = Duration::from_secs(6);
