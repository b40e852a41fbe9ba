//! The requests of this node for one lock. Other nodes only see the first one.

use std::collections::VecDeque;
use std::time::Duration;

use rs2p_base::{RequestId, Time};

use super::claim::{Claim, End, Waiter};
use super::lease::{self, Lease};
use super::messages::{Answer, Stage, Ticket};
use super::token;
use super::waves::Waves;
use crate::context::Cx;
use crate::lock_state::{LockRefusal, LockState};
use crate::write::Writer;

/// The pause after a denied claim doubles up to this time.
const MAX_BACKOFF: Duration = Duration::from_secs(1);
/// After so many claims that peers have confirmed too late, the lease counts as too short.
const MAX_LATE: u8 = 3;
/// For how long a node that was about to stop leaves its waiters out of the queue.
const STOPPING: Duration = Duration::from_secs(2);

/// New states of requests.
pub(super) type Reports = Vec<(RequestId, LockState)>;

#[derive(Debug, Default)]
pub(super) struct Queue {
    waiters: VecDeque<Waiter>,
    claim: Option<Claim>,
    /// The waiter in the last ticket, unless that ticket has ended.
    announced: Option<Waiter>,
    refresh_at: Time,
    claim_at: Time,
    backoff: Duration,
    late: u8,
    /// The highest token in the answers of other nodes.
    highest: u64,
    /// Since when the time that others have had the lock is not deducted from the waiters.
    busy_since: Option<Time>,
}

impl Queue {
    pub(super) fn len(&self) -> usize {
        self.waiters.len() + usize::from(self.claim.is_some())
    }

    pub(super) fn is_idle(&self) -> bool {
        self.len() == 0 && self.announced.is_none()
    }

    pub(super) fn last_turn(&self) -> Option<u64> {
        self.waiters.back().map(|waiter| waiter.turn)
    }

    pub(super) fn push(&mut self, now: Time, waiter: Waiter) {
        self.deduct(now);
        self.waiters.push_back(waiter);
    }

    /// Ends a request. If it had claimed the lock, returns the number of the wave that announces its release.
    pub(super) fn remove(
        &mut self,
        cx: &mut Cx<'_>,
        writer: &mut Writer<'_>,
        waves: &mut Waves,
        request: RequestId,
    ) -> Option<u64> {
        self.waiters.retain(|waiter| waiter.request != request);
        self.claim.take_if(|claim| claim.waiter.request == request)?.end_lease(cx, writer);
        self.announce(cx, waves, true)
    }

    /// Lets the lock of a request run out. Returns whether the request has had the lock.
    pub(super) fn abandon(&mut self, request: RequestId) -> bool {
        let claim = self.claim.as_mut().filter(|claim| claim.waiter.request == request);
        claim.is_some_and(|claim| {
            claim.run_out();
            claim.is_running_out()
        })
    }

    /// Leaves the queue of the network for a moment, unless this node claims or holds the lock.
    pub(super) fn withdraw(&mut self, cx: &mut Cx<'_>, waves: &mut Waves) {
        if self.claim.is_none() {
            if let Some(waiter) = self.announced.take() {
                waiter.publish(cx, waves, (Stage::Left, 0), false);
            }
            self.refresh_at = cx.now() + STOPPING;
            self.claim_at = cx.now() + STOPPING;
        }
    }

    pub(super) fn on_reply(&mut self, cx: &Cx<'_>, number: u64, answer: Option<&Answer>) {
        let Some(claim) = &mut self.claim else { return };
        match answer {
            Some(answer) => {
                self.highest = self.highest.max(answer.highest.min(token::ceiling(cx)));
                claim.on_answer(cx.now(), number, answer);
            }
            None => {
                claim.has_reply = true;
                claim.confirm(cx.now(), number);
            }
        }
    }

