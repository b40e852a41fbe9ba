//! The peers whose answers a lock needs, and those that have stopped answering.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use rs2p_base::{Endpoint, NodeId, Time, VecMap};

use super::messages::{MAX_NODES, Nodes, Round};
use crate::key::position;

/// A peer that is unreachable for the lease of a lock counts as partitioned, but not before this time.
const MIN_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest wait for a peer whose link is open.
const MAX_SILENCE: Duration = Duration::from_secs(30);
/// The longest wait for a peer whose link has closed.
const MAX_ABSENCE: Duration = Duration::from_secs(10);
/// A reply within this time shows that this node keeps up with its messages.
const PROMPT: Duration = Duration::from_secs(2);
const MAX_QUESTIONS: usize = 64;

#[derive(Debug, Default)]
pub(super) struct Peers {
    /// Peers that take part in locks.
    linked: VecMap<NodeId, Peer>,
    /// Since when former peers are unreachable, and their addresses.
    lost: BTreeMap<u64, (Time, Option<Endpoint>)>,
    /// Whether a peer may be silent or lost.
    is_waiting: bool,
    /// The time of the last question that had a prompt reply.
    prompt: Time,
}

#[derive(Debug)]
struct Peer {
    address: Endpoint,
    /// Since when it owes a message.
    silent_since: Option<Time>,
    /// The questions to which it has not replied. A peer that hears nothing, or lags, still sends other messages.
    questions: VecDeque<(Round, Time)>,
    /// When it announced its stop, and its own peers.
    goodbye: Option<(Time, Nodes)>,
}

impl Peers {
    pub(super) fn ids(&self) -> Vec<NodeId> {
        self.linked.iter().map(|(id, _)| *id).collect()
    }

    pub(super) fn len(&self) -> usize {
        self.linked.len()
    }

    pub(super) fn contains(&self, id: NodeId) -> bool {
        self.linked.get(&id).is_some()
    }

    pub(super) fn on_connected(&mut self, id: NodeId, address: &Endpoint) {
        // A node without a file returns under another id.
        let name = name(id);
        self.lost.retain(|lost, (_, at)| *lost != name && at.as_ref() != Some(address));
        let (address, questions) = (address.clone(), VecDeque::new());
        self.linked.insert(id, Peer { address, silent_since: None, questions, goodbye: None });
    }

    pub(super) fn on_disconnected(&mut self, now: Time, id: NodeId) {
        let Some(peer) = self.linked.remove(&id) else { return };
        self.is_waiting = true;
        let Some((_, mut behind)) = peer.goodbye.filter(|(at, _)| now.since(*at) < MIN_TIMEOUT)
        else {
            return self.lose(name(id), peer.silent_since.unwrap_or(now), Some(peer.address));
        };
        // It may have been the only connection to its other peers.
        for id in self.ids() {
            behind.remove(&name(id));
        }
        for node in behind {
            self.lose(node, now, None);
        }
    }

    fn lose(&mut self, node: u64, since: Time, address: Option<Endpoint>) {
        if self.lost.len() < MAX_NODES {
            self.lost.insert(node, (since, address));
        }
    }

    /// A peer has sent a message about locks.
    pub(super) fn on_heard(&mut self, id: NodeId) {
        if let Some(peer) = self.linked.get_mut(&id) {
            peer.silent_since = None;
        }
    }

    /// Replies arrive in the order of their questions.
    pub(super) fn on_reply(&mut self, now: Time, id: NodeId, round: Round) {
        if let Some(Peer { questions, .. }) = self.linked.get_mut(&id)
            && let Some(index) = questions.iter().position(|(asked, _)| *asked == round)
            && let Some((_, asked)) = questions.drain(..=index).next_back()
            && now.since(asked) < PROMPT
        {
            self.prompt = self.prompt.max(asked);
        }
    }

    pub(super) fn on_goodbye(&mut self, now: Time, id: NodeId, its_peers: Nodes) {
        if let Some(peer) = self.linked.get_mut(&id) {
            peer.goodbye = Some((now, its_peers));
        }
    }

    /// A peer owes a message since this time.
    pub(super) fn expect(&mut self, id: NodeId, since: Time) {
        if let Some(peer) = self.linked.get_mut(&id) {
            peer.silent_since = Some(peer.silent_since.map_or(since, |earlier| earlier.min(since)));
            self.is_waiting = true;
        }
    }

    pub(super) fn on_asked(&mut self, now: Time, id: NodeId, round: Round) {
        self.expect(id, now);
        if let Some(Peer { questions, .. }) = self.linked.get_mut(&id) {
            questions.push_back((round, now));
            if questions.len() > MAX_QUESTIONS {
                questions.remove(1);
            }
        }
    }

    /// When a wave for a lock with this lease stops waiting for a peer that does not reply. To a node that lags, all
    /// peers seem to. So its own waves only go around a peer that is silent, or slower than another one.
    pub(super) fn timeout(&self, now: Time, id: NodeId, lease: Duration, is_own: bool) -> Time {
        let owed = self.linked.get(&id).into_iter().flat_map(|peer| {
            let asked = peer.questions.front().map(|(_, at)| *at);
            [peer.silent_since, asked.filter(|at| !is_own || *at <= self.prompt)]
        });
        owed.flatten().min().unwrap_or(now) + patience(lease)
    }

    /// Whether no peer is left that could confirm a lease.
    pub(super) fn is_alone(&self, now: Time, lease: Duration) -> bool {
        self.linked
            .values()
            .all(|peer| peer.silent_since.is_some_and(|at| at + patience(lease) <= now))
    }

    /// Former peers that do not count as partitioned yet.
    pub(super) fn missing(&self, now: Time, lease: Duration) -> Nodes {
        let timeout = lease.clamp(MIN_TIMEOUT, MAX_ABSENCE);
        let recent = self.lost.iter().filter(|(_, (since, _))| now.since(*since) < timeout);
        recent.map(|(node, _)| *node).collect()
    }

    /// Whether a timeout may be running.
    pub(super) fn is_waiting(&self) -> bool {
        self.is_waiting
    }

    /// Forgets peers that were lost long ago.
    pub(super) fn prune(&mut self, now: Time) {
        self.lost.retain(|_, (since, _)| now.since(*since) < MAX_ABSENCE);
        let owes = |peer: &Peer| peer.silent_since.is_some() || !peer.questions.is_empty();
        self.is_waiting = !self.lost.is_empty() || self.linked.values().any(owes);
    }

    /// This node was paused, so the silence was its own.
    pub(super) fn restart_timeouts(&mut self, now: Time) {
        for id in self.ids() {
            if let Some(peer) = self.linked.get_mut(&id) {
                peer.silent_since = peer.silent_since.map(|_| now);
                for (_, asked) in &mut peer.questions {
                    *asked = now;
                }
            }
        }
        for (since, _) in self.lost.values_mut() {
            *since = now;
        }
    }
}

/// After this time, a peer whose link is open counts as partitioned.
fn patience(lease: Duration) -> Duration {
    lease.clamp(MIN_TIMEOUT, MAX_SILENCE)
}

/// A node in a list of [`Nodes`].
pub(super) fn name(id: NodeId) -> u64 {
    position(&id.to_bytes())
}
