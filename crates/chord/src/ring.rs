//! The ring: which nodes are alive, and which of them are this node's neighbours.

mod flow;
mod member;
mod message;
mod peers;
mod places;
mod rules;

pub(crate) use member::Member;
pub(crate) use message::{Neighbours, RING};
pub(crate) use peers::{Peers, Reach};
#[cfg(feature = "plain")]
pub(crate) use places::even_place;
pub use rules::{Ring, Step, View, between};
