//! The ring: which nodes are alive, and which of them are this node's neighbours.

mod admission;
mod election;
mod flow;
mod member;
mod message;
mod peers;
mod places;
mod redials;
mod rules;

pub(crate) use admission::Admission;
pub(crate) use election::Election;
pub(crate) use member::Member;
pub(crate) use message::{Neighbours, RING, RingMessage, Role};
pub(crate) use peers::{Peers, REVISED, Reach};
#[cfg(feature = "plain")]
pub(crate) use places::even_place;
pub(crate) use redials::{Redials, Tally};
pub use rules::{Ring, Step, View, between};
