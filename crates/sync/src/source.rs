//! Who brought a record.

use rs2p_base::NodeId;

use crate::key::position;

/// Who brought a record: a digest of the id of a peer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct Source(u64);

impl Source {
    /// This node: its user, or its file.
    pub(crate) const OWN: Self = Self(0);

    pub(crate) fn peer(id: NodeId) -> Self {
        Self(position(id.to_string().as_bytes()).max(1))
    }
}
