//! The protocol on simulated nodes.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod access;
mod holders;
mod latency;
mod network;
mod transfers;
