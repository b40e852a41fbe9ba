//! Versions of the protocols of a node, and the nodes that it has refused for theirs.
//!
//! A link compares the versions in its handshake: see [`ProtocolVersion`].

use std::time::Duration;

use rs2p_base::{Endpoint, NodeId, Origin, ProtocolVersion, Time, VersionMismatch};

use crate::event::MeshEvent;
use crate::machine::Mesh;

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

impl Mesh {
    /// The version of the mesh's own messages. All releases speak it.
    pub const VERSION: ProtocolVersion = ProtocolVersion::new("mesh", 1);

    /// A peer's versions of the protocols that [this node](rs2p_base::LocalNode::versions) runs.
    /// The result is empty for a legacy peer, and for a node that is not a peer.
    #[must_use]
    pub fn peer_versions(&self, peer: NodeId) -> Vec<ProtocolVersion> {
        let handshake = self.link_to(peer).and_then(|link| self.link(link)?.peer());
        self.local().versions().iter().filter_map(|ours| ours.of_peer(handshake?)).collect()
    }

    /// The nodes that were recently refused for their version, oldest first; at most 16.
    pub fn incompatible_nodes(&self, now: Time) -> impl Iterator<Item = &IncompatibleNode> {
        self.incompatible.iter().filter(move |known| known.is_recent(now))
    }

    /// Fails while this node has no peers, and has refused a dialled node for its version. Other
    /// dials get five seconds to succeed first. The node keeps dialling, so the condition ends when
    /// that node is upgraded.
    ///
    /// # Errors
    /// The latest such refusal.
    pub fn check_versions(&self, now: Time) -> Result<(), Box<VersionMismatch>> {
        let has_tried = self.opening.is_empty() || self.isolated_since().is_some();
        let is_alone = self.peers.is_empty() && has_tried;
        let refused = self.incompatible_nodes(now).filter(|known| is_alone && known.dialled).last();
        refused.map_or(Ok(()), |known| Err(Box::new(known.mismatch.clone())))
    }

    /// Reports a node that another mesh has refused on behalf of this one, such as a seed of the
    /// bootstrap network.
    pub fn note_incompatible(&mut self, now: Time, mismatch: VersionMismatch) {
        self.on_incompatible(IncompatibleNode { mismatch, time: now, dialled: false }, false);
    }

    /// No longer reports the node with this id, or the one at this address, as incompatible.
    pub fn forget_incompatible(&mut self, node: Option<NodeId>, address: Option<&Endpoint>) {
        self.incompatible.retain(|known| !known.is(node, address));
    }

    /// A link was closed for the version of its peer.
    pub(crate) fn on_other_version(
        &mut self,
        now: Time,
        origin: Origin,
        mismatch: &VersionMismatch,
    ) {
        let dialled = match origin {
            Origin::Dialled(dial) => self.opening.get(&dial),
            Origin::Accepted => None,
        };
        let mut mismatch = mismatch.clone();
        mismatch.address = dialled.map(|it| it.to.clone()).or(mismatch.address);
        let is_awaited = dialled.is_some_and(|it| !it.calls.is_empty());
        // The caller receives the error. A client that starts anew for each attempt would fill the log.
        let is_quiet = is_awaited && self.local().advertised().is_none();
        let node = IncompatibleNode { mismatch, time: now, dialled: dialled.is_some() };
        self.on_incompatible(node, is_quiet);
    }

    fn on_incompatible(&mut self, mut node: IncompatibleNode, is_quiet: bool) {
        let (now, id, address) = (node.time, node.mismatch.node, node.mismatch.address.clone());
        self.incompatible.retain(|known| known.is_recent(now));
        let known = self.incompatible.iter().position(|known| known.is(Some(id), address.as_ref()));
        if let Some(known) = known.map(|index| self.incompatible.remove(index)) {
            // An address that was dialled is worth more than one that a peer claims.
            if known.dialled && !node.dialled {
                (node.dialled, node.mismatch.address) = (true, known.mismatch.address);
            }
        } else if self.incompatible.len() == IncompatibleNode::MAX {
            // Not reported, so that a peer with ever new ids does not fill the log.
            self.incompatible.remove(0);
        } else {
            if !is_quiet {
                tracing::warn!("refused a node of another version: {}", node.mismatch);
            }
            self.problems.note(now, &node.mismatch);
            self.tell(MeshEvent::Incompatible(Box::new(node.mismatch.clone())));
        }
        self.incompatible.push(node);
    }
}
