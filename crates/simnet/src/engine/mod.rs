//! The engine: nodes, their network, clocks and disks, in virtual time.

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
pub(crate) mod wheel;
