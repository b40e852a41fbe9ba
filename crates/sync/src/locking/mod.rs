//! Locks: mutual exclusion among all nodes that can reach each other (`docs/protocol/locks.md`).
//!
//! Each node that wants a lock sends a *ticket* with its place in the queue to all nodes. The first one in the queue
//! *claims* the lock: it asks all nodes, and each denies the claim if it knows of another one. Two claims meet at some
//! node, so at most one succeeds. The holder also takes the lease of the key, and renews both until it releases them.

mod claim;
mod lease;
mod messages;
mod peers;
mod queue;
mod tickets;
mod token;
mod waves;

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::time::Duration;

use bytes::Bytes;
use rs2p_base::{Capability, Deadlines, NodeId, PeerLimit, RequestId};
use rs2p_mesh::{PeerInfo, Received};

use self::claim::Waiter;
use self::messages::Message;
use self::queue::Queue;
use self::waves::Waves;
use crate::config::SyncConfig;
use crate::context::{Cx, Timer, limits};
use crate::error::WriteError;
use crate::event::SyncEvent;
use crate::key::position;
use crate::lock_state::{LockRefusal, LockState};
use crate::write::Writer;

pub(crate) use self::messages::LOCKS;

/// What nodes that take part in locks announce.
pub(crate) const CAPABILITY: Capability = Capability::new(3);

/// Requests of this node: for one lock, and in all. And the locks that they are for.
const MAX_PER_LOCK: usize = 4_096;
const MAX_REQUESTS: usize = 16_384;
const MAX_LOCKS: usize = 1_024;

const WAITERS: PeerLimit = PeerLimit::new(
    "sync.lock_waiters",
    "dropped a request for a lock, because too many nodes hold or wait for locks",
    "use fewer locks at a time; the node that has sent the request tries again",
);

/// The locks of a node.
#[derive(Debug, Default)]
pub(crate) struct Locks {
    waves: Waves,
    /// By the positions of their keys.
    queues: BTreeMap<u64, Queue>,
    /// The queues that have to advance, because of a request or a reply, and when the others have to.
    changed: BTreeSet<u64>,
    due: Deadlines<u64>,
    /// Whether the replica was complete at the last step. No lock is claimed before.
    was_complete: bool,
    /// The lock and the state of each open request.
    requests: BTreeMap<RequestId, (u64, LockState)>,
    /// Requests that have released their locks, by the number of the wave that announces it.
    releases: BTreeMap<u64, RequestId>,
}

impl Locks {
    pub(crate) fn request(
        &mut self,
        cx: &mut Cx<'_>,
        key: &[u8],
        lease: Duration,
        wait: Option<Duration>,
    ) -> Result<RequestId, LockRefusal> {
        if lease > SyncConfig::LONGEST_LEASE {
            return Err(LockRefusal::Write(WriteError::LeaseTooLong));
        }
        let lock = position(key);
        let is_full = match self.queues.get(&lock) {
            Some(queue) => queue.len() >= MAX_PER_LOCK,
            None => self.queues.len() >= MAX_LOCKS,
        };
        if is_full || self.requests.len() >= MAX_REQUESTS {
            return Err(LockRefusal::TooManyWaiters);
        }
        let queue = self.queues.entry(lock).or_default();
        // Behind all waiters that this node knows of, whatever their clocks say.
        let known = self.waves.tickets.of(lock).map(|ticket| ticket.turn).chain(queue.last_turn());
        let turn = known
            .map(|number| number.saturating_add(1))
            .fold(cx.network_time().as_millis(), u64::max);
        let lease = Duration::from_secs(lease.as_secs().max(1));
        let (request, key) = (cx.request_id(), Bytes::copy_from_slice(key));
        queue.push(cx.now(), Waiter { request, key, lock, lease, turn, wait });
        self.requests.insert(request, (lock, LockState::Waiting));
        self.changed.insert(lock);
        Ok(request)
    }

    pub(crate) fn state(&self, request: RequestId) -> LockState {
        self.requests.get(&request).map_or(LockState::Ended, |(_, state)| state.clone())
    }

    pub(crate) fn unlock(&mut self, cx: &mut Cx<'_>, writer: &mut Writer<'_>, request: RequestId) {
        let open = self.requests.get(&request).filter(|(_, state)| *state != LockState::Releasing);
        let Some((lock, _)) = open else { return };
        self.changed.insert(*lock);
        let queue = self.queues.get_mut(lock);
        match queue.and_then(|queue| queue.remove(cx, writer, &mut self.waves, request)) {
            Some(wave) => {
                self.releases.insert(wave, request);
                self.report(cx, request, LockState::Releasing);
            }
            None => self.report(cx, request, LockState::Ended),
        }
    }

