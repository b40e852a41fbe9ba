//! An operator's decision to continue without the members that are unreachable.
//!
//! The decision travels once around the ring. Each member claims its range with reachable members
//! only, without a quorum if there is none, and then passes the decision to its successor.

use std::collections::VecDeque;

use rand::Rng as _;
use rs2p_base::Time;

use super::message::ReplicaMessage;
use crate::context::Cx;
use crate::event::ChordEvent;
use crate::timeouts::RECOVERY_TIMEOUT;

/// The result of [`Chord::recover`](crate::Chord::recover).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Recovered {
    /// The members that remain.
    pub members: u64,
    /// Those of them that took a range without a majority of its replicas, so that it can lack writes.
    pub forced: u64,
    /// The members that took a range without any of its replicas, so that its keys are lost unless they have mirrors.
    pub emptied: u64,
}

#[derive(Debug, Default)]
pub(super) struct Recovery {
    /// The latest recoveries that have reached this node. Operators can begin several at once.
    seen: VecDeque<u64>,
    /// Those that wait for this node's claim.
    turns: Vec<Turn>,
    /// The last recovery that this node has begun, and its result.
    own: Option<(u64, Option<Recovered>)>,
}

#[derive(Debug)]
struct Turn {
    number: u64,
    so_far: Recovered,
    expires: Time,
}

impl Recovery {
    pub(super) fn is_active(&self) -> bool {
        !self.turns.is_empty()
    }

    pub(super) fn result(&self) -> Option<Recovered> {
        self.own?.1
    }

    pub(super) fn begin(&mut self, cx: &mut Cx<'_>) {
        let number = cx.rng.next_u64();
        self.on_turn(cx, number, Recovered::default());
        self.own = Some((number, None));
    }

    /// The decision has arrived from the previous member.
    pub(super) fn on_turn(&mut self, cx: &mut Cx<'_>, number: u64, so_far: Recovered) {
        if let Some((_, result)) = self.own.as_mut().filter(|(own, _)| *own == number) {
            if result.is_none() {
                *result = Some(so_far);
                cx.events.push(ChordEvent::Recovered);
            }
        } else if !self.seen.contains(&number) {
            tracing::warn!("recovery: continuing without the members that are unreachable");
            self.seen.push_front(number);
            self.seen.truncate(MAX_RECOVERIES);
            self.turns.retain(|turn| self.seen.contains(&turn.number));
            self.turns.push(Turn { number, so_far, expires: cx.now + RECOVERY_TIMEOUT });
        }
    }

    /// This node has its whole range. Returns the messages for the member at which that ends.
    pub(super) fn on_obtained(&mut self, is_forced: bool, is_emptied: bool) -> Vec<ReplicaMessage> {
        let mut messages = Vec::new();
        for Turn { number, so_far, .. } in self.turns.drain(..) {
            let members = so_far.members.saturating_add(1);
            let forced = so_far.forced.saturating_add(is_forced.into());
            let emptied =
                Some(so_far.emptied.saturating_add(is_emptied.into())).filter(|count| *count > 0);
            messages.push(ReplicaMessage::Recover { number, members, forced, emptied });
        }
        messages
    }

    /// The decision must not apply to a later failure.
    pub(super) fn expire(&mut self, now: Time) {
        self.turns.retain(|turn| now < turn.expires);
    }
}

const MAX_RECOVERIES: usize = 16;
