//! The wire format: datagrams, packets, frames, and the ids and addresses in them.

pub(crate) mod address;
pub(crate) mod datagram;
pub(crate) mod frame;
mod members;
pub(crate) mod packet;
pub(crate) mod tokens;
pub(crate) mod value;
pub(crate) mod version;