    /// Does what is due, and returns when to call it again.
    pub(super) fn advance(
        &mut self,
        cx: &mut Cx<'_>,
        writer: &mut Writer<'_>,
        waves: &mut Waves,
        reports: &mut Reports,
    ) -> Option<Time> {
        let now = cx.now();
        self.deduct(now);
        let mut next = vec![self.advance_claim(cx, writer, waves, reports)];
        let mut is_turn = false;
        self.busy_since = None;
        if let Some(first) = self.waiters.front() {
            let instance = waves.instance(cx);
            let rivals = waves.rivals(cx, first.lock, instance);
            let lease = lease::of(cx, writer.store, &first.key, first.lock);
            // Waiters of other nodes cannot get a key that is leased to this one.
            let is_ahead = |rival: &Ticket| {
                lease != Lease::Own && (rival.turn, rival.round.instance) < (first.turn, instance)
            };
            let leased_until = if let Lease::Taken(end) = lease { Some(end) } else { None };
            is_turn = leased_until.is_none()
                && writer.store.was_complete
                && !rivals.iter().any(|rival| rival.excludes() || is_ahead(rival));
            if leased_until.is_some() || rivals.iter().any(|rival| rival.stage == Stage::Holding) {
                next.extend([leased_until, self.time_out(now, reports)]);
            }
        }
        if self.claim.is_none() {
            if is_turn && now >= self.claim_at {
                self.begin_claim(cx, waves);
                next.push(self.advance_claim(cx, writer, waves, reports));
            } else {
                let request = |waiter: &Waiter| waiter.request;
                let is_outdated = (self.announced.as_ref()).is_some_and(|claimant| {
                    Some(claimant.request) != self.waiters.front().map(request)
                });
                if is_outdated || now >= self.refresh_at {
                    self.announce(cx, waves, false);
                }
                next.push(Some(self.refresh_at));
                if is_turn {
                    next.push(Some(self.claim_at));
                }
            }
        }
        next.into_iter().flatten().min()
    }

    fn begin_claim(&mut self, cx: &mut Cx<'_>, waves: &Waves) {
        let Some(waiter) = self.waiters.pop_front() else { return };
        let token = token::after(cx, self.highest.max(waves.tickets.highest_token(waiter.lock)));
        self.announced = Some(waiter.clone());
        self.claim = Some(Claim::new(cx.now(), waiter, token));
    }

    fn advance_claim(
        &mut self,
        cx: &mut Cx<'_>,
        writer: &mut Writer<'_>,
        waves: &mut Waves,
        reports: &mut Reports,
    ) -> Option<Time> {
        let claim = self.claim.as_mut()?;
        let (request, was_granted) = (claim.waiter.request, claim.is_granted());
        let result = claim.advance(cx, writer, waves);
        if claim.is_granted() {
            self.backoff = Duration::ZERO;
            self.late = 0;
            reports.push((request, LockState::Held { token: claim.token, until: claim.until }));
        } else if was_granted {
            reports.push((request, LockState::Lost));
        }
        let end = match result {
            Ok(next) => return Some(next),
            Err(end) => end,
        };
        let claim = self.claim.take()?;
        self.refresh_at = cx.now();
        self.late += u8::from(matches!(end, End::Lapsed) && claim.has_reply);
        let refusal = match end {
            End::RanOut => return None,
            End::Failed(error) => Some(LockRefusal::Write(error)),
            End::Lapsed if self.late >= MAX_LATE => Some(LockRefusal::LeaseTooShort),
            End::Lapsed | End::Denied => None,
        };
        claim.end_lease(cx, writer);
        if let Some(refusal) = refusal {
            self.late = 0;
            reports.push((request, LockState::Refused(refusal)));
        } else {
            self.backoff = (self.backoff * 2).clamp(Duration::from_millis(1), MAX_BACKOFF);
            self.claim_at = cx.now() + self.backoff;
            self.waiters.push_front(claim.waiter);
        }
        None
    }

    /// Sends the ticket of the first waiter, or ends the last ticket. Returns its number.
    fn announce(&mut self, cx: &mut Cx<'_>, waves: &mut Waves, asks: bool) -> Option<u64> {
        let last = std::mem::replace(&mut self.announced, self.waiters.front().cloned());
        let Some(first) = &self.announced else {
            return Some(last?.publish(cx, waves, (Stage::Left, 0), asks));
        };
        self.refresh_at = cx.now() + first.refresh();
        Some(first.publish(cx, waves, (Stage::Waiting, 0), asks))
    }

    fn deduct(&mut self, now: Time) {
        let Some(since) = self.busy_since.filter(|since| *since < now) else { return };
        for wait in self.waiters.iter_mut().filter_map(|waiter| waiter.wait.as_mut()) {
            *wait = wait.saturating_sub(now.since(since));
        }
        self.busy_since = Some(now);
    }

    /// Another has the lock: removes the waiters whose time is up, and returns when the next one's is.
    fn time_out(&mut self, now: Time, reports: &mut Reports) -> Option<Time> {
        self.busy_since = Some(now);
        self.waiters.retain(|waiter| {
            let is_up = waiter.wait == Some(Duration::ZERO);
            if is_up {
                reports.push((waiter.request, LockState::Busy));
            }
            !is_up
        });
        let shortest = self.waiters.iter().filter_map(|waiter| waiter.wait).min()?;
        Some(now + shortest)
    }
}
