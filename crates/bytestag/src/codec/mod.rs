//! The wire format: datagrams, packets, frames, descriptions of files, ids and addresses.

pub(crate) mod address;
pub(crate) mod canonical;
pub(crate) mod datagram;
pub(crate) mod frame;
pub(crate) mod info;
mod members;
pub(crate) mod packet;
pub(crate) mod tokens;
pub(crate) mod value;
pub(crate) mod version;
