//! The async side: a node on real sockets, its store, and the sharing and fetching of files.

pub(crate) mod background;
pub(crate) mod builder;
pub(crate) mod disk;
pub(crate) mod fetch;
pub(crate) mod node;
mod pace;
mod reader;
pub(crate) mod save_error;
pub(crate) mod shares;
pub(crate) mod sharing;
mod sources;
mod throttle;
mod watch;
