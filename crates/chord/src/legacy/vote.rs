//! Decides by the five tables whether a legacy peer has written a key.
//!
//! A write of its user reaches all tables. An outdated copy that legacy peers pass among themselves
//! looks the same in one table, but the others do not confirm it.

use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use rs2p_base::Time;
use rs2p_wire::RawValue;

use super::message::is_same;
use crate::context::{Cx, Timer};
use crate::route::{Answer, Caller, Calls, Op};
use crate::space::{Record, Slot};

/// The content of one table: a value, or none.
pub(super) type Ballot = Option<RawValue>;

#[derive(Debug)]
pub(super) struct Vote {
    key: Bytes,
    /// The record of the home when the vote began.
    held: Record,
    /// What a legacy peer has written to the home.
    proposal: Option<Ballot>,
    ballots: Vec<Ballot>,
    running: Vec<u64>,
    rounds: u32,
    next_round: Time,
}

impl Vote {
    pub(super) fn new(key: Bytes, held: Option<&Record>, proposal: Option<Ballot>) -> Self {
        let (ballots, running, next_round) = Default::default();
        // The stores for the other tables can still be on their way.
        let rounds = if proposal.is_some() { ROUNDS } else { 1 };
        Self {
            key,
            held: held.cloned().unwrap_or_default(),
            proposal,
            ballots,
            running,
            rounds,
            next_round,
        }
    }

    /// Returns whether the request belongs to this vote.
    pub(super) fn on_completed(&mut self, number: u64, answer: Option<&Answer>) -> bool {
        let Some(index) = self.running.iter().position(|running| *running == number) else {
            return false;
        };
        self.running.swap_remove(index);
        if let Some(Answer::Record { record }) = answer {
            let record = record.clone().unwrap_or_default();
            // A mirror that lacks the last write would confirm the value before it. One with a higher
            // version was written over a tombstone that the home has already purged.
            let confirms = self
                .proposal
                .as_ref()
                .is_some_and(|ballot| is_same(ballot.as_ref(), record.value.as_ref()));
            if record.version == self.held.version || record.version > self.held.version && confirms
            {
                self.ballots.push(record.value);
            }
        } else {
            self.rounds = self.rounds.min(1);
        }
        true
    }

    /// Ends with the new content of the home, if it has to change.
    pub(super) fn poll(
        &mut self,
        cx: &mut Cx<'_>,
        calls: &mut Calls,
        home: Slot,
        held: Option<&Record>,
    ) -> Poll<Option<Ballot>> {
        if held.is_some_and(|held| *held != self.held) {
            return Poll::Ready(None);
        }
        let winner = majority(&self.ballots)
            .filter(|winner| !is_same(winner.as_ref(), self.held.value.as_ref()));
        if winner.is_some() || self.running.is_empty() && self.rounds == 0 {
            return Poll::Ready(winner.cloned());
        }
        if self.running.is_empty() && cx.now < self.next_round {
            cx.wake(Timer::Legacy, self.next_round.since(cx.now));
        } else if self.running.is_empty() {
            self.rounds -= 1;
            self.next_round = cx.now + PAUSE;
            self.ballots = self.proposal.iter().cloned().collect();
            let fetch = |slot| calls.start(cx, Caller::Legacy, Op::Fetch { slot }, TIMEOUT);
            self.running = home.siblings(&self.key).map(fetch).collect();
        }
        Poll::Pending
    }
}

/// The content on which three tables agree.
pub(super) fn majority(ballots: &[Ballot]) -> Option<&Ballot> {
    ballots.iter().find(|one| {
        ballots.iter().filter(|other| is_same(other.as_ref(), one.as_ref())).count() >= 3
    })
}

const ROUNDS: u32 = 4;
const PAUSE: Duration = Duration::from_millis(200);
const TIMEOUT: Duration = Duration::from_millis(2_500);
