//! The wire format: datagrams, packets, frames, descriptions of files, ids and addresses.

pub(crate) mod address;
pub(crate) mod canonical;
pub(crate) mod compact;
pub(crate) mod datagram;
mod decline;
pub(crate) mod frame;
pub(crate) mod info;
mod members;
pub(crate) mod packet;
pub(crate) mod signed;
pub(crate) mod tokens;
pub(crate) mod value;
pub(crate) mod version;
