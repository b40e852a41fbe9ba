//! The engine: nodes, their network, clocks and disks, in virtual time.
//!
//! - **A run depends only on its seed.** A lint rejects hash maps whose order is visible.
//! - **Each link end, node and fault has its own stream of random numbers**, so a fault can be
//!   removed from a failing run without changing the rest.
//! - **Byzantine behaviour and planted bugs are wrappers** between a machine and its driver.
//! - **Events are in a timing wheel**, which is faster than a heap. Events at the same time keep
//!   their order.
//! - **Partitions delay messages on links**, as TCP does, while new dials time out. Only datagrams
//!   are lost.

pub(crate) mod addresses;
pub(crate) mod clock;
pub(crate) mod datagrams;
pub(crate) mod dials;
pub(crate) mod disk;
pub(crate) mod disks;
pub(crate) mod hold;
#[cfg(test)]
pub(crate) mod idle;
pub(crate) mod init;
pub(crate) mod links;
pub(crate) mod network;
pub(crate) mod partition;
pub(crate) mod pieces;
pub(crate) mod rules;
pub(crate) mod sim;
pub(crate) mod streams;
pub(crate) mod tamper;
pub(crate) mod time;
mod turn;
pub(crate) mod wheel;
