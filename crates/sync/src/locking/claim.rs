//! One request of this node, from its claim of a lock until its lease ends.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use rs2p_base::{RequestId, Time};
use rs2p_mesh::SendError;

use super::lease;
use super::messages::{Answer, Stage, Ticket};
use super::waves::Waves;
use crate::context::Cx;
use crate::error::WriteError;
use crate::write::Writer;

/// A node that does not hold a lock yet repeats its ticket at least this often.
const MAX_REFRESH: Duration = Duration::from_secs(10);
/// The pause before a node asks again about a missing peer, or writes again to full send queues.
const RETRY: Duration = Duration::from_millis(250);
/// Nodes that take no part in locks never answer. Their competing writes get this long to arrive.
const MIXED_DELAY: Duration = Duration::from_millis(500);

/// A request for a lock.
#[derive(Clone, Debug)]
pub(super) struct Waiter {
    pub(super) request: RequestId,
    pub(super) key: Bytes,
    pub(super) lock: u64,
    pub(super) lease: Duration,
    pub(super) turn: u64,
    /// For how much longer others may have the lock.
    pub(super) wait: Option<Duration>,
}

impl Waiter {
    /// Sends a ticket to all nodes, and returns its number.
    pub(super) fn publish(
        &self,
        cx: &mut Cx<'_>,
        waves: &mut Waves,
        (stage, token): (Stage, u64),
        asks: bool,
    ) -> u64 {
        let (round, node) = (waves.next_round(cx, self.lock), cx.id());
        let ticket = Ticket { round, node, stage, turn: self.turn, token, lease: self.lease };
        waves.publish(cx, ticket, asks);
        round.number
    }

    /// The time between its tickets, until it holds the lock.
    pub(super) fn refresh(&self) -> Duration {
        (self.lease / 3).min(MAX_REFRESH)
    }

    /// For how long a confirmed ticket counts on this node. The rest allows for clocks that run at different speeds.
    fn validity(&self) -> Duration {
        self.lease - self.lease / 10
    }
}

#[derive(Debug)]
pub(super) struct Claim {
    pub(super) waiter: Waiter,
    pub(super) token: u64,
    /// Until when the claim is confirmed.
    pub(super) until: Time,
    /// Whether a peer has replied to this or an earlier claim meanwhile.
    pub(super) has_reply: bool,
    step: Step,
    /// The numbers and times of tickets that are not confirmed yet.
    unconfirmed: VecDeque<(u64, Time)>,
    next_ticket: Time,
    /// Whether it has taken the lease of the key.
    has_lease: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    AskAt(Time),
    /// The wave with this number is under way.
    Asking(u64),
    Denied,
    Agreed {
        is_mixed: bool,
    },
    /// The lease is taken, and the lock is not granted before this time.
    Leased(Time),
    Granted,
    /// Lost or abandoned. The work under the lock may go on, so it stays taken until this time.
    RunningOut(Time),
}

/// Why a claim has ended.
#[derive(Debug)]
pub(super) enum End {
    Denied,
    /// It was not confirmed in time.
    Lapsed,
    Failed(WriteError),
    RanOut,
}

impl Claim {
    pub(super) fn new(now: Time, waiter: Waiter, token: u64) -> Self {
        Self {
            token,
            until: now + waiter.validity(),
            has_reply: false,
            step: Step::AskAt(now),
            unconfirmed: VecDeque::new(),
            next_ticket: now,
            has_lease: false,
            waiter,
        }
    }

    pub(super) fn is_granted(&self) -> bool {
        self.step == Step::Granted
    }

    pub(super) fn is_running_out(&self) -> bool {
        matches!(self.step, Step::RunningOut(_))
    }

    /// Stops the renewals.
    pub(super) fn run_out(&mut self) {
        if self.is_granted() {
            let confirmed = self.until - self.waiter.validity();
            let last = self.unconfirmed.back().map_or(confirmed, |(_, sent)| *sent);
            self.step = Step::RunningOut(last + self.waiter.lease);
        }
    }

    /// Ends the lease of the key, if the claim has taken it.
    pub(super) fn end_lease(&self, cx: &mut Cx<'_>, writer: &mut Writer<'_>) {
        if self.has_lease {
            lease::end(cx, writer, &self.waiter.key);
        }
    }

