//! The node's state machine and its parts.
//!
//! `machine` passes each call, datagram and deadline to the part that it concerns. A part owns its
//! state, and works on the [`Context`](context::Context) that all parts share.

mod announcements;
mod calls;
mod contacts;
mod context;
mod direct;
mod gets;
mod join;
mod keep_alive;
mod limits;
mod lookups;
pub(crate) mod machine;
mod outbox;
mod overlap;
mod own_address;
mod peers;
mod pings;
mod puts;
mod rates;
mod refresh;
mod same_id;
mod search;
mod server;
mod store;
