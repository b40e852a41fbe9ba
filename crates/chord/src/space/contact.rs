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

wire_struct!(Contact { id, address });