    /// A peer has stored a ticket. Every wave of another node reaches that peer, and is denied there.
    pub(super) fn confirm(&mut self, now: Time, number: u64) {
        // The holder may have been told of the loss, which is final.
        if now >= self.until || self.is_running_out() {
            return;
        }
        let index = self.unconfirmed.iter().position(|(sent, _)| *sent == number);
        if let Some(index) = index {
            self.until = self.unconfirmed[index].1 + self.waiter.validity();
            self.unconfirmed.drain(..=index);
        }
    }

    pub(super) fn on_answer(&mut self, now: Time, number: u64, answer: &Answer) {
        if self.step == Step::Asking(number) {
            self.step = if answer.is_denied {
                Step::Denied
            } else if answer.missing.is_subset(&answer.reached) {
                Step::Agreed { is_mixed: answer.is_mixed }
            } else {
                Step::AskAt(now + RETRY)
            };
        }
    }

    /// Does what is due, and returns when to call it again.
    pub(super) fn advance(
        &mut self,
        cx: &mut Cx<'_>,
        writer: &mut Writer<'_>,
        waves: &mut Waves,
    ) -> Result<Time, End> {
        let now = cx.now();
        let own = lease::own(writer.store, &self.waiter.key)
            .or_else(|| lease::earlier_deletion(writer.store, &self.waiter.key, self.waiter.lease));
        let is_replaced = self.has_lease && own.is_none();
        if self.has_lease && own.is_some_and(|held| held.live().is_none()) {
            // The holder has deleted the value, or it has expired. The lease needs a placeholder again.
            self.next_ticket = now;
        }
        if now >= self.until || is_replaced {
            self.run_out();
        }
        let step = self.step;
        match step {
            Step::RunningOut(end) => return if now < end { Ok(end) } else { Err(End::RanOut) },
            _ if now >= self.until => return Err(End::Lapsed),
            _ if is_replaced => return Err(End::Denied),
            Step::Denied => return Err(End::Denied),
            Step::AskAt(at) if at <= now => {
                self.step = Step::Asking(self.publish(cx, waves, Stage::Claiming, true));
            }
            Step::Agreed { is_mixed } if self.renew(cx, writer, waves)? => {
                self.step = Step::Leased(if is_mixed { now + MIXED_DELAY } else { now });
            }
            _ if now < self.next_ticket => {}
            Step::Leased(_) | Step::Granted => match self.renew(cx, writer, waves) {
                Ok(true) => {}
                Err(end) if !self.is_granted() => return Err(end),
                // The lock is lost if no later renewal succeeds in time.
                Ok(false) | Err(_) => self.next_ticket = now + RETRY,
            },
            Step::AskAt(_) | Step::Asking(_) | Step::Agreed { .. } => {
                self.publish(cx, waves, Stage::Claiming, false);
            }
        }
        if let Some((last, _)) = self.unconfirmed.back()
            && waves.peers.is_alone(now, self.waiter.lease)
        {
            self.confirm(now, *last);
        }
        let next = self.until.min(self.next_ticket);
        Ok(match self.step {
            Step::AskAt(at) | Step::Leased(at) if at > now => next.min(at),
            // The holder needs time to stop before its deadline.
            Step::Leased(_) if self.until.since(now) >= self.waiter.lease / 3 => {
                self.step = Step::Granted;
                next
            }
            _ => next,
        })
    }

    /// Writes the lease, and sends a ticket. Returns `false` if the send queues of peers are full.
    fn renew(
        &mut self,
        cx: &mut Cx<'_>,
        writer: &mut Writer<'_>,
        waves: &mut Waves,
    ) -> Result<bool, End> {
        match lease::take(cx, writer, &self.waiter.key, self.waiter.lease) {
            Ok(()) => self.has_lease = true,
            Err(WriteError::Send(SendError::QueueFull(_))) => return Ok(false),
            Err(WriteError::Leased { .. }) => return Err(End::Denied),
            Err(error) => return Err(End::Failed(error)),
        }
        self.publish(cx, waves, Stage::Holding, false);
        self.next_ticket = cx.now() + self.waiter.lease / 3;
        Ok(true)
    }

    fn publish(&mut self, cx: &mut Cx<'_>, waves: &mut Waves, stage: Stage, asks: bool) -> u64 {
        let number = self.waiter.publish(cx, waves, (stage, self.token), asks);
        self.unconfirmed.push_back((number, cx.now()));
        self.next_ticket = cx.now() + self.waiter.refresh();
        number
    }
}
