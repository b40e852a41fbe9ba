//! The typed view and the watch of dictionaries and rings.

mod view;
mod watch;

pub use self::view::{AtomicStore, EphemeralStore, KeyValueStore, Typed};
pub use self::watch::{Watch, WatchSource};
