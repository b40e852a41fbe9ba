//! The peers whose answers a lock needs, and those that have stopped answering.

use std::collections::BTreeMap;
use std::time::Duration;

use rs2p_base::{Endpoint, NodeId, Time, VecMap};

use super::messages::{MAX_NODES, Nodes};
use crate::key::position;

/// A peer that is unreachable for the lease of a lock counts as partitioned, but not before this time.
const MIN_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest wait for a peer whose link is open.
const MAX_SILENCE: Duration = Duration::from_secs(30);
/// The longest wait for a peer whose link has closed.
const MAX_ABSENCE: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct Peers {
    /// Peers that take part in locks.
    linked: VecMap<NodeId, Peer>,
    /// Since when former peers are unreachable, and their addresses.
    lost: BTreeMap<u64, (Time, Option<Endpoint>)>,
    /// Whether a peer may be silent or lost.
    is_waiting: bool,
}

#[derive(Debug)]
struct Peer {
    address: Endpoint,
    /// Since when it owes a message.
    silent_since: Option<Time>,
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
        self.linked
            .insert(id, Peer { address: address.clone(), silent_since: None, goodbye: None });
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

    pub(super) fn on_goodbye(&mut self, now: Time, id: NodeId, its_peers: Nodes) {
        if let Some(peer) = self.linked.get_mut(&id) {
            peer.goodbye = Some((now, its_peers));
        }
    }

    /// A peer owes a message since this time.
    pub(super) fn expect(&mut self, id: NodeId, since: Time) {
        if let Some(peer) = self.linked.get_mut(&id) {
            peer.silent_since = Some(peer.silent_since.map_or(since, |it| it.min(since)));
            self.is_waiting = true;
        }
    }

    /// When a peer counts as partitioned for a lock with this lease, if it sends nothing.
    pub(super) fn timeout(&self, now: Time, id: NodeId, lease: Duration) -> Time {
        let since = self.linked.get(&id).and_then(|peer| peer.silent_since);
        since.unwrap_or(now) + lease.clamp(MIN_TIMEOUT, MAX_SILENCE)
    }

    /// Whether no peer is left that could confirm a lease.
    pub(super) fn is_alone(&self, now: Time, lease: Duration) -> bool {
        self.linked.iter().all(|(id, _)| self.timeout(now, *id, lease) <= now)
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
        self.is_waiting =
            !self.lost.is_empty() || self.linked.values().any(|peer| peer.silent_since.is_some());
    }

    /// This node was paused, so the silence was its own.
    pub(super) fn restart_timeouts(&mut self, now: Time) {
        for id in self.ids() {
            if let Some(peer) = self.linked.get_mut(&id) {
                peer.silent_since = peer.silent_since.map(|_| now);
            }
        }
        for (since, _) in self.lost.values_mut() {
            *since = now;
        }
    }
}

/// A node in a list of [`Nodes`].
pub(super) fn name(id: NodeId) -> u64 {
    position(&id.to_bytes())
}
