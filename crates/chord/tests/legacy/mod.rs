//! One node among scripted py2p and js2p peers.

#![expect(clippy::unwrap_used, clippy::panic, reason = "a failed test shows where it failed")]

mod bench;
mod client;
mod expiry;
mod keys;
mod limits;
mod member;
mod mirrors;
mod recorded;
