//! Lookups of this node's own id, through a random peer. A joining node finds its place that way,
//! and a member finds out whether the peer is in another ring.

use std::time::Duration;

use rs2p_base::Time;

use super::attempts::Caller;
use super::calls::{Calls, Completed};
use super::message::{Answer, Op, Reply};
use crate::context::{Cx, Timer};
use crate::ring::{Member, Peers};
use crate::space::Contact;

#[derive(Debug, Default)]
pub(crate) struct Locator {
    /// Whether the last attempt had a member to ask.
    had_members: bool,
    /// Since when this member has counted the nodes that it admits, and how many they are.
    admitted: (Time, u32),
    /// Since when it has turned nodes away because it is not ready for them.
    closed: Option<Time>,
}

impl Locator {
    /// Starts a lookup at once when the first member has become a peer.
    pub(crate) fn review(
        &mut self,
        cx: &mut Cx<'_>,
        member: &Member,
        peers: &Peers,
        calls: &mut Calls,
    ) {
        if peers.members().next().is_some() != self.had_members {
            self.locate(cx, member, peers, calls);
        }
    }

    pub(crate) fn locate(
        &mut self,
        cx: &mut Cx<'_>,
        member: &Member,
        peers: &Peers,
        calls: &mut Calls,
    ) {
        self.had_members = peers.members().next().is_some();
        if self.had_members && (member.is_joining() || member.ring().is_some()) {
            calls.start(
                cx,
                Caller::Locator,
                Op::Find { point: cx.id, wants_neighbours: true },
                TIMEOUT,
            );
            cx.wake_around(
                Timer::Locate,
                if member.is_joining() { JOIN_AGAIN } else { MERGE_EVERY },
            );
        }
    }

    /// Whether another node may learn now that its place is in this member's range.
    ///
    /// A ring grows faster than its leases move. Without this limit, thousands of nodes that start
    /// together would all claim their ranges from the first one.
    pub(crate) fn admit(&mut self, now: Time, is_ready: bool) -> bool {
        self.closed = (!is_ready).then(|| self.closed.unwrap_or(now));
        // The lease may depend on the node that wants to join.
        if self.closed.is_some_and(|since| now.since(since) < LONGEST_CLOSED) {
            return false;
        }
        let (since, count) = &mut self.admitted;
        if now.since(*since) >= ADMISSION_PERIOD {
            *since = now;
            *count = 0;
        }
        *count = count.saturating_add(1);
        *count <= MAX_ADMITTED
    }

    pub(crate) fn on_completed(
        cx: &mut Cx<'_>,
        member: &mut Member,
        peers: &mut Peers,
        call: Completed,
    ) {
        if let Ok(Reply { route, address: Some(address), answer: Answer::Found { neighbours } }) =
            call.result
            && let Some(&id) = route.hops.last()
        {
            member.on_located(cx, peers, Contact { id, address }, neighbours);
        }
    }
}

const MAX_ADMITTED: u32 = 4;
const ADMISSION_PERIOD: Duration = Duration::from_secs(1);
const LONGEST_CLOSED: Duration = Duration::from_secs(4);
const TIMEOUT: Duration = Duration::from_secs(3);
const JOIN_AGAIN: Duration = Duration::from_secs(3);
const MERGE_EVERY: Duration = Duration::from_secs(20);
