//! What the tests and benchmarks of several crates share. This crate is no public API.
//!
//! **Real processes.** A [`Process`] ends its child when it is dropped. A [`Node`] is a process of the
//! program `rs2p`, and [`Http`] a client of its HTTP interface. A [`Namespace`] is a network from which no
//! packet can leave. [`until`] waits for a condition. Every wait has a deadline, and panics after it.
//!
//! **Scripted peers**, with the feature `peers`, complete a handshake as py2p, js2p or rs2p nodes do, and
//! otherwise send what a test tells them. `Peer` creates the messages of one peer. `PeerBench` runs one
//! node among such peers, in the `TestBench` of the simulator.
//!
//! **Simulated networks**, with the same feature. A `Net` runs many nodes of one layer.

#![expect(clippy::unwrap_used, clippy::panic, reason = "a test that cannot go on fails")]

#[cfg(feature = "peers")]
mod bench;
mod http;
#[cfg(feature = "peers")]
mod modes;
mod namespace;
#[cfg(feature = "peers")]
mod net;
mod node;
#[cfg(feature = "peers")]
mod peer;
mod process;
#[cfg(feature = "peers")]
mod recording;
mod wait;

pub use http::{Events, Http, Response};
pub use namespace::{Namespace, skip};
pub use node::{Node, rs2p};
pub use process::{Process, feed, lines, run, through, try_run};
pub use wait::{Attempt, DEADLINE, now, try_until, until, until_within};
#[cfg(feature = "peers")]
pub use {
    bench::PeerBench,
    easy_ext::ext,
    net::{Fixture, Net},
    peer::{Peer, PeerKind, START, address, id},
    recording::Recording,
};
