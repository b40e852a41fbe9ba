//! The ring on real sockets and files.

mod bootstrap;
mod builder;
mod bulk;
mod counter;
mod dictionary;
mod disk;
mod error;
mod expiry;
mod import;
mod lock;
mod memory;
mod pace;
mod pages;
mod place;
mod reads;
mod ready;
mod recovery;
mod seeds;
mod socket;
mod streams;
mod transfer;
#[cfg(feature = "serde")]
mod typed;
mod walk;
mod watch;
mod withheld;

pub use bootstrap::{Bootstrap, BootstrapError, Enlisted};
pub use builder::ChordBuilder;
pub use error::ChordError;
pub use expiry::KeyGuard;
pub use pages::Page;
pub use socket::ChordSocket;
pub use streams::{Items, Keys, Values};
pub use watch::Watch;
