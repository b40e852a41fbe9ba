//! The tests that span several crates, apart from those with running legacy peers.

mod api_map;
mod limits;
mod port_mapping;
mod simnet;
mod sockets;
mod transports;
mod virtual_time;
