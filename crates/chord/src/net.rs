//! The ring on real sockets and files.

mod bootstrap;
mod builder;
mod counter;
mod dictionary;
#[cfg(feature = "net")]
mod disk;
mod error;
mod expiry;
mod lock;
mod memory;
mod place;
mod ready;
mod recovery;
mod seeds;
mod socket;
mod sorted;
mod transfer;
#[cfg(feature = "serde")]
mod typed;
mod walk;
mod watch;
mod withheld;

pub use bootstrap::{Bootstrap, BootstrapError, Enlisted};
pub use builder::{ChordBuilder, ChordStartError};
pub use error::ChordError;
pub use expiry::KeyGuard;
pub use socket::ChordSocket;
pub use walk::{Items, Keys, Page, Values};
pub use watch::Watch;
