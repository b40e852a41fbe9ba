//! `rs2p sync`: a replicated dictionary.

mod commands;
mod conflicts;
mod large;
mod leases;
mod loopback;
mod readiness;
mod replicas;
mod store;
mod text;
mod withheld;
