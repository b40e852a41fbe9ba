//! `rs2p chord`: a node of a DHT.

mod commands;
mod ring;
mod sickness;
mod store;
mod text;
