//! The async side: the builder and the handles of a node on real sockets.

pub(crate) mod batch;
pub(crate) mod builder;
pub(crate) mod builder_options;
pub(crate) mod handle;
pub(crate) mod inbox;
#[cfg(feature = "lan")]
pub(crate) mod lan;
pub(crate) mod socket;
