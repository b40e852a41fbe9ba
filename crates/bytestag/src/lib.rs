//! Bytestag's Kademlia DHT over UDP, which stores values and shared files.
//!
//! Each value has at most 1 MiB, and is stored on the 20 nodes closest to its SHA-1 hash. A file is
//! stored as several values: a description, and parts of 256 KiB. The DHT suits immutable data that
//! many nodes fetch. It interoperates with Bytestag 0.3 (2012), whose nodes are called *legacy
//! peers* here.
//!
#![cfg_attr(feature = "plain", doc = "```no_run")]
#![cfg_attr(not(feature = "plain"), doc = "```ignore")]
//! use std::ops::ControlFlow;
//!
//! use rs2p_bytestag::DhtNode;
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let node = DhtNode::builder().seeds(["dht.example.org:38664"]).start().await?;
//! node.joined().await?;
//!
//! let shared = node.share("holidays", |_| ControlFlow::Continue(())).await?;
//! println!("{}", shared.magnet);
//!
//! let magnet = "magnet:?xt=urn:bstagih:2JMPUGFWJGPGYOSVJPHHD5SS6FBNMBWK".parse()?;
//! let fetched = node.fetch(&magnet, ".", |_| {}).await?;
//! println!("{}", fetched.path.display());
//! # Ok(())
//! # }
//! ```
//!
//! Start with `DhtNode` (feature `net`, on by default), the handle to a running node. Below it is
//! [`Dht`], the same node as a state machine without I/O, for simulations and other drivers. The
//! table and the lookups are those of [`rs2p_kad`]. With the feature `upnp`, a router forwards the
//! node's port.
//!
//! The feature `plain`, without default features, is smaller than `net`. It leaves out
//! the store.
//!
//! # The rules
//!
//! - **Bytes are their name.** A value has the SHA-1 of its bytes as its index, and is checked
//!   against it wherever it arrives. Under a key that is not its index lies nothing but the
//!   description of the file with that key ([`ValueId::belongs`]).
//! - **The nearest nodes keep a value**, twenty of them. Its publisher tells them of it again every
//!   day; they pass it on to each other every hour, and forget it a day after it was last
//!   published. A node that is not among the nearest forgets it sooner.
//! - **A fetch believes nobody.** It goes on with the next node where one falls silent, and begins
//!   anew where the bytes were not what they should be.
//! - **Old nodes are taken care of.** Some things that a node may say make a Bytestag node hang; it
//!   is never told them. Between nodes of rs2p, which know each other by a word that old ones skip,
//!   short values travel within questions and long ones in a window.
//! - **Nobody proves who published what**, and nothing is encrypted. Who asks for a value is seen by
//!   those who are asked.
//!
//! # Bounds
//!
//! Values, their bytes, transfers, operations, and datagrams from one address have limits, which
//! are options of [`DhtConfig`]. What is over them is an error for the user's own operations, and
//! refused or dropped, and counted ([`Counts`]), for those of others.

mod address;
#[cfg(feature = "plain")]
mod background;
mod bootstrap;
#[cfg(feature = "plain")]
mod builder;
mod calls;
mod config;
mod congestion;
mod contents;
mod datagram;
#[cfg(feature = "net")]
mod deprecated;
#[cfg(feature = "net")]
mod disk;
mod downloads;
mod error;
mod event;
#[cfg(feature = "plain")]
mod fetch;
mod frame;
mod get;
mod heard;
mod join;
mod keep_alive;
mod leave;
mod load;
mod machine;
mod maintenance;
mod members;
mod newcomers;
#[cfg(feature = "plain")]
mod node;
mod own_address;
mod packet;
mod path;
mod peers;
mod places;
#[cfg(feature = "upnp")]
mod port_mapping;
mod publishers;
mod put;
mod rates;
mod receiver;
mod replies;
mod requests;
mod same_id;
mod schedule;
mod search;
mod share;
#[cfg(feature = "plain")]
mod shares;
#[cfg(feature = "plain")]
mod sharing;
mod status;
mod streams;
mod tokens;
mod uploads;
mod value;
mod values;
mod versions;

pub use address::IpVersions;
#[cfg(feature = "plain")]
pub use builder::{DhtNodeBuilder, DhtStartError};
pub use config::{DhtConfig, MAX_VALUE};
pub use contents::{Contents, Library, MemoryContents};
#[doc(hidden)]
pub use datagram::{DatagramError, MAX_INFLATED, MAX_RECEIVED, MAX_SENT};
#[cfg(feature = "net")]
pub use disk::DiskContents;
pub use error::{ContentsError, GetError, PutError, ReachError};
pub use event::{Copies, DhtEvent, Found, Got};
#[cfg(feature = "plain")]
pub use fetch::{FetchError, FetchProgress, Fetched};
pub use machine::Dht;
#[cfg(feature = "plain")]
pub use node::{DhtError, DhtNode};
pub use packet::{Contact, Entry, MAX_INLINE, NETWORK};
#[cfg(feature = "upnp")]
pub use port_mapping::{
    MappedPort, PortMapping, PortMappingChanges, PortMappingConfig, PortMappingError,
    PortMappingState,
};
#[doc(hidden)]
pub use share::{
    Bencode, BencodeError, Catalog, CatalogChanges, HashedFile, Known, Mark, Modified, PartHasher,
    PartSource, ReadError, RecordError, safe_paths,
};
pub use share::{
    CollectionInfo, FileInfo, InfoError, Magnet, MagnetError, PART_SIZE, PartsIn, Scan, ScanConfig,
    ScanNote, ScanPreview, ScanProgress, ScanRoot, SharedFile, SkipReason, Topic, TorrentDocument,
    TorrentError, safe_path,
};
#[cfg(feature = "plain")]
pub use shares::ShareSummary;
#[cfg(feature = "plain")]
pub use sharing::{ShareError, SharePreview, Shared};
pub use status::{Counts, DhtStatus};
pub use value::ValueId;
pub use values::Record;
pub use versions::PROTOCOL_VERSION;

// Types that appear in this crate's signatures, so that users need no other dependency.
#[cfg(feature = "plain")]
pub use rs2p_base::net::{EventStream, RecvError, Stopped, StreamConfig};
pub use rs2p_base::{Endpoint, EndpointError, RequestId, Time};
pub use rs2p_kad::Key;
#[cfg(feature = "net")]
pub use rs2p_store::StoreError;
