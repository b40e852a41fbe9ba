//! How a node is doing.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::time::Duration;

use rs2p_base::{NodeId, ProtocolVersion, Time};

use crate::scope::Scope;
use crate::versions::IncompatibleNode;

/// How a node is doing.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct MeshStatus {
    /// How long the node has been running.
    pub uptime: Duration,
    /// Peers.
    pub peers: usize,
    /// Peers whose link this node opened.
    pub outgoing: usize,
    /// Links whose handshake is not done.
    pub opening: usize,
    /// Dials on their way.
    pub dialling: usize,
    /// Addresses of other nodes that are known.
    pub addresses: usize,
    /// Messages that wait for their receiver's address.
    pub deferred: usize,
    /// Broadcasts that would be recognised.
    pub seen: usize,
    /// By how many seconds most peers' clocks are ahead of this node's, where that is more than
    /// 20 s: [`network_time`](crate::Mesh::network_time) follows them then.
    pub clock_offset: i64,
    /// Since when the node has been isolated: see
    /// [`isolated_since`](crate::Mesh::isolated_since).
    pub isolated_since: Option<Time>,
    /// The address at which most of the peers that this node has dialled see it. Behind a router, that is the
    /// router's. Peers can be wrong.
    pub observed: Option<IpAddr>,
    /// The farthest place from which another node has connected to this one; `None` if none has. Behind a
    /// router that forwards nothing, it is never [`Scope::Public`].
    pub reached_from: Option<Scope>,
    /// The versions of the mesh and of the protocols on it.
    pub versions: Vec<ProtocolVersion>,
    /// Nodes that were refused for their version lately.
    pub incompatible: Vec<IncompatibleNode>,
    /// Nodes that have lost access to the network, in order. This node can be among them.
    pub revoked: Vec<NodeId>,
    /// What has passed.
    pub counts: MeshCounts,
    /// What went wrong lately, oldest first, then what is wrong at the moment; 16 at the most.
    pub recent_errors: Vec<(Time, String)>,
}

/// What has passed through a node since it started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MeshCounts {
    /// Messages of this node's own, each counted once however many peers it went to.
    pub sent: u64,
    /// Messages handed to handlers or told as events.
    pub delivered: u64,
    /// Broadcasts passed on.
    pub relayed: u64,
    /// Broadcasts that had come before.
    pub duplicates: u64,
    /// Broadcasts older than 60 s, or of which this node does not remember whether it has seen them.
    pub expired: u64,
    /// Broadcasts over the [limit of their size](crate::MeshConfig::max_broadcast).
    pub oversized: u64,
    /// Times that a message was not sent to a peer, because too much waited for it.
    pub skipped: u64,
    /// New broadcasts dropped because a peer sent
    /// [more than it may](crate::MeshConfig::broadcast_rate).
    pub over_rate: u64,
    /// Dials that reached another node than the one that was remembered at the address. It became
    /// no peer, and the address was forgotten.
    pub other_nodes: u64,
    /// Messages that made no sense, and went nowhere.
    pub malformed: u64,
    /// Links closed because the node at the other end is banned, not allowed, or was penalized.
    pub refused: u64,
    /// Messages that [the application](crate::Mesh::classify_messages) ignored or rejected.
    pub rejected: u64,
    /// Peers lists that this node has not requested, and dropped.
    pub unrequested: u64,
    /// Requests and the like from peers that ask too often, not answered.
    pub rate_limited: u64,
}

/// The last few things that went wrong, and conditions that last.
#[derive(Debug, Default)]
pub(crate) struct Problems {
    recent: VecDeque<(Time, String)>,
    lasting: BTreeMap<Condition, (Time, String)>,
}

/// A problem that lasts until it is over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Condition {
    /// Another node runs with this node's id.
    DuplicateId,
    /// A list of revoked nodes was beyond the limit.
    TooManyLists,
    /// The administrator has excluded this node.
    Revoked,
}

impl Problems {
    const KEPT: usize = 16;

    pub(crate) fn note(&mut self, now: Time, problem: impl ToString) {
        if self.recent.len() == Self::KEPT {
            self.recent.pop_front();
        }
        self.recent.push_back((now, problem.to_string()));
    }

    /// A condition begins. `false` if it was there already.
    pub(crate) fn begin(&mut self, now: Time, is: Condition, problem: impl ToString) -> bool {
        let is_new = !self.has(is);
        if is_new {
            self.lasting.insert(is, (now, problem.to_string()));
        }
        is_new
    }

    /// Whether a condition is there.
    pub(crate) fn has(&self, is: Condition) -> bool {
        self.lasting.contains_key(&is)
    }

    /// A condition is over. Tells since when it was there.
    pub(crate) fn end(&mut self, is: Condition) -> Option<Time> {
        self.lasting.remove(&is).map(|(since, _)| since)
    }

    pub(crate) fn list(&self) -> Vec<(Time, String)> {
        let older = (self.recent.len() + self.lasting.len()).saturating_sub(Self::KEPT);
        let recent = self.recent.iter().skip(older);
        recent.chain(self.lasting.values()).cloned().collect()
    }
}
