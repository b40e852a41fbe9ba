//! The ring: which nodes are alive, and which of them are this node's neighbours.

mod member;
mod message;
mod peers;
mod rules;

pub(crate) use member::Member;
pub(crate) use message::{Neighbours, RING};
pub(crate) use peers::{Peers, Reach};
pub use rules::{Ring, Step, View, between};
