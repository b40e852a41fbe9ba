//! Kademlia without I/O: keys, buckets, a routing table and an iterative lookup.
//!
//! Kademlia (Maymounkov and Mazières, 2002) puts nodes and values into one key space, and defines
//! the distance between two keys as their XOR. A node stores many near contacts and few distant
//! ones, so each response in a lookup halves the remaining distance.
//!
//! - [`Key`] and [`Distance`] have 20 bytes by default, or any other length.
//! - [`RoutingTable`] stores a node's contacts in [`Bucket`]s. [`RoutingTable::closest`] is exact.
//! - [`Lookup`] finds the nodes closest to a key. It runs several queries at a time, optionally
//!   over disjoint paths.
//!
//! This crate does not send, wait or read a clock. The caller reports what it receives, and the
//! return values specify what to do next. `rs2p-bytestag` is a protocol built this way. An address
//! is a socket address, or any type that implements [`Address`].
//!
//! All state that depends on network input is bounded. A bucket holds at most `k` nodes and `k`
//! spare nodes. A lookup keeps at most `8 * k` candidates per path, and limits its queries to
//! `16 * k` plus one per bit of a key. No function panics.
//!
//! # Example: a routing table and a lookup
//!
//! This network runs in one process, and its addresses are numbers. A query reads the other node's
//! table directly. A real protocol sends a datagram instead, and calls `failed` on a timeout.
//!
//! ```
//! use std::collections::BTreeMap;
//! use std::time::Duration;
//!
//! use rs2p_kad::{Address, Key, Lookup, LookupConfig, Node, RoutingTable, Update};
//!
//! /// A node is reached by its number.
//! #[derive(Clone, Copy, Debug, PartialEq)]
//! struct Number(u16);
//! impl Address for Number {}
//!
//! // Keys of two bytes, spread over all that there are.
//! let key = |number: u16| Key::new(number.wrapping_mul(40_503).to_be_bytes());
//! let node = |number| Node::new(key(number), Number(number));
//! let now = Duration::from_secs(1);
//!
//! // Everyone has heard of everyone, and keeps those for whom there is room.
//! let mut network = BTreeMap::new();
//! for own in 0..500 {
//!     let mut table = RoutingTable::new(node(own).id, Default::default());
//!     for other in 0..500 {
//!         if let Update::Ping(oldest) = table.update(now, node(other)) {
//!             table.keep_old(now, &oldest.id); // It is pinged, and answers.
//!         }
//!     }
//!     network.insert(own, table);
//! }
//!
//! // Node 7 is silent, and node 3 looks for those nearest to a key.
//! network.remove(&7);
//! let table = network.get_mut(&3).expect("it is there");
//! let target = Key::new([0x12, 0x34]);
//! let start: Vec<_> = table.closest(&target).take(3).copied().collect();
//! let mut lookup = Lookup::new(target, LookupConfig::default(), start);
//! lookup.exclude(node(3).id);
//! while let Some(asked) = lookup.next() {
//!     match network.get(&asked.address.0) {
//!         Some(other) => {
//!             let answer: Vec<_> = other.closest(&target).take(20).copied().collect();
//!             lookup.answered(&asked.id, answer);
//!         }
//!         None => {
//!             lookup.failed(&asked.id);
//!             network.get_mut(&3).expect("it is there").remove(now, &asked.id);
//!         }
//!     }
//! }
//! assert!(lookup.is_done());
//!
//! let others = (0..500).filter(|number| ![3, 7].contains(number));
//! let mut wanted: Vec<_> = others.map(node).collect();
//! wanted.sort_by_key(|node| node.id.distance(&target));
//! let found: Vec<_> = lookup.closest().take(10).copied().collect();
//! assert_eq!(found, wanted[..10]);
//! ```
//!
//! A real protocol must also:
//!
//! - send a ping when [`update`](RoutingTable::update) requests one;
//! - set a timeout for each query;
//! - look up its own key at startup;
//! - periodically look up a random key in each [stale](RoutingTable::stale) bucket.

mod bucket;
mod key;
mod lookup;
mod node;
mod spread;
mod table;
mod text;

pub use bucket::{Bucket, Update};
pub use key::{Distance, Key, KeyError};
pub use lookup::{Lookup, LookupConfig};
pub use node::{Address, Node};
pub use table::{Closest, RoutingTable, TableConfig};
