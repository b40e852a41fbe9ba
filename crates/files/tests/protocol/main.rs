//! The protocol on simulated nodes.

mod access;
mod holders;
mod latency;
mod network;
mod transfers;
