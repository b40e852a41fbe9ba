//! Scripted peers for the tests of each layer: they complete a handshake as py2p, js2p or rs2p nodes do, and
//! otherwise send what a test tells them.
//!
//! [`Peer`] creates the messages of one peer. [`PeerBench`] runs one node among such peers, in the
//! [`TestBench`](rs2p_simnet::TestBench) of the simulator.

#![expect(clippy::unwrap_used, reason = "the messages of a test are valid, or the test fails")]

mod bench;
mod modes;
mod peer;
mod recording;

pub use bench::PeerBench;
pub use peer::{Peer, PeerKind, START, address, id};
pub use recording::Recording;
