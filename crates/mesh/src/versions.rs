//! Versions of the protocols of a node, and the nodes that it has refused for theirs.
//!
//! A link compares the versions in its handshake: see [`ProtocolVersion`](rs2p_base::ProtocolVersion).
//!
//! A node logs a refused node once, and lists it in its status for ten minutes after the last
//! refusal, or until it becomes a peer or its address refuses connections. The list holds 16 nodes;
//! while it is full, further ones replace the oldest and are not logged. A refused address is
//! dialled again like one that has failed: after 1 s at first, and after 15 s at the most by a node
//! without peers, else after 5 minutes.

use std::time::Duration;

use rs2p_base::{Endpoint, NodeId, Time, VersionMismatch};

/// A node that was refused for its version within the last ten minutes, and has not become a peer since.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct IncompatibleNode {
    /// The node, and both versions.
    pub mismatch: VersionMismatch,
    /// When it was last refused.
    pub time: Time,
    /// Whether this node has dialled it.
    pub dialled: bool,
}

impl IncompatibleNode {
    /// Longer than the longest wait between two dials of an address.
    const KEPT_FOR: Duration = Duration::from_secs(600);
    /// How many are kept.
    const MAX: usize = 16;

    fn is_recent(&self, now: Time) -> bool {
        now.since(self.time) < Self::KEPT_FOR
    }

    /// A node without a store has another id at each start.
    fn is(&self, node: Option<NodeId>, address: Option<&Endpoint>) -> bool {
        node == Some(self.mismatch.node)
            || address.is_some() && address == self.mismatch.address.as_ref()
    }
}

/// The nodes that were refused for their version, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Incompatible(Vec<IncompatibleNode>);

impl Incompatible {
    pub(crate) fn recent(&self, now: Time) -> impl Iterator<Item = &IncompatibleNode> {
        self.0.iter().filter(move |known| known.is_recent(now))
    }

    pub(crate) fn forget(&mut self, node: Option<NodeId>, address: Option<&Endpoint>) {
        self.0.retain(|known| !known.is(node, address));
    }

    /// Records a refusal. Returns whether it is to be reported.
    pub(crate) fn record(&mut self, mut node: IncompatibleNode) -> bool {
        let (now, id, address) = (node.time, node.mismatch.node, node.mismatch.address.clone());
        self.0.retain(|known| known.is_recent(now));
        let known = self.0.iter().position(|known| known.is(Some(id), address.as_ref()));
        let is_new = known.is_none() && self.0.len() < IncompatibleNode::MAX;
        if let Some(known) = known.map(|index| self.0.remove(index)) {
            // An address that was dialled is worth more than one that a peer claims.
            if known.dialled && !node.dialled {
                node.dialled = true;
                node.mismatch.address = known.mismatch.address;
            }
        } else if self.0.len() == IncompatibleNode::MAX {
            // Not reported, so that a peer with ever new ids does not fill the log.
            self.0.remove(0);
        }
        self.0.push(node);
        is_new
    }
}
