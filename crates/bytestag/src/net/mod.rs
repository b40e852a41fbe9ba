//! The async side: a node on real sockets, and its store.

pub(crate) mod background;
pub(crate) mod builder;
#[cfg(feature = "net")]
pub(crate) mod disk;
pub(crate) mod node;
mod reader;
