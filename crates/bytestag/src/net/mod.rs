//! The async side: a node on real sockets, its store, and the sharing and fetching of files.

pub(crate) mod background;
pub(crate) mod builder;
#[cfg(feature = "net")]
pub(crate) mod disk;
pub(crate) mod fetch;
pub(crate) mod node;
#[cfg(feature = "net")]
mod pace;
mod reader;
pub(crate) mod shares;
pub(crate) mod sharing;
mod sources;
mod throttle;
mod watch;
