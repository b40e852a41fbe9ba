//! Peer-to-peer networking, one layer at a time.
//!
//! `Node` runs a dictionary, a ring, file sharing, topics and custom protocols with one identity, port and file.
//!
//! Each layer is a crate of its own, re-exported here. A protocol is behind a feature of the same name.
//! The protocols, `net` and `serde` are on by default.
//!
//! | feature | module | what it gives |
//! | --- | --- | --- |
//! | | [`wire`] | messages and frames as py2p 0.7 and js2p 0.7 speak them, without I/O |
//! | | [`base`] | subnets, node ids, the handshake, the state machine interface |
//! | | [`kad`] | Kademlia without I/O: keys, buckets, a routing table, a lookup |
//! | `mesh` | [`mesh`] | peers, broadcast, whispers, replies |
//! | `sync` | [`sync`] | a replicated dictionary with leases |
//! | `chord` | [`chord`] | a ring with replicas |
//! | `files` | [`files`] | private transfer of files and folders |
//! | `bytestag` | [`bytestag`] | the Kademlia DHT of Bytestag, and public files |
//! | `serde` | `mesh::Typed` | values of your own types, in the mesh, the dictionary and the ring |
//! | `upnp` | `mesh::PortMapping`, `bytestag::PortMapping` | a router forwards the port of a node |
//! | `sim` | `sim` | tests of applications in virtual time, under partitions and crashes |
//! | `net` | `base::net` | `rs2p-net`, the tokio driver: real sockets for any machine |
//! | `plain` | `base::net` | as `net`, with slower ciphers: it needs no C compiler |

#[cfg(all(feature = "mesh", feature = "plain"))]
mod node;

#[cfg(all(feature = "mesh", feature = "plain"))]
pub use node::{Node, NodeBuilder, NotRunning};
pub use rs2p_base::{Error, ErrorKind, Result, Retry};
#[cfg(feature = "bytestag")]
pub use rs2p_bytestag as bytestag;
#[cfg(feature = "chord")]
pub use rs2p_chord as chord;
#[cfg(feature = "files")]
pub use rs2p_files as files;
pub use rs2p_kad as kad;
#[cfg(feature = "mesh")]
pub use rs2p_mesh as mesh;
#[cfg(feature = "sim")]
pub use rs2p_simnet::hosts as sim;
#[cfg(feature = "sync")]
pub use rs2p_sync as sync;
pub use rs2p_wire as wire;

/// Subnets, node ids, the handshake and the state machine interface of `rs2p-base`, and their driver.
pub mod base {
    pub use rs2p_base::*;
    #[cfg(feature = "plain")]
    pub use rs2p_net as net;
}

#[cfg(test)]
#[cfg(all(feature = "sync", feature = "chord", feature = "bytestag", feature = "plain"))]
mod tests;
