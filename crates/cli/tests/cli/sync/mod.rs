//! `rs2p sync`: a replicated dictionary.

mod commands;
mod conflicts;
mod leases;
mod loopback;
mod replicas;
mod store;
mod text;
mod withheld;
