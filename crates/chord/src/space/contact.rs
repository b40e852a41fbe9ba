//! Nodes and their addresses.

use rs2p_base::{Endpoint, NodeId};

use super::wire::wire_struct;

/// A node of the ring, and where it can be dialled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Contact {
    /// The id of the node, which is its point on the ring.
    pub id: NodeId,
    /// The address at which it accepts links.
    pub address: Endpoint,
}

impl Contact {
    /// Replaces the address by a name that never resolves (RFC 6761), which all releases can decode.
    pub(crate) fn forget_address(&mut self) {
        self.address = Endpoint::Name(FORGOTTEN.into(), 1);
    }

    pub(crate) fn has_address(&self) -> bool {
        !matches!(&self.address, Endpoint::Name(name, _) if &**name == FORGOTTEN)
    }
}

wire_struct!(Contact { id, address });

const FORGOTTEN: &str = "forgotten.invalid";