    /// Returns `false`, and does nothing, if the request does not have its lock.
    pub(crate) fn abandon(&mut self, cx: &mut Cx<'_>, request: RequestId) -> bool {
        let Some(&(lock, _)) = self.requests.get(&request) else { return false };
        let is_abandoned = self.queues.get_mut(&lock).is_some_and(|queue| queue.abandon(request));
        if is_abandoned {
            self.changed.insert(lock);
            self.report(cx, request, LockState::Ended);
        }
        is_abandoned
    }

    pub(crate) fn announce_stop(&mut self, cx: &mut Cx<'_>) {
        for queue in self.queues.values_mut() {
            queue.withdraw(cx, &mut self.waves);
        }
        self.changed.extend(self.queues.keys());
        self.waves.say_goodbye(cx);
    }

    /// Returns `false` if the message is malformed.
    pub(crate) fn on_message(&mut self, cx: &mut Cx<'_>, received: &Received) -> bool {
        let (now, from) = (cx.now(), received.neighbour());
        if !self.waves.peers.contains(from) {
            return false;
        }
        let Some(message) = Message::read(received, &limits(cx)) else { return false };
        self.waves.advance(cx);
        if !self.waves.on_message(cx, from, message) {
            cx.mesh().report_limit(now, &WAITERS, Some(from));
        }
        true
    }

    pub(crate) fn on_connected(&mut self, cx: &mut Cx<'_>, peer: &PeerInfo) {
        let handshake = cx.mesh().link(peer.link).and_then(|link| link.peer());
        if handshake.is_some_and(|handshake| handshake.can(CAPABILITY)) {
            self.waves.on_connected(cx, peer);
        }
    }

    pub(crate) fn on_disconnected(&mut self, cx: &mut Cx<'_>, peer: NodeId) {
        self.waves.on_disconnected(cx, peer);
    }

    /// Acts on everything that has happened: on messages, on changes of the dictionary, and on the time.
    ///
    /// A step advances only the locks that it concerns. What has no such trace, as a revocation or a correction of the
    /// clock, takes effect with the review of all locks at the next tick.
    pub(crate) fn advance(&mut self, cx: &mut Cx<'_>, writer: &mut Writer<'_>) {
        let now = cx.now();
        self.waves.advance(cx);
        let was_complete = mem::replace(&mut self.was_complete, writer.store.was_complete);
        if mem::take(&mut self.waves.needs_review) || was_complete != self.was_complete {
            self.changed.extend(self.queues.keys());
            lease::prune(cx, writer.store);
        }
        self.changed.extend(self.waves.tickets.take_changed());
        self.changed.extend(writer.store.table.watched.take_changed());
        self.changed.extend(std::iter::from_fn(|| self.due.pop_due(now)));
        loop {
            self.take_replies(cx);
            for lock in mem::take(&mut self.changed) {
                self.advance_queue(cx, writer, lock);
            }
            // A node without peers answers itself.
            if self.waves.replies.is_empty() {
                break;
            }
        }
        if let Some(next) = self.due.next().into_iter().chain(self.waves.next_deadline(now)).min()
            && cx.timer(Timer::Locks).is_none_or(|set| next < set)
        {
            cx.set_timer(Timer::Locks, next.since(now));
        }
    }

    fn advance_queue(&mut self, cx: &mut Cx<'_>, writer: &mut Writer<'_>, lock: u64) {
        let Some(queue) = self.queues.get_mut(&lock) else { return };
        writer.store.table.watched.add(lock);
        let mut reports = Vec::new();
        let next = queue.advance(cx, writer, &mut self.waves, &mut reports);
        if queue.is_idle() {
            self.queues.remove(&lock);
            self.due.set(lock, None);
            writer.store.table.watched.remove(lock);
        } else {
            self.due.set(lock, next);
        }
        for (request, state) in reports {
            self.report(cx, request, state);
        }
    }

    fn take_replies(&mut self, cx: &mut Cx<'_>) {
        for (round, answer) in mem::take(&mut self.waves.replies) {
            if let Some(queue) = self.queues.get_mut(&round.lock) {
                queue.on_reply(cx, round.number, answer.as_ref());
                self.changed.insert(round.lock);
            }
            if answer.is_some()
                && let Some(request) = self.releases.remove(&round.number)
            {
                self.report(cx, request, LockState::Ended);
            }
        }
    }

    fn report(&mut self, cx: &mut Cx<'_>, request: RequestId, state: LockState) {
        let known = self.requests.get_mut(&request).filter(|(_, known)| *known != state);
        let Some((_, known)) = known else { return };
        *known = state.clone();
        if state == LockState::Ended {
            self.requests.remove(&request);
        }
        cx.emit(SyncEvent::Lock { request, state });
    }
}
