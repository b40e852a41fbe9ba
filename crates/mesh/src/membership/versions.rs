//! Reports nodes that were refused for the version of a protocol.

use rs2p_base::{Endpoint, NodeId, Origin, Time, VersionMismatch};

use super::Membership;
use crate::context::Cx;
use crate::event::MeshEvent;
use crate::status::Resolution;
use crate::versions::IncompatibleNode;

impl Membership {
    /// Fails while this node has no peers, and has refused a dialled node for its version.
    pub(crate) fn check_versions(&self, now: Time) -> Result<(), Box<VersionMismatch>> {
        let has_tried = self.opening.is_empty() || self.isolation.since().is_some();
        let is_alone = self.peers.is_empty() && has_tried;
        let refused =
            self.incompatible.recent(now).filter(|known| is_alone && known.dialled).last();
        refused.map_or(Ok(()), |known| Err(Box::new(known.mismatch.clone())))
    }

    pub(crate) fn note_incompatible(&mut self, cx: &mut Cx, now: Time, mismatch: VersionMismatch) {
        self.on_incompatible(cx, IncompatibleNode { mismatch, time: now, dialled: false }, false);
    }

    pub(crate) fn forget_incompatible(&mut self, node: Option<NodeId>, address: Option<&Endpoint>) {
        self.incompatible.forget(node, address);
    }

    /// A link was closed for the version of its peer.
    pub(super) fn on_other_version(
        &mut self,
        cx: &mut Cx,
        now: Time,
        origin: Origin,
        mismatch: &VersionMismatch,
    ) {
        let dialled = match origin {
            Origin::Dialled(dial) => self.opening.get(&dial),
            Origin::Accepted => None,
        };
        let mut mismatch = mismatch.clone();
        mismatch.address = dialled.map(|dialled| dialled.to.clone()).or(mismatch.address);
        let is_awaited = dialled.is_some_and(|dialled| !dialled.calls.is_empty());
        // The caller receives the error. A client that starts anew for each attempt would fill the log.
        let is_quiet = is_awaited && cx.local().advertised().is_none();
        let node = IncompatibleNode { mismatch, time: now, dialled: dialled.is_some() };
        self.on_incompatible(cx, node, is_quiet);
    }

    fn on_incompatible(&mut self, cx: &mut Cx, node: IncompatibleNode, is_quiet: bool) {
        let (now, mismatch) = (node.time, node.mismatch.clone());
        if self.incompatible.record(node) {
            if !is_quiet {
                tracing::warn!("refused a node of another version: {mismatch}");
            }
            let upgraded = Resolution::Connection(Some(mismatch.node), mismatch.address.clone());
            cx.problems.note_link(now, &mismatch, None, upgraded);
            cx.emit(MeshEvent::Incompatible(Box::new(mismatch)));
        }
    }
}
