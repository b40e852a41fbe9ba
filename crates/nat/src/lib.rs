//! Ways to a node behind a router or a firewall.
//!
//! | the router | use |
//! | --- | --- |
//! | can be asked to forward a port | `PortMapping` of `rs2p-mesh` (feature `upnp`), for nodes over TCP |
//! | cannot, or there are several | [`Iroh`], a transport with relays, on all nodes of the network |

mod iroh;
mod proxy;
mod relay_state;
mod trust;

pub use crate::iroh::Iroh;
