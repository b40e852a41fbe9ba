//! The async side: the builder and the handles of a node on real sockets.

mod advertised;
pub(crate) mod batch;
pub(crate) mod builder;
pub(crate) mod builder_options;
pub(crate) mod handle;
pub(crate) mod inbox;
#[cfg(feature = "lan")]
pub(crate) mod lan;
mod pending;
pub(crate) mod socket;
pub(crate) mod start_error;
