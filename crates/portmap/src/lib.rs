//! Has a router forward a port, by UPnP, PCP (RFC 6887) or NAT-PMP (RFC 6886).
//!
//! [`PortMapping`] requests a mapping, renews it and releases it. It tries the protocols in that
//! order, and renews with the one that succeeded. Nodes use it through `rs2p_mesh::PortMapping` and
//! `rs2p_bytestag::DhtNodeBuilder::port_mapping`.
//!
//! ```no_run
//! use rs2p_portmap::{PortMapping, PortMappingConfig};
//!
//! # async fn run() -> Result<(), Box<dyn std::error::Error>> {
//! let mapping = PortMapping::open("0.0.0.0:4444".parse()?, PortMappingConfig::default());
//! let mapped = mapping.settled().await?;
//! println!("{} forwards UDP port {}", mapped.gateway, mapped.port);
//! mapping.close().await;
//! # Ok(())
//! # }
//! ```
//!
//! # Limits
//!
//! Any machine in the local network can answer the search for UPnP routers. A router is therefore
//! only trusted for its own address, at most 256 KiB of a response are read, and its XML is scanned
//! without building a tree. PCP and NAT-PMP accept only datagrams of the default gateway, and read
//! at most 1,100 bytes of each.
//!
//! # Libraries
//!
//! `rs2p-portmap` is the client for all nodes; only iroh brings its own. The library `crab_nat`
//! speaks PCP and NAT-PMP. The UPnP client is ours, because neither library for it has the timeouts
//! and errors of `PortMappingConfig` and `PortMappingError`:
//!
//! | library | also |
//! | --- | --- |
//! | `portmapper` 0.20 | reads responses of any length, and depends on a crate under MPL-2.0 |
//! | `igd-next` 0.18 | adds ICU, HTTP/2 and an XML parser to the program |

mod config;
mod error;
mod keeper;
mod mapping;
mod pcp;
mod request;
mod route;
mod state;
mod upnp;

pub use config::PortMappingConfig;
pub use error::PortMappingError;
pub use mapping::{PortMapping, PortMappingChanges};
pub use state::{MappedPort, PortMappingState};
