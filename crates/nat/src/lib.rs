//! Ways to a node behind a router or a firewall.
//!
//! | the router | use |
//! | --- | --- |
//! | can be asked to forward a port | [`PortMapping`], for nodes over TCP; `rs2p-mesh` has it without iroh |
//! | cannot, or there are several | [`Iroh`], a transport with relays, on all nodes of the network |

mod iroh;
mod proxy;
mod relay_state;
mod trust;

pub use rs2p_mesh::PortMapping;

pub use crate::iroh::Iroh;
